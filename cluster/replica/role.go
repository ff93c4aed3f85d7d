package replica

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"cordwood/configs/logmsg"
	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

// View applies the partition's latest metadata record (nil if it was deleted) and changes role accordingly. removed reports that this
// node is no longer a replica. After an error the replica is idle; if the error was transient, the next View starts over.
func (p *Partition) View(rec *metadata.Partition) (removed bool, err error) {
	now := p.node.now()
	p.applyDurability(rec)
	remote := p.node.remoteLogOf(p.id)
	p.log.SetRemoteEnd(min(p.log.RemoteEnd(), deletableBelow(remote))) // only followRemoteLog raises it
	p.mu.Lock()
	p.remote.Store(remote) // together with the end of the old role, which must not act on a later epoch's remote end
	old := p.rec
	if p.applyPending {
		old = nil
	}
	t := partition.Decide(old, rec, p.me, p.be, p.log)
	if t.NewEpoch {
		if p.leaderLacksRecords {
			p.quarantined, p.leaderLacksRecords = "", false
		}
		// After a skipped epoch another node may have led in it.
		continues := p.leader != nil && t.StartLeading && !t.Loss && rec.LeaderEpoch == p.leader.Epoch()+1
		p.stepDown(partition.RoleIdle) // at once, also before a write in flight has ended
		if !continues {
			p.leadershipLost()
		}
	}
	p.mu.Unlock()

	if !t.NewEpoch && !t.Loss && !t.StartLeading && !p.hasUnusedEpoch(t.Role) && t.Role != partition.RoleRemoved {
		return false, p.updateInEpoch(old, rec, t.Role, now)
	}

	removed, err = p.changeRole(rec, t, now)
	if err != nil || !t.StartLeading {
		return removed, err
	}
	return false, p.appendPendingMarker(now)
}

// hasUnusedEpoch reports whether this node led an epoch without writing, and now follows. It must drop that epoch, or the next leader's
// records would look like a divergence.
func (p *Partition) hasUnusedEpoch(role partition.Role) bool {
	return role == partition.RoleFollow && p.log.LastEpoch() != partition.EpochBefore(p.log.EndOffset(), p.log)
}

// applyUnsafeElection adapts the log to an unsafe election. The caller holds writeMu.
//
// SetLoss comes last, so that a restart before it repeats all steps. That is why the chosen replica reports the election too: the
// controller's report is missing if its term ends before it has applied its own command. A chosen replica that is no longer trusted has
// lost the log that won, and may have a new one, to which every past election is new.
func (p *Partition) applyUnsafeElection(rec *metadata.Partition, t partition.Transition) error {
	if t.Chosen && metadata.Trusted(rec, p.me, p.node.brokers().Broker) {
		p.node.electedUnsafely(p.id, t.LossEpoch)
	}
	if err := p.resolvePartialLog(rec, t.Chosen); err != nil {
		return err
	}
	if !t.Chosen {
		if err := p.markDisputedEpochs(rec); err != nil {
			return err
		}
	}
	if err := p.log.SetLoss(t.LossEpoch, t.LossHW); err != nil {
		return err
	}
	p.logger().Warn("unsafe election: committed records may be lost; high watermark reset", "lossEpoch", t.LossEpoch,
		"highWatermark", t.LossHW)
	return nil
}

func (m *Manager) electedUnsafely(id record.PartitionID, lossEpoch int32) {
	m.opt.OnUnsafeElection(id, lossEpoch)
}

// changeRole carries out a transition that changes the log or the role.
func (p *Partition) changeRole(rec *metadata.Partition, t partition.Transition, now time.Time) (removed bool, err error) {
	p.writeMu.Lock()
	defer p.writeMu.Unlock()
	if t.StartLeading { // if this hangs, no append follows that would reveal the disk
		defer p.node.beginDiskCall(otherDiskCall).end()
	}
	if t.Loss && t.Role != partition.RoleRemoved {
		err = p.applyUnsafeElection(rec, t)
	}
	fork := p.log.Fork() // prepareLogToLead ends it
	if err == nil && t.StartLeading {
		err = p.prepareLogToLead(rec)
	}
	epochStart := p.log.EndOffset()
	if err == nil && t.StartLeading {
		err = p.beginEpoch(rec, fork)
	}
	if err == nil && p.hasUnusedEpoch(t.Role) {
		err = p.replacer(rec).Truncate(p.log.EndOffset())
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.noteElection(now)
	p.rec, p.role, p.applyPending = rec, t.Role, err != nil
	p.trackCatchUps(now)
	p.endRepairIfCertified()
	if err == nil {
		p.restart = nil
	}
	switch {
	case t.Role == partition.RoleRemoved:
		return true, nil
	case err != nil:
		p.role = partition.RoleIdle
		p.fail(err)
		p.leadershipLost()
		return false, fmt.Errorf("partition %s in leader epoch %d: %w", p.id, rec.LeaderEpoch, err)
	case t.StartLeading && p.may(toLead):
		p.becomeLeader(rec, epochStart, now)
	case t.NewEpoch:
		p.reportForElection()
	}
	p.maybeFlush()
	return false, nil
}

// prepareLogToLead makes this log the partition's history. The caller holds writeMu.
func (p *Partition) prepareLogToLead(rec *metadata.Partition) error {
	if err := p.discardContradicted(rec); err != nil {
		return err
	}
	if err := p.applyMissedDeletion(rec); err != nil {
		return err
	}
	if err := p.continueRemoteLog(rec); err != nil {
		return err
	}
	return p.log.EndFork() // last: a restart at the remote end keeps a copy of a forked log
}

// applyDurability passes rec's durability to the log. With disk durability, a truncation is fsynced before any later append.
func (p *Partition) applyDurability(rec *metadata.Partition) {
	if rec == nil {
		return
	}
	if c := p.log.Config(); c.Disk != fromDisk(rec) {
		c.Disk = fromDisk(rec)
		p.log.SetConfig(c)
		p.node.flush(p) // also covers earlier truncations, and a creation that is not synced yet
	}
}

// fromDisk reports whether the partition has disk durability or is changing to it.
func fromDisk(rec *metadata.Partition) bool {
	return rec.Durability == metadata.DurabilityDisk || rec.Durability == metadata.DurabilityMemoryToDisk
}

// updateInEpoch applies a partition record that changes neither epoch nor role.
func (p *Partition) updateInEpoch(old, rec *metadata.Partition, role partition.Role, now time.Time) error {
	p.mu.Lock()
	p.rec, p.role = rec, role
	p.trackCatchUps(now)
	p.endRepairIfCertified()
	if p.leader != nil {
		p.node.countISRChange(len(rec.ISR) - len(old.ISR))
		if p.acks != nil {
			p.acks.steady.Charge(now, leaderView{p})
		}
		p.apply(p.leader.OnView(rec, p.node.brokers(), p.log, now))
		p.failUnacknowledgeable(now)
		p.trackAcks(partition.ByRecord)
		p.notifyLogStartWaiters()
	}
	if p.fetch.follower != nil {
		p.notifyReaders() // it may have left the ISR
	}
	p.maybeFlush()
	p.mu.Unlock()
	return p.appendPendingMarker(now)
}

// beginEpoch begins rec's epoch in the log, with the markers that it needs. fork is the one that the log had before, or nil. The caller
// holds writeMu.
func (p *Partition) beginEpoch(rec *metadata.Partition, fork *record.Fork) error {
	if err := p.log.BecomeLeader(rec.LeaderEpoch); err != nil {
		return err
	}
	if partition.NeedsMarkerForked(fork, rec, p.log) {
		if _, err := p.log.AppendMarker(rec.LeaderEpoch); err != nil {
			return err
		}
	}
	if rec.PromotionEpoch > 0 { // in every epoch, because an election may lose the markers of the previous one
		return p.log.AbortImported(rec.LeaderEpoch)
	}
	return nil
}

// isMarkerPending reports whether the leader has requested an epoch marker that is not appended yet.
func (p *Partition) isMarkerPending() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.markerPending
}

// appendPendingMarker appends the epoch marker that the leader has requested, if it still needs one.
func (p *Partition) appendPendingMarker(now time.Time) error {
	if !p.isMarkerPending() {
		return nil // without waiting for an append in flight
	}
	p.writeMu.Lock()
	defer p.writeMu.Unlock()
	p.mu.Lock()
	leader := p.leader
	wanted := leader != nil && leader.WantsMarker(p.log)
	p.markerPending = wanted
	if wanted {
		p.refreshLastFetch(leader) // as before any append: a follower's session shows nothing while records are on their way to it
	}
	p.mu.Unlock()
	if !wanted {
		return nil
	}
	_, err := p.log.AppendMarker(leader.Epoch())
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case err != nil:
		p.fail(err)
		return fmt.Errorf("partition %s in leader epoch %d: %w", p.id, leader.Epoch(), err)
	case p.leader == leader:
		p.markerPending = false
		p.apply(leader.OnMarker(p.node.brokers(), p.log, now))
		p.notifyFollowers()
	}
	return nil
}

// maybeFlush queues an fsync if this is a follower with disk durability and unflushed records. The caller holds mu.
func (p *Partition) maybeFlush() {
	if p.role == partition.RoleFollow && p.condition() < failed && partition.Position(p.rec, p.log) < p.log.EndOffset() {
		p.node.flush(p)
	}
}

// becomeLeader creates the leader state. epochStart is the end of the log before the epoch marker. The caller holds mu and writeMu.
func (p *Partition) becomeLeader(rec *metadata.Partition, epochStart int64, now time.Time) {
	l, e := partition.NewLeader(p.me, p.be, rec, epochStart, p.node.brokers(), p.log, p.opt, now)
	p.leader = l
	if p.node.isStopping() {
		l.BeginShutdown(0, now)
	}
	p.log.SetHighWatermark(l.HighWatermark())
	p.log.SetSafePoint(l.SafePoint(p.log))
	p.apply(e)
	p.notifyLeadership()
	p.notify()
	p.txns = txnState{}
	if (rec.LossEpoch > 0 || len(rec.Lost) > 0) && p.log.HasOpenTxns() {
		p.node.orphansFound()
	}
	if p.slog.Enabled(context.Background(), slog.LevelDebug) {
		p.logger().Debug(logmsg.Leading, "leaderEpoch", rec.LeaderEpoch, "epochStart", l.StartOffset(), "highWatermark", l.HighWatermark(),
			"isr", rec.ISR)
	}
}

// stepDown leaves the current role. The caller holds mu.
func (p *Partition) stepDown(to partition.Role) {
	if p.leader != nil {
		if p.acks != nil {
			p.acks.steady.Interrupt(p.node.now(), leaderView{p})
		}
		p.checkSuccessor()
		p.leader = nil
		p.updatePause()
		p.node.resigned()
	}
	p.role = to
	p.log.SetSafePoint(0) // valid for one leader epoch only
	p.fetch = fetchState{}
	p.reportPending, p.markerPending = false, false
	if p.acks != nil {
		p.acks.reset()
	}
	p.waits.Fail(partition.ErrNotLeader, finish)
	p.notify()
	p.notifyLogStartWaiters()
}
