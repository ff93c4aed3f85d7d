package replica

import (
	"context"
	"errors"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore"
	"cordwood/logstore/record"
)

// importEpoch returns the import epoch of b's writer.
func (b *appendRequest) importEpoch() int32 {
	if b.Import == nil {
		return metadata.NoImport
	}
	return b.Import.Epoch
}

// count returns the number of records in b's batches, without transaction markers.
func (b *appendRequest) count() (records int64) {
	if b.Import == nil {
		return int64(b.Header.Count)
	}
	for rest := b.Records; len(rest) > 0; {
		h, _ := record.ParseHeader(rest) // the log has accepted them
		if !h.IsControl() {
			records += int64(h.Count)
		}
		rest = rest[h.Size():]
	}
	return records
}

// writeImport appends an importer's batches if the log ends where it expects. Without batches it writes nothing, but the acknowledgement
// still waits until the whole log is committed. The caller holds writeMu.
func (p *Partition) writeImport(b *appendRequest, epoch int32) (logstore.AppendInfo, error) {
	base := p.log.EndOffset()
	if b.Import.End != base {
		return logstore.AppendInfo{}, partition.ErrImportOffset
	}
	err := p.log.AppendImport(b.Records, epoch)
	end := p.log.EndOffset()
	return logstore.AppendInfo{Base: base, Last: end - 1, End: end, AppendTime: record.NoTimestamp}, err
}

// explainImport adds the log end offset to the result of an import that expected another one. The caller holds writeMu.
func (p *Partition) explainImport(b *appendRequest, err error) {
	if errors.Is(err, partition.ErrImportOffset) {
		b.ack.result().BaseOffset = p.log.EndOffset()
	}
}

// DeleteImported is DeleteRecords for the importer of a read-only topic. It applies under any cleanup.policy.
func (m *Manager) DeleteImported(ctx context.Context, id record.PartitionID, offset int64, importEpoch int32) (logStart int64, err error) {
	return m.deleteRecords(ctx, id, offset, importEpoch)
}

// pauseCleanup adjusts the log settings of a read-only topic, whose importer decides which records it keeps.
func pauseCleanup(t *metadata.Topic, c logstore.LogConfig) logstore.LogConfig {
	if t.Importing() {
		c.RetentionMS, c.RetentionBytes = -1, -1
		c.Compact = c.Compact && !t.Import.PauseCompaction
	}
	return c
}
