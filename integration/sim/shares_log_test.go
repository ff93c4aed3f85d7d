package sim

import (
	"slices"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
)

// This file is the replicated partition of the share group simulation. The other simulations test replication itself.

type loggedRecord struct {
	id    shareRecordID
	epoch int32
}

// shareReplica is one node's log. It implements share.Log.
type shareReplica struct {
	log                     []loggedRecord // by offset, including the deleted ones
	logStart, highWatermark int64
}

func (r *shareReplica) StartOffset() (int64, error) { return r.logStart, nil }

func (r *shareReplica) HighWatermark() (int64, error) { return r.highWatermark, nil }

func (r *shareReplica) InitialOffset(s metadata.ShareSettings) (int64, error) {
	if s.Reset == metadata.ShareResetEarliest {
		return r.logStart, nil
	}
	return r.highWatermark, nil
}

func (r *shareReplica) EpochEnd(epoch int32) (partition.EpochEnd, error) {
	for end := int64(len(r.log)); end > r.logStart; end-- {
		if last := r.log[end-1].epoch; last <= epoch {
			return partition.EpochEnd{Epoch: last, End: end}, nil
		}
	}
	return partition.EpochEnd{Epoch: epoch, End: r.logStart}, nil
}

func commonLength(a, b []loggedRecord) int64 {
	n := min(len(a), len(b))
	for n > 0 && a[n-1] != b[n-1] {
		n--
	}
	return int64(n)
}

func (w *shareWorld) produce() {
	if leader := w.leader(); leader.current() {
		for range 1 + w.rng.IntN(4) {
			w.records++
			leader.log = append(leader.log, loggedRecord{w.records, w.partitionState.LeaderEpoch})
		}
	}
}

// replicate copies the leader's log to a follower, which commits it. The third replica may stay behind for long, or keep a diverged tail.
func (w *shareWorld) replicate() {
	leader := w.leader()
	follower := w.nodes[(leader.id+pick[int32](w.rng, 1, 1, 1, 1, 1, 1, 1, 2))%3]
	if !leader.current() || follower.knownState.LeaderEpoch != w.partitionState.LeaderEpoch {
		return
	}
	follower.log = slices.Clone(leader.log)
	follower.logStart = leader.logStart
	leader.highWatermark = int64(len(leader.log))
	follower.highWatermark = leader.highWatermark
}

func (w *shareWorld) deleteRecords() {
	if leader := w.leader(); leader.current() {
		leader.logStart = min(leader.highWatermark, leader.logStart+w.rng.Int64N(20))
		w.excuse(leader, leader.logStart) // also if an unsafe election brings them back
		w.note("log start %d", leader.logStart)
	}
}

// elect chooses a replica that has all committed records. It may be the leader itself.
func (w *shareWorld) elect() {
	old, next := w.leader(), pick(w.rng, w.nodes...)
	if commonLength(old.log, next.log) < old.highWatermark {
		return
	}
	next.logStart, next.highWatermark = old.logStart, old.highWatermark
	w.makeLeader(next)
}

// electUnsafely chooses any replica, which may also have lost the end of its log with the power.
func (w *shareWorld) electUnsafely() {
	next := pick(w.rng, w.nodes...)
	if w.rng.IntN(2) == 0 {
		next.log = next.log[:max(next.logStart, int64(len(next.log))-w.rng.Int64N(12))]
	}
	next.highWatermark = int64(len(next.log))
	w.partitionState.LossEpoch = w.partitionState.LeaderEpoch + 1
	w.makeLeader(next)
}

func (w *shareWorld) makeLeader(n *shareNode) {
	w.partitionState.Leader = n.id
	w.partitionState.LeaderEpoch++
	n.applyMetadata() // a node stops serving an earlier epoch before its log changes
	w.note("node %d leads epoch %d, loss epoch %d, high watermark %d",
		n.id, w.partitionState.LeaderEpoch, w.partitionState.LossEpoch, n.highWatermark)
}
