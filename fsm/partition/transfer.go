package partition

import (
	"slices"
	"time"

	"cordwood/fsm/metadata"
)

// A write with weak acks is acknowledged before it is committed, so an election may lose it. A planned change of leader must not. The
// leader therefore prepares for one in the same way, regardless of what planned it:
//
//  1. It pauses appends, and from now on acknowledges only committed writes, which no clean election loses.
//  2. It waits until no append is in flight, and every replica that can be elected has the whole log: all ISR members, or a majority
//     under the quorum rule. The successor alone would not do, because it may be stopping too. So that one slow ISR member does not
//     hold up the change, the leader removes it from the ISR once a successor has the log (delaysTransfer).
//  3. Only then it allows the change: it reports that it is ready (BeginTransfer), finishes the reassignment that removes it
//     (mayLeaveReplicas), or lets its node request a controlled shutdown (BeginShutdown).
//
// The pause is bounded, but the change may be applied at any time after step 3, and the leader learns of it only later. So a timeout must
// not bring weak acknowledgements back. Instead, the report names the partition epoch, and the election is a compare-and-set on it, as
// FinishChange is. The leader acknowledges weak writes again once it has applied a later partition epoch, in which that election is
// rejected. To cancel a transfer it proposes an ISR, changed or not, which raises the partition epoch. A shutdown is never cancelled.

// leavePause bounds the pause of a leader that a reassignment removes.
const leavePause = time.Second

// noPartitionEpoch is below every partition epoch.
const noPartitionEpoch int32 = -1

// transfer is a leader's preparation for a planned change of leader.
type transfer struct {
	pausedUntil time.Time                // zero unless appends are paused
	dropLagAt   time.Time                // during a pause: from then on, lagging followers leave the ISR
	request     *metadata.LeaderTransfer // the controller's, until the pause ends
	reported    bool                     // request was reported as ready
	readyPE     int32                    // partition epoch that the last ready report named
	leavingPE   int32                    // partition epoch at which the leader last began to leave the replicas
	leavingEnd  int64                    // log end offset at that moment
	stopping    bool                     // the node is shutting down
	appending   bool                     // an admitted batch is being written
}

// BeginTransfer prepares the transfer that the controller has requested, in place of an earlier one. Effects.Ready follows once the
// transferee has caught up, unless Tick ends the pause first.
func (l *Leader) BeginTransfer(request metadata.LeaderTransfer, brokers Brokers, f Facts, now time.Time) Effects {
	l.transfer.request = &request
	l.transfer.reported = false
	l.pause(time.Duration(request.PauseMS)*time.Millisecond, now)
	return l.reportReady(brokers, f)
}

// BeginShutdown makes the leader acknowledge only committed writes from now on, and begins or extends a pause unless that is 0. The
// node may resign without loss once ShutdownLag is 0.
func (l *Leader) BeginShutdown(pause time.Duration, now time.Time) {
	l.transfer.stopping = true
	if pause > 0 {
		l.pause(pause, now)
	}
}

// ShutdownLag returns how many records the possible successors have yet to replicate. A batch that is being written counts as one.
func (l *Leader) ShutdownLag(brokers Brokers, f Facts) int64 {
	return l.transferLag(metadata.NoNode, brokers, f)
}

// Paused reports whether appends must wait for a change of leader.
func (l *Leader) Paused() bool { return !l.transfer.pausedUntil.IsZero() }

// OnAdmitted must be called before an admitted batch is written. OnAppend or OnAppendFailed follows.
func (l *Leader) OnAdmitted() { l.transfer.appending = true }

// OnAppendFailed must be called if an admitted batch was not written.
func (l *Leader) OnAppendFailed() { l.transfer.appending = false }

func (l *Leader) pause(d time.Duration, now time.Time) {
	t := &l.transfer
	if !l.Paused() {
		t.dropLagAt = now.Add(d * 2 / 5) // the rest leaves time for a Tick, the new ISR and the election
	}
	if until := now.Add(d); until.After(t.pausedUntil) {
		t.pausedUntil = until
	}
}

// endExpiredPause lets appends continue.
func (l *Leader) endExpiredPause(now time.Time) {
	if !now.Before(l.transfer.pausedUntil) {
		l.transfer.pausedUntil = time.Time{}
		l.transfer.request = nil
	}
}

// acksOnlyCommitted reports whether a planned change of leader is being prepared, or may still be applied.
func (l *Leader) acksOnlyCommitted() bool {
	t, epoch := &l.transfer, l.rec.PartitionEpoch
	return l.Paused() || t.readyPE == epoch || t.leavingPE == epoch || t.stopping
}

// cancelsTransfer reports whether the pause has ended, but the controller may still act on a ready report.
func (l *Leader) cancelsTransfer() bool {
	return !l.Paused() && l.transfer.readyPE == l.rec.PartitionEpoch
}

// reportReady reports that the transferee has caught up, and again whenever a new partition epoch has voided that report.
func (l *Leader) reportReady(brokers Brokers, f Facts) Effects {
	t, epoch := &l.transfer, l.rec.PartitionEpoch
	reported := t.reported && t.readyPE == epoch
	if t.request == nil || reported || l.transferLag(t.request.To, brokers, f) > 0 {
		return Effects{}
	}
	t.reported, t.readyPE = true, epoch
	ready := *t.request
	ready.PartitionEpoch = new(epoch)
	return Effects{Ready: &ready}
}

// transferLag returns how many records are missing for a change to transferee, or to any replica if that is metadata.NoNode.
//
// Besides the transferee, every live ISR member must have the log under the ISR rule. Under the quorum rule a majority must, unless all
// live replicas together are none.
func (l *Leader) transferLag(transferee int32, brokers Brokers, f Facts) (lag int64) {
	var successors []int32
	hasLog := func(id int32) bool { return l.lagOf(id, f) == 0 }
	switch byQuorum := l.rec.Rule.ElectBy() == metadata.RuleQuorum; {
	case byQuorum && !l.rec.Majorities(hasLog) && l.hw < f.EndOffset():
		successors = l.rec.Voters()
	case !byQuorum:
		successors = l.MaximalISR()
	}
	for _, id := range successors {
		if brokers.Broker(id).Alive() {
			lag += l.lagOf(id, f)
		}
	}
	if transferee != metadata.NoNode {
		lag += l.lagOf(transferee, f)
	}
	if l.transfer.appending {
		lag++
	}
	return lag
}

// delaysTransfer reports whether a follower must not be in the ISR, because it still lacks records although a successor has them all.
func (l *Leader) delaysTransfer(id int32, brokers Brokers, f Facts, now time.Time) bool {
	t := &l.transfer
	if !l.Paused() || now.Before(t.dropLagAt) || l.rec.Rule.ElectBy() != metadata.RuleISR || l.lagOf(id, f) == 0 {
		return false
	}
	return slices.ContainsFunc(l.rec.ISR, func(successor int32) bool {
		wanted := t.stopping || t.request != nil && t.request.To == successor
		return wanted && successor != l.me && brokers.Broker(successor).MayLead() && l.lagOf(successor, f) == 0
	})
}

// lagOf returns how many records a replica may lack. It counts unsynced records too, since a planned change involves no power loss.
func (l *Leader) lagOf(id int32, f Facts) int64 {
	if id == l.me {
		return 0
	}
	var has int64
	if m := l.member(id); m != nil {
		has = m.fetched
	}
	if l.rec.Rule.ElectBy() == metadata.RuleISR && slices.Contains(l.rec.ISR, id) {
		has = max(has, l.hw) // also before its first fetch in this epoch
	}
	return max(0, f.EndOffset()-has)
}

// leavesReplicas reports whether finishing the reassignment in progress ends this leadership.
func (l *Leader) leavesReplicas() bool {
	target := slices.Concat(l.rec.NewReplicas, l.rec.Adding)
	return len(target) > 0 && !slices.Contains(target, l.me)
}

// mayLeaveReplicas prepares for the end of a reassignment that removes the leader, and reports whether all that it has acknowledged is
// committed. It needs no timeout: a reassignment finishes only while commits are possible, and a hung follower leaves the ISR.
func (l *Leader) mayLeaveReplicas(f Facts, now time.Time) bool {
	t := &l.transfer
	if t.leavingPE != l.rec.PartitionEpoch {
		t.leavingPE, t.leavingEnd = l.rec.PartitionEpoch, f.EndOffset()
		l.pause(leavePause, now)
	}
	if l.Paused() {
		return !t.appending && l.hw == f.EndOffset()
	}
	return l.hw >= t.leavingEnd
}
