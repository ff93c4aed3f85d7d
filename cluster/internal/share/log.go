package share

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"cordwood/cluster/loop"
	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/fsm/share"
	"cordwood/logstore/record"
)

// replicaLog is a share-partition's log, for one operation. Its calls may block, and fail once the leader epoch has ended. It implements
// share.Log.
type replicaLog struct {
	ctx         context.Context
	p           *sharePartition // only its fixed fields
	leaderEpoch int32
	// remoteEpochs lets EpochEnd use the object store. Only a rewind needs that, and a group at the end of the log must not depend on it.
	remoteEpochs bool
}

func (p *sharePartition) log(ctx context.Context) replicaLog {
	return replicaLog{ctx: ctx, p: p, leaderEpoch: p.leaderEpoch.Load()}
}

func (l replicaLog) listOffset(timestamp int64, settings metadata.ShareSettings) (int64, error) {
	result := l.p.g.m.opt.Replicas.ListOffsets(l.ctx, partition.ListOffsetsQuery{
		ID: l.p.id, CurrentLeaderEpoch: l.leaderEpoch, Timestamp: timestamp, Committed: settings.ReadCommitted,
	})
	return result.Offset, result.Err
}

// StartOffset implements share.Log.
func (l replicaLog) StartOffset() (int64, error) {
	return l.listOffset(partition.EarliestTimestamp, metadata.ShareSettings{})
}

// HighWatermark implements share.Log.
func (l replicaLog) HighWatermark() (int64, error) {
	return l.listOffset(partition.LatestTimestamp, metadata.ShareSettings{})
}

// InitialOffset implements share.Log.
func (l replicaLog) InitialOffset(settings metadata.ShareSettings) (int64, error) {
	if settings.Reset == metadata.ShareResetEarliest {
		return l.StartOffset()
	}
	// The end comes first: a record that arrives after the search by time must not be skipped.
	latest, err := l.listOffset(partition.LatestTimestamp, settings)
	if err != nil || settings.Reset == metadata.ShareResetLatest {
		return latest, err
	}
	since := l.p.g.m.opt.Wall().Add(-settings.ResetAge)
	offset, err := l.listOffset(max(0, since.UnixMilli()), settings)
	if offset == record.NoOffset {
		return latest, err
	}
	return offset, err
}

// EpochEnd implements share.Log.
func (l replicaLog) EpochEnd(epoch int32) (partition.EpochEnd, error) {
	if l.remoteEpochs {
		return l.p.g.m.opt.Replicas.EpochEnd(l.p.id, l.leaderEpoch, epoch)
	}
	return l.p.g.m.opt.Replicas.LocalEpochEnd(l.p.id, l.leaderEpoch, epoch)
}

// readPlan describes a read for the offsets [first, end).
type readPlan struct {
	first, end  int64
	leaderEpoch int32
	maxBytes    int32
	committed   bool // read_committed
	keyOrder    bool
	version     uint64 // of the replica, before the read
}

// newPlan returns a plan without offsets and limit.
func (p *sharePartition) newPlan() readPlan {
	settings := &p.g.settings
	return readPlan{leaderEpoch: p.leaderEpoch.Load(), version: p.version(), committed: settings.ReadCommitted, keyOrder: settings.KeyOrder}
}

// bound returns the offset up to which the log could be read.
func (plan readPlan) bound(read *partition.FetchPartitionResult) int64 {
	if plan.committed {
		return read.LastStableOffset
	}
	return read.HighWatermark
}

// read returns at least one batch if there is any, unless it has to be downloaded first: then the end of the download wakes downloaded. So
// a slow object store delays no other partition of a fetch. The caller releases the spans.
func (p *sharePartition) read(plan readPlan, downloaded loop.Waker) partition.FetchPartitionResult {
	maxBytes := max(1, plan.maxBytes)
	return p.g.m.opt.Replicas.TryFetch(&partition.FetchRequest{
		ReplicaID: -1, BrokerEpoch: -1, MaxBytes: maxBytes, Committed: plan.committed,
		Partitions: []partition.FetchPartition{{
			ID: p.id, FetchOffset: plan.first, LastFetchedEpoch: record.NoEpoch, CurrentLeaderEpoch: plan.leaderEpoch, MaxBytes: maxBytes,
		}},
	}, downloaded)[0]
}

func release(spans []record.Span) {
	for _, s := range spans {
		s.Release()
	}
}

// minReadBytes is the smallest read limit. Clients allow tens of megabytes, but reading a compacted log costs in proportion to the limit.
const minReadBytes = 1 << 20

// estimateBytes returns a read limit that probably covers a number of offsets.
func estimateBytes(offsets, bytesPerOffset int64) int64 { return minReadBytes + offsets*bytesPerOffset }

func bytesPerOffset(batches []batch) int64 {
	var bytes int64
	for _, b := range batches {
		bytes += b.size
	}
	return bytes / (batches[len(batches)-1].End - batches[0].First)
}

// batch is a batch and its place in the spans of a read.
type batch struct {
	share.Batch
	span     int   // index
	at, size int64 // bytes, within the span's source
	crc      uint32
	count    int32 // of its records
}

// listBatches returns the complete batches of a read, up to the first that reaches end. With an error, it returns those before it.
func listBatches(read *partition.FetchPartitionResult, end int64) (batches []batch, err error) {
	aborted := newAbortedTransactions(read.Aborted)
	for i, span := range read.Spans {
		headers := headerReader{span: span}
		spanEnd := span.Off + span.Len
		for at := span.Off; at < spanEnd; {
			if at+record.HeaderSize > spanEnd {
				return batches, nil
			}
			h, err := headers.read(at)
			if err != nil {
				return batches, fmt.Errorf("%w: batch header at byte %d: %v", record.ErrDamaged, at, err) //nolint:errorlint // not a client's batch
			}
			if at+h.Size() > spanEnd {
				return batches, nil
			}
			offsets := share.Batch{First: h.BaseOffset, End: h.EndOffset(), Kind: aborted.classify(&h)}
			batches = append(batches, batch{Batch: offsets, span: i, at: at, size: h.Size(), crc: h.CRC, count: h.Count})
			if h.EndOffset() >= end {
				return batches, nil
			}
			at += h.Size()
		}
	}
	return batches, nil
}

// Where batches are smaller than smallBatch, one read of readAhead bytes is cheaper than a read for each header.
const smallBatch, readAhead = 2 << 10, 32 << 10

// headerReader reads the batch headers of a span in ascending order.
type headerReader struct {
	span     record.Span
	buffer   []byte
	bufferAt int64
	lastSize int64 // of the previous batch
}

func (r *headerReader) read(at int64) (record.Header, error) {
	if at+record.HeaderSize > r.bufferAt+int64(len(r.buffer)) {
		n := int64(record.HeaderSize)
		if r.lastSize > 0 && r.lastSize < smallBatch {
			n = min(readAhead, r.span.Off+r.span.Len-at)
		}
		r.buffer, r.bufferAt = slices.Grow(r.buffer[:0], int(n))[:n], at
		if read, err := r.span.Src.ReadAt(r.buffer, at); read < len(r.buffer) {
			return record.Header{}, err
		}
	}
	h, err := record.ParseHeader(r.buffer[at-r.bufferAt:])
	r.lastSize = h.Size()
	return h, err
}

// abortedTransactions follows the aborted transactions through the batches of a read, as a read_committed consumer does.
type abortedTransactions struct {
	later []partition.AbortedTransaction // by first offset
	open  map[int64]bool                 // by producer id
}

func newAbortedTransactions(list []partition.AbortedTransaction) abortedTransactions {
	if len(list) == 0 {
		return abortedTransactions{}
	}
	slices.SortFunc(list, func(a, b partition.AbortedTransaction) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	return abortedTransactions{later: list, open: map[int64]bool{}}
}

// classify must see the batches in order.
func (t *abortedTransactions) classify(h *record.Header) share.BatchKind {
	for len(t.later) > 0 && t.later[0].FirstOffset <= h.LastOffset() {
		t.open[t.later[0].ProducerID] = true
		t.later = t.later[1:]
	}
	switch {
	case h.IsControl() && h.IsTransactional():
		delete(t.open, h.ProducerID)
		if h.Count == 0 {
			return share.Skipped // compaction has emptied it
		}
		return share.Marker
	case h.IsControl(), h.Count == 0, h.IsTransactional() && t.open[h.ProducerID]:
		return share.Skipped
	}
	return share.Records
}

// selectSpans returns the bytes of the batches that hold acquired records, and takes over the release of spans. The last selected part of
// each span inherits its reference to the file. smaller has replacements by the index of the batch.
func selectSpans(spans []record.Span, batches []batch, acquired []share.Acquired, smaller map[int]record.Span) (selected []record.Span) {
	lastPart := slices.Repeat([]int{-1}, len(spans))
	for i, b := range batches {
		acquired = dropAcquiredBelow(acquired, b.First)
		if len(acquired) == 0 || acquired[0].First >= b.End {
			continue
		}
		if replacement, ok := smaller[i]; ok {
			selected = append(selected, replacement)
			continue
		}
		if last := lastPart[b.span]; last >= 0 && selected[last].Off+selected[last].Len == b.at {
			selected[last].Len += b.size
			continue
		}
		lastPart[b.span] = len(selected)
		selected = append(selected, record.Span{Src: spans[b.span].Src, Off: b.at, Len: b.size})
	}
	for i, span := range spans {
		if lastPart[i] < 0 {
			span.Release()
			continue
		}
		part := &selected[lastPart[i]]
		span.Off, span.Len = part.Off, part.Len
		*part = span
	}
	return selected
}
