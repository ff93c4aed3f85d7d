package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"cordwood/cluster/loop"
	"cordwood/configs/logmsg"
	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore"
	"cordwood/logstore/record"
)

// node is what all partitions of a node share. Its methods may be called while a partition's lock is held: they take
// only leaf locks and never block.
type node interface {
	now() time.Time
	brokers() partition.Brokers
	// record reads the image that is being applied.
	record(id record.PartitionID) *metadata.Partition
	// holdsLease reports whether this node holds the leader lease; see Options.Sure.
	holdsLease(id record.PartitionID, epoch int32) bool
	// sessionExpired and followerSilence determine whether a leader is isolated; see Manager.SetSessionExpired.
	sessionExpired() bool
	followerSilence() time.Duration
	// isolatedWrites reports whether Options.IsolatedWrites applies now.
	isolatedWrites() bool
	// beginDiskCall registers an append or flush until its end is called.
	beginDiskCall() diskCall
	// committed calls Options.OnCommit.
	committed(follower int32, waited time.Duration)
	// collectWaits schedules Partition.collectWaits until that returns false.
	collectWaits(p *Partition)
	// queueSample makes the next Manager.Traffic visit p.
	queueSample(p *Partition)
	// followerReads reports Options.FollowerReads; lastResponse returns when a leader last responded to a fetch.
	followerReads() bool
	lastResponse(leader int32) time.Time
	// propose, certify, finish and ready queue a message to the controller.
	propose(c *metadata.PartitionChange)
	certify(c metadata.Certification)
	finish(f metadata.Finish)
	ready(h metadata.LeaderTransfer)
	// report queues a log end report for an election.
	report(r metadata.ReplicaReportItem)
	// flush queues an fsync of p's log; Partition.Flush follows.
	flush(p *Partition)
	// refetch includes p in the next fetch although its offset is unchanged.
	refetch(p *Partition, leader int32)
	// flushed reports that a follower's flushed offset has advanced.
	flushed(p *Partition, leader int32)
	// watch schedules Tick until the partition no longer needs it.
	watch(p *Partition)
	// reportMissing queues a report that the leader lacks committed records.
	reportMissing(c metadata.Contradiction)
	// reportDamage queues for the controller that the log of p cannot be trusted.
	reportDamage(p *Partition, reason string)
	// countISRChange counts a change in the number of in-sync replicas of a partition that this node leads.
	countISRChange(by int)
	// orphansFound reports that a leader may have orphaned transactions.
	orphansFound()
	// resigned reports that a partition stopped leading.
	resigned()
	// call runs a function outside of all locks, after those of earlier calls.
	call(f func())
	// subscriber returns Options.OnLeadership, which may be nil.
	subscriber() func(Leadership)
	// truncated counts truncated records; afterUnsafe: after an unsafe election.
	truncated(records int64, afterUnsafe bool)
	// remoteLogOf and tierDeletionPaused read the image that is being applied.
	remoteLogOf(id record.PartitionID) *metadata.RemoteLog
	tierDeletionPaused() bool
	// remoteReader returns Options.RemoteReader, which may be nil.
	remoteReader() RemoteReader
	// watchRemote schedules Partition.nextRemoteChange; download queues the download for Partition.restart.
	watchRemote(p *Partition)
	download(p *Partition)
	// proposeRemote queues a change of a remote log.
	proposeRemote(c *metadata.RemoteLogChange) *remoteCommit
}

// Partition is this node's replica of one partition. Its methods are plain steps: none starts a goroutine or waits.
//
// Locks: writeMu serialises log mutations and is held over their I/O. mu guards the state and is never held over I/O. Order: writeMu,
// mu, then leaf locks (waiters, fetch sessions, queues).
type Partition struct {
	id    record.PartitionID
	topic string
	node  node
	me    int32
	be    int64 // this process's broker epoch
	opt   partition.Options
	slog  *slog.Logger // of the node; see logger

	counters *topicCounters // shared with the topic's other replicas on this node

	minAcks atomic.Int32  // the topic's min.acks
	version atomic.Uint64 // incremented by notifyReaders, so that a woken fetch reads only the partitions that changed

	// The topic's settings throttle this replica while it leads, or while it follows.
	sendsThrottled, fetchesThrottled atomic.Bool

	remote   atomic.Pointer[metadata.RemoteLog] // nil unless tiered; stored under mu
	backfill *backfill                          // nil until tiering is disabled; guarded by mu

	writeMu sync.Mutex
	log     *logstore.Log

	mu                 sync.Mutex
	rec                *metadata.Partition // latest applied partition record; nil before the first
	role               partition.Role
	leader             *partition.Leader // not nil exactly while this replica leads
	waits              partition.Waits[*ack]
	notified           notifiedLeadership
	internalPending    int                 // coordinator appends awaiting their callback; at most maxInternalAppends
	readers            []loop.Waker        // delayed consumer fetches
	logStartWaiters    []loop.Waker        // DeleteRecords calls
	followers          []*sessionPartition // one per follower fetch session
	quarantined        string              // the reason; empty if it is not
	leaderLacksRecords bool                // the quarantine ends with this leader epoch: the next leader may have them
	repairing          string              // the damage for which the replica awaits certification; empty if none
	failed             error               // disk error or corruption that took the log offline
	watched            bool                // the node calls Tick
	acks               *ackTracker         // acknowledgement latency; nil before the first batch
	raised             int64               // batches whose acks were raised by min.acks
	transfer           *transfer           // not nil while appends wait; only while leading
	reportPending      bool                // report once the log is on disk
	markerPending      bool                // a change of the commit rule waits for an epoch marker
	applyPending       bool                // rec was only partly applied and must be retried
	restart            *restartPoint       // not nil while it waits to restart at the remote end
	fetch              fetchState
	txns               txnState
	flushing           flushState // under the node's flushPool.mu
	traffic            traffic
}

// errClosed is the failure of every replica while the node shuts down.
var errClosed = fmt.Errorf("%w: the node is shutting down", partition.ErrNotLeader)

// fetchState is a follower's fetch position.
type fetchState struct {
	req          partition.FollowerRequest
	seq          int64 // sequence number of req, or of the request that started the stream; older responses are dropped
	stream       int64 // seq, if req belongs to a stream; else 0
	valid        bool  // req is in flight, or its stream has not ended
	unreadable   bool  // a read for a consumer failed, so the replica is no read replica in this leader epoch
	sentLogStart int64 // log start in that request
	acked        int64 // position sent with that request or later
	retries      int
	diskFull     bool // there was no space for the last response

	follower *partition.Follower // nil unless follower reads are on and the leader has confirmed the log
}

func newPartition(n node, id record.PartitionID, topic string, me int32, be int64, log *logstore.Log, opt partition.Options,
	l *slog.Logger) *Partition {
	return &Partition{id: id, topic: topic, node: n, me: me, be: be, log: log, opt: opt, role: partition.RoleIdle,
		notified: notifiedLeadership{epoch: record.NoEpoch}, slog: l}
}

// logger returns a logger that names the partition. It is not kept, because it would add to the memory of every idle partition.
func (p *Partition) logger() *slog.Logger {
	return p.slog.With("topic", p.topic, "partition", p.id.Partition)
}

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

	// This node led an epoch without writing. Drop that epoch, or the next leader's records would look like a
	// divergence.
	unusedEpoch := t.Role == partition.RoleFollow && p.log.LastEpoch() != partition.EpochBefore(p.log.EndOffset(), p.log)
	if !t.NewEpoch && !t.Loss && !t.StartLeading && !unusedEpoch && t.Role != partition.RoleRemoved {
		return false, p.updateInEpoch(old, rec, t.Role, now)
	}

	p.writeMu.Lock()
	defer p.writeMu.Unlock()
	if t.Loss && t.Role != partition.RoleRemoved {
		err = p.resolvePartialLog(rec, t.Chosen) // first: a restart in between applies the loss again
		if err == nil {
			err = p.log.SetLoss(t.LossEpoch, t.LossHW)
		}
		if err == nil {
			p.logger().Warn("unsafe election: committed records may be lost; high watermark reset", "lossEpoch", t.LossEpoch,
				"highWatermark", t.LossHW)
		}
	}
	if err == nil && t.StartLeading {
		err = p.continueRemoteLog(rec)
	}
	epochStart := p.log.EndOffset()
	if err == nil && t.StartLeading {
		err = p.beginEpoch(rec)
	}
	if err == nil && unusedEpoch {
		err = p.log.Truncate(p.log.EndOffset())
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rec, p.role, p.applyPending = rec, t.Role, err != nil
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

// applyDurability passes rec's durability to the log. With disk durability, a truncation is fsynced before any later append.
func (p *Partition) applyDurability(rec *metadata.Partition) {
	if rec == nil {
		return
	}
	if c := p.log.Config(); c.Disk != fromDisk(rec) {
		c.Disk = fromDisk(rec)
		p.log.SetConfig(c)
		p.node.flush(p) // also covers earlier truncations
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
	p.endRepairIfCertified()
	if p.leader != nil {
		p.node.countISRChange(len(rec.ISR) - len(old.ISR))
		if p.acks != nil {
			p.acks.steady.Charge(now, leaderView{p})
		}
		p.apply(p.leader.OnView(rec, p.node.brokers(), p.log, now))
		p.trackAcks(partition.ByRecord)
	}
	if p.fetch.follower != nil {
		p.notifyReaders() // it may have left the ISR
	}
	p.maybeFlush()
	needsMarker := p.markerPending
	p.mu.Unlock()
	if needsMarker {
		return p.appendEpochMarker(now)
	}
	return nil
}

// beginEpoch begins rec's epoch in the log, with the markers that it needs. The caller holds writeMu.
func (p *Partition) beginEpoch(rec *metadata.Partition) error {
	if err := p.log.BecomeLeader(rec.LeaderEpoch); err != nil {
		return err
	}
	if partition.NeedsMarker(rec, p.log) {
		if _, err := p.log.AppendMarker(rec.LeaderEpoch); err != nil {
			return err
		}
	}
	if rec.PromotionEpoch > 0 { // in every epoch, because an election may lose the markers of the previous one
		return p.log.AbortImported(rec.LeaderEpoch)
	}
	return nil
}

// appendEpochMarker appends the epoch marker that a change of commit rule needs within a leader epoch.
func (p *Partition) appendEpochMarker(now time.Time) error {
	p.writeMu.Lock()
	defer p.writeMu.Unlock()
	p.mu.Lock()
	leader := p.leader
	p.mu.Unlock()
	if leader == nil {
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
		p.leader = nil
		p.endTransfer()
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

// apply carries out a leader's effects. The caller holds mu.
func (p *Partition) apply(e partition.Effects) {
	if e.Advanced {
		p.log.SetHighWatermark(e.HighWatermark)
	}
	if p.waits.Len() > 0 {
		p.waits.Complete(p.leader, p.log, finish)
	}
	if e.Advanced {
		p.notifyLeadership()
		p.notify()
	}
	if e.Propose != nil {
		p.node.propose(e.Propose)
	}
	if e.Certify != nil {
		p.node.certify(*e.Certify)
	}
	if e.Finish != nil {
		p.node.finish(*e.Finish)
	}
	if e.Marker {
		p.markerPending = true // appendEpochMarker needs writeMu
	}
	if e.Flush {
		p.node.flush(p)
	}
	for _, id := range e.Forgotten {
		p.invalidatePosition(id)
	}
	p.reportTransferReady()
	if !p.watched && p.leader.NeedsTick(p.node.brokers(), p.log) {
		p.watched = true
		p.node.watch(p)
	}
}

// notify wakes delayed fetches after a change. The caller holds mu.
func (p *Partition) notify() {
	p.notifyReaders()
	p.notifyFollowers()
}

// notifyReaders makes delayed consumer fetches read this partition again. The caller holds mu.
func (p *Partition) notifyReaders() {
	p.version.Add(1)
	for _, r := range p.readers {
		r.Wake()
	}
}

// invalidatePosition makes a follower resend its position. The caller holds mu.
func (p *Partition) invalidatePosition(replica int32) {
	for _, l := range p.followers {
		if l.session.replica == replica {
			l.invalidatePosition()
		}
	}
}

// notifyFollowers wakes the fetches that may read past the high watermark. The caller holds mu.
func (p *Partition) notifyFollowers() {
	for _, l := range p.followers {
		l.notify()
	}
}

// Tick runs the leader's timeouts and retries. It reports whether the partition needs another call.
func (p *Partition) Tick() bool {
	now := p.node.now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leader == nil {
		p.watched = false
		return false
	}
	p.refreshLastFetch(p.leader)
	p.apply(p.leader.Tick(p.node.brokers(), p.log, now))
	p.watched = p.leader.NeedsTick(p.node.brokers(), p.log)
	return p.watched
}

// resumeTicks schedules a Tick after a broker has changed, which may let one of its replicas be certified or join the ISR.
func (p *Partition) resumeTicks() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.watched && p.leader != nil && p.leader.Ticking(p.log) {
		p.watched = true
		p.node.watch(p)
	}
}

// fail takes the replica offline after a log error. The caller holds mu.
func (p *Partition) fail(err error) {
	if isTransient(err) || errors.Is(err, record.ErrClosed) {
		return // transient, or the node is shutting down
	}
	p.failed = err
	p.stepDown(partition.RoleIdle)
	p.leadershipLost()
	if errors.Is(err, record.ErrDamaged) || errors.Is(err, record.ErrCorruptBatch) || errors.Is(err, record.ErrShortBatch) {
		p.node.reportDamage(p, err.Error())
	}
}

// leads returns the leader state if this replica leads in the given epoch (negative: in any). The caller holds mu.
func (p *Partition) leads(epoch int32) (*partition.Leader, error) {
	switch {
	case p.failed != nil:
		return nil, p.failed
	case p.leader == nil:
		return nil, partition.ErrNotLeader
	case epoch >= 0:
		if err := partition.CheckEpoch(p.leader.Epoch(), epoch); err != nil {
			return nil, err
		}
	}
	return p.leader, nil
}

// leaderHint returns the current leader and epoch, for error responses. The caller holds mu.
func (p *Partition) leaderHint() (leader, epoch int32) {
	if p.rec == nil || p.isolated() {
		return metadata.NoNode, record.NoEpoch
	}
	return p.rec.Leader, p.rec.LeaderEpoch
}
