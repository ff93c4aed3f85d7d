package partition

import (
	"time"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// Facts is a read-only view of a partition's log (logstore.Log). The caller locks the partition during a call, so there is no append or
// truncation. Retention may still advance the log start offset, and an fsync the flushed offset.
type Facts interface {
	// StartOffset is the first offset that may be read.
	StartOffset() int64
	// Start is StartOffset with the leader epoch of the record before it; -1 when there was none.
	Start() (offset int64, epoch int32)
	// EndOffset is the next offset to append.
	EndOffset() int64
	// FlushedOffset is the end of the prefix that is on disk; at most EndOffset.
	FlushedOffset() int64
	// HighWatermark is the end of the prefix known to be committed; exclusive.
	HighWatermark() int64
	// EpochAt is the leader epoch of the record at offset; -1 outside the log.
	EpochAt(offset int64) int32
	// EpochEnd is the largest leader epoch at or below requested with its exclusive end; -1, -1 when there is none.
	EpochEnd(requested int32) (epoch int32, end int64)
	// LastEpoch is the latest entry of the leader epoch cache, even if it has no records; -1 if there is none.
	LastEpoch() int32
	// AppliedLoss is the leader epoch of the last unclean leader election for which the replica has reset its high watermark; 0 none.
	AppliedLoss() int32
	// Compacted is the log's compaction state.
	Compacted() record.Compacted
}

// Brokers is one snapshot of the registered brokers: *metadata.Image.
type Brokers interface {
	// Broker returns a registered broker, nil if there is none.
	Broker(id int32) *metadata.Broker
}

// Effects lists the actions that the caller must perform after a call. The zero value means none.
type Effects struct {
	// Advanced: the high watermark has risen to HighWatermark. Store it in the log, and complete acknowledgements and
	// waiting fetches.
	Advanced      bool
	HighWatermark int64
	// Propose is an ISR to send to the controller. Commits wait for its members from now on. Ignore the response: only a newer partition
	// record resolves the proposal.
	Propose *metadata.PartitionChange
	// Certify reports to the controller that a replica's log is complete. It is retried until the metadata reflects it.
	Certify *metadata.Certification
	// Marker requests an epoch marker (Raft's no-op entry): if WantsMarker still holds, append it, then call OnMarker.
	Marker bool
	// Flush requests an fsync up to the log end offset, followed by OnFlush.
	Flush bool
	// Finish reports to the controller that the change in progress can complete. It is retried until the metadata reflects it.
	Finish *metadata.Finish
	// Forgotten lists followers whose progress was reset. Complete their delayed fetches, so that they fetch again.
	Forgotten []int32
	// Ready reports to the controller that the transferee of a leadership transfer has caught up.
	Ready *metadata.LeaderTransfer
}

// merge adds a later step's effects.
func (e *Effects) merge(o Effects) {
	if o.Advanced {
		e.Advanced, e.HighWatermark = true, o.HighWatermark
	}
	if o.Propose != nil {
		e.Propose = o.Propose
	}
	if o.Certify != nil {
		e.Certify = o.Certify
	}
	e.Marker = e.Marker || o.Marker
	e.Flush = e.Flush || o.Flush
	if o.Finish != nil {
		e.Finish = o.Finish
	}
	e.Forgotten = append(e.Forgotten, o.Forgotten...)
	if o.Ready != nil {
		e.Ready = o.Ready
	}
}

// Options holds a leader's timeouts.
type Options struct {
	// LagMax is how long an in-sync replica may stay behind the log end (replication.lag_time_max).
	LagMax time.Duration
	// Retry is how long a leader waits for a metadata update before it proposes or certifies again.
	Retry time.Duration
}

// Position returns the offset that a replica may acknowledge: its log end offset, or its flushed offset with disk durability.
func Position(rec *metadata.Partition, f Facts) int64 {
	if rec.Durability == metadata.DurabilityMemory || rec.Durability == "" {
		return f.EndOffset()
	}
	return f.FlushedOffset()
}
