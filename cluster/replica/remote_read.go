package replica

import (
	"context"
	"fmt"

	"cordwood/cluster/loop"
	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore"
	"cordwood/logstore/record"
)

// RemoteReader reads the remote logs of tiered partitions. Every error wraps partition.ErrRemoteRead and nothing else. No method waits
// for the object store for more than a few seconds.
type RemoteReader interface {
	// Read does not wait at all. If the records are not cached it starts a download that wakes w, and ready is false.
	Read(id record.PartitionID, rec *metadata.RemoteLog, q logstore.ChunkRead, w loop.Waker) (
		info logstore.ReadInfo, aborted []logstore.AbortedTxn, ready bool, err error)
	// OffsetForTime finds the first record below bound whose timestamp is at least ts.
	OffsetForTime(ctx context.Context, id record.PartitionID, rec *metadata.RemoteLog, ts, bound int64) (logstore.TimedOffset, bool, error)
	// MaxTime finds the first record below bound with the greatest timestamp, if that is at least floor.
	MaxTime(ctx context.Context, id record.PartitionID, rec *metadata.RemoteLog, floor, bound int64) (logstore.TimedOffset, bool, error)
	// EpochEnd serves OffsetForLeaderEpoch for an epoch that has ended below the local log.
	EpochEnd(ctx context.Context, id record.PartitionID, rec *metadata.RemoteLog, requested int32) (partition.EpochEnd, error)
	// CachedEpochAt returns the leader epoch of an offset, or record.NoEpoch if that would take a request to the store.
	CachedEpochAt(rec *metadata.RemoteLog, offset int64) int32
	// NextRecord finds the first data record at or after offset. If it has not found one yet, the result is where to go on.
	NextRecord(id record.PartitionID, rec *metadata.RemoteLog, offset int64, committed bool) (left partition.Left, found bool)
}

var errNoStore = fmt.Errorf("%w: tier.url is not set on this node", partition.ErrRemoteRead)

func (m *Manager) remoteReader() RemoteReader { return m.opt.RemoteReader }

// remoteRange is the part of a log that lies below the local log: [start, end). It is empty unless the partition is tiered.
type remoteRange struct {
	start, end int64
	rec        *metadata.RemoteLog
	reader     RemoteReader
}

func (r remoteRange) empty() bool             { return r.start >= r.end }
func (r remoteRange) holds(offset int64) bool { return r.start <= offset && offset < r.end }

// remoteRange returns the range, with an error if it is not empty and this node cannot read it. Except at the end of a backfill, the
// local start offset only rises, so a search of the local log and then of this range misses nothing.
func (p *Partition) remoteRange() (remoteRange, error) {
	r := remoteRange{end: p.log.StartOffset()}
	r.rec, r.reader = p.remoteLog(), p.node.remoteReader()
	r.start = p.logStart()
	switch {
	case r.rec == nil:
		r.end = r.start
	case !r.empty() && r.reader == nil:
		return r, errNoStore
	}
	return r, nil
}

// offsetForTime is logstore.Log.OffsetForTime over both tiers.
func (p *Partition) offsetForTime(ctx context.Context, ts, bound int64) (local logstore.TimedOffset, found bool, err error) {
	if local.Offset, local.Timestamp, local.Epoch, found, err = p.log.OffsetForTime(ts, bound); err != nil {
		return local, false, err
	}
	r, err := p.remoteRange()
	if err != nil || r.empty() {
		return local, found, err
	}
	if remote, ok, err := r.reader.OffsetForTime(ctx, p.id, r.rec, ts, r.end); ok || err != nil {
		return remote, ok, err
	}
	return local, found, nil
}

// maxTime is logstore.Log.MaxTime over both tiers.
func (p *Partition) maxTime(ctx context.Context, bound int64) (local logstore.TimedOffset, found bool, err error) {
	if local.Offset, local.Timestamp, local.Epoch, found, err = p.log.MaxTime(bound); err != nil {
		return local, false, err
	}
	r, err := p.remoteRange()
	if err != nil || r.empty() {
		return local, found, err
	}
	if remote, ok, err := r.reader.MaxTime(ctx, p.id, r.rec, local.Timestamp, r.end); ok || err != nil {
		return remote, ok, err
	}
	return local, found, nil
}

// epochAt returns the leader epoch of an offset in either tier, if it is known without the store.
func (p *Partition) epochAt(offset int64) int32 {
	if r, err := p.remoteRange(); err == nil && r.holds(offset) {
		return r.reader.CachedEpochAt(r.rec, offset)
	}
	return p.log.EpochAt(offset)
}

// tieredOffset returns the last uploaded offset or the first that is not uploaded (KIP-1005, KIP-1023), with its leader epoch.
func (p *Partition) tieredOffset(timestamp int64) (offset int64, epoch int32) {
	rec, start := p.remoteLog(), p.logStart()
	switch {
	case rec == nil:
	case timestamp == partition.PendingUploadTimestamp:
		offset = max(rec.End, start)
		return offset, p.log.EpochAt(offset)
	case start < rec.End:
		return rec.End - 1, rec.EndEpoch
	}
	return record.NoOffset, record.NoEpoch
}

// maxLagChunks bounds the search for a consumer's next record. Beyond it, offsets count as records.
const maxLagChunks = 4

// unreadRemote returns the first record at or after readTo, if that lies below the local log.
func (p *Partition) unreadRemote(readTo int64, committed bool) (left partition.Left, found bool) {
	r, err := p.remoteRange()
	left = partition.Left{Next: max(readTo, r.start), Time: record.NoTimestamp}
	for n := 0; err == nil && !found && r.holds(left.Next) && n < maxLagChunks; n++ {
		left, found = r.reader.NextRecord(p.id, r.rec, left.Next, committed)
	}
	return left, r.holds(left.Next)
}

// remoteIsGap reports whether the offsets from one on, up to the local log, are known to hold no record. decided is false while a download
// is under way, which wakes w. What cannot be read counts as a record: the fetch that reaches it gets the error.
func (p *Partition) remoteIsGap(offset int64, w loop.Waker) (onlyGap, decided bool) {
	r, err := p.remoteRange()
	for n := 0; r.holds(offset); n++ {
		if err != nil || n == maxLagChunks {
			return false, true
		}
		wait := remoteWait{wake: w}
		var next records
		next, err = p.readRemote(r, recordsQuery{offset: offset, maxBytes: 1, bound: r.end, minOneBatch: true, hideMarkers: true}, &wait)
		release(next.Spans)
		if !next.Gap {
			return false, !wait.pending
		}
		offset = next.End
	}
	return true, true
}
