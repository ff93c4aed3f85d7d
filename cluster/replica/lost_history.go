package replica

import (
	"cordwood/fsm/metadata"
	"cordwood/logstore"
)

// After `cordwood cluster recover`, a surviving log may hold the only copy of records of which the metadata knows nothing. They are set
// aside wherever they would otherwise be deleted.

// keepLostHistory sets aside the records from an offset on, if they are older than a recovery. The caller holds writeMu, and is about to
// remove them.
func (p *Partition) keepLostHistory(rec *metadata.Partition, from int64) error {
	if !rec.RecoveredSince(p.log.LastEpoch()) {
		return nil
	}
	return p.log.CopyToStray(from)
}

// mayHoldLostRecords reports whether an unassigned log may have committed records that the partition's replicas lack: there was an
// unsafe election since the log was last open, or one is due.
func mayHoldLostRecords(f *logstore.Found, image *metadata.Image) bool {
	rec := image.Partition(f.ID)
	return rec != nil && (rec.LossEpoch > f.AppliedLoss() || image.Safety(rec) == metadata.OfflineUnsafe)
}
