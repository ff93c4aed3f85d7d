package partition

import (
	"fmt"
	"math"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// Replication takes two records with the same offset and leader epoch for equal. After a fork of the metadata, that holds only up to the
// common epoch: both histories have gone on counting from there. So a follower from the lost history treats its records of later epochs
// as diverged, whatever the leader has at those offsets. Its fetch names the common epoch, so that the response shows how much of the rest
// the leader lacks, and acknowledges nothing.
//
// The node has rejoined as a new one, so its high watermark covers only synced records. The fork's takes its place. Missing records below
// it quarantine the replica, unless an unsafe election has reported a loss since. rejoin.Discard keeps a copy of what is truncated.
//
// Once another replica has led, the disputed epochs must not reach followers either: they would take their own records of those epochs
// for the same. Such a contradicted log stands for election with its common records only, and gives up the rest if it wins. A log
// that has met no leader stands with all its records. If it wins, the roles are reversed: the other replicas get a fork.

// Disputed reports whether a log has records from after its fork, which may be nil.
func Disputed(fork *record.Fork, f Facts) bool {
	return fork != nil && EpochBefore(f.EndOffset(), f) > fork.CommonEpoch
}

// Contradicted reports whether a log has disputed records, and another replica is known to have led since the fork: the log has met
// that leader, or the remote log has its records. fork and remote may be nil.
func Contradicted(fork *record.Fork, remote *metadata.RemoteLog, f Facts) bool {
	if !Disputed(fork, f) {
		return false
	}
	forkKnown := fork.CommonEpoch != record.NoEpoch
	uploadedSince := forkKnown && remote != nil && remote.EndEpoch > fork.CommonEpoch
	return fork.Contradicted || uploadedSince
}

// ContradictedIn is Contradicted for a replica of rec, which may be nil. If the fork is unknown, any upload may be from after it, in an
// epoch in which this log has other records. That is ruled out only if no other replica can have led, or the cluster has skipped epochs.
func ContradictedIn(rec *metadata.Partition, fork *record.Fork, remote *metadata.RemoteLog, f Facts) bool {
	if Contradicted(fork, remote, f) {
		return true
	}
	if rec == nil || remote == nil || !Disputed(fork, f) || fork.CommonEpoch != record.NoEpoch {
		return false
	}
	return remote.End > remote.Start && len(rec.Replicas) > 1 && !rec.RecoveredSince(f.LastEpoch())
}

// ForkAfterElection returns the fork that a log gets when it applies an unsafe election that it has not won, or nil if nothing changes.
// known is its present fork, which may be nil. The election has reported the loss, so a new fork claims no record as committed.
func ForkAfterElection(rec *metadata.Partition, known *record.Fork, f Facts) *record.Fork {
	lastRecordEpoch := EpochBefore(f.EndOffset(), f)
	if !rec.Disputed.Contains(lastRecordEpoch) || f.AppliedLoss() >= rec.Disputed.Before {
		return nil
	}
	fork := record.Fork{CommonEpoch: rec.Disputed.After, LossEpoch: f.AppliedLoss()}
	if known != nil {
		fork = *known
		fork.CommonEpoch = min(known.CommonEpoch, rec.Disputed.After)
	}
	return &fork
}

// CommonEnd returns where the records from before a fork end. It is below the log start if the log has none of them left.
func CommonEnd(fork *record.Fork, f Facts) int64 {
	return sharedEnd(EpochEnd{Epoch: fork.CommonEpoch, End: math.MaxInt64}, f)
}

// Compared reports whether the leader has looked at the follower's position. A response that is full has only a placeholder for it.
func (a FollowerResponse) Compared() bool { return a.Reset || a.Diverging || a.HighWatermark >= 0 }

// FetchEpoch returns the last fetched epoch of a follower's request.
func FetchEpoch(fork *record.Fork, f Facts) int32 {
	if Disputed(fork, f) {
		return fork.CommonEpoch
	}
	return EpochBefore(f.EndOffset(), f)
}

// JudgeForked is Judge for a log that may have a fork.
func JudgeForked(fork *record.Fork, rec *metadata.Partition, req FollowerRequest, a FollowerResponse, f Facts) Decision {
	d := Judge(rec, req, a, f)
	if fork == nil || d.Action == ActDrop || !a.Compared() {
		return d
	}
	start, end := f.StartOffset(), f.EndOffset()
	to := end
	if Disputed(fork, f) {
		to = CommonEnd(fork, f)
	}
	if a.Diverging {
		to = min(to, sharedEnd(a.At, f))
	}
	lossReported := rec.LossEpoch > fork.LossEpoch
	// Compaction has removed records in favor of later ones that the log has not copied yet. The cluster may never have had those.
	lacksValues := end < f.Compacted().Whole
	switch {
	case to >= end && lacksValues && d.Action == ActAppend:
		return Decision{Action: ActReset, To: 0, ToEpoch: record.NoEpoch, Unsafe: true}
	case to >= end: // a reset may still empty the log
		d.Unsafe = d.Action == ActReset
		return d
	case to < fork.HighWatermark && !lossReported:
		return Decision{Action: ActQuarantine, To: to, Lacks: true, Committed: fork.HighWatermark, Reason: fmt.Sprintf(
			"the other nodes were rolled back or restored, and lack its committed records from %d to %d", to, fork.HighWatermark)}
	case to < start:
		return Decision{Action: ActReset, To: 0, ToEpoch: record.NoEpoch, Unsafe: true}
	}
	return Decision{Action: ActTruncate, To: to, Unsafe: true}
}
