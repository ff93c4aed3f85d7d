package replica

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"cordwood/cluster/loop"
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
	// image returns the image that is being applied; level and record read it.
	image() *metadata.Image
	level() int32
	record(id record.PartitionID) *metadata.Partition
	// holdsLease reports whether this node holds the leader lease; see Options.Sure.
	holdsLease(id record.PartitionID, epoch int32) bool
	// sessionExpired and followerSilence determine whether a leader is isolated; see Manager.SetSessionExpired.
	sessionExpired() bool
	followerSilence() time.Duration
	// isolatedWrites reports whether Options.IsolatedWrites applies now.
	isolatedWrites() bool
	// beginDiskCall registers an append or flush until its end is called.
	beginDiskCall(kind diskCallKind) diskCall
	// stuckNodes returns the nodes that Manager.SetStuckNodes has named.
	stuckNodes() []int32
	// committed calls Options.OnCommit.
	committed(follower int32, waited time.Duration)
	// electedUnsafely calls Options.OnUnsafeElection.
	electedUnsafely(id record.PartitionID, lossEpoch int32)
	// collectWaits schedules Partition.collectWaits until that returns false.
	collectWaits(p *Partition)
	// queueSample makes the next Manager.Traffic visit p.
	queueSample(p *Partition)
	// followerReads reports Options.FollowerReads; lastResponse returns when a leader last responded to a fetch.
	followerReads() bool
	lastResponse(p *Partition, leader int32) time.Time
	// noteForegroundAppend reports an append that background replicas must not delay.
	noteForegroundAppend()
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
	// queueDeletion queues a log start offset that the metadata must record.
	queueDeletion(d metadata.PrefixDeletion)
	// reportMissing queues a report that the leader lacks committed records.
	reportMissing(c metadata.Contradiction)
	// reportDamage queues for the controller that the log of p cannot be trusted.
	reportDamage(p *Partition, reason string)
	// countISRChange counts a change in the number of in-sync replicas of a partition that this node leads.
	countISRChange(by int)
	// orphansFound reports that a leader may have orphaned transactions.
	orphansFound()
	// isStopping reports whether Manager.PrepareShutdown was called.
	isStopping() bool
	// resigned reports that a partition stopped leading.
	resigned()
	// movedBehind reports that a successor may lack acknowledged records, and returns whether this node is drained.
	movedBehind(id record.PartitionID) (drained bool)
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

	minAcks topicAcks     // the topic's min.acks
	version atomic.Uint64 // incremented by notifyReaders, so that a woken fetch reads only the partitions that changed

	// The topic's settings throttle this replica while it leads, or while it follows.
	sendsThrottled, fetchesThrottled atomic.Bool

	catchUps atomic.Pointer[[]*catchUp] // nil while all members are in sync; stored under mu

	// graceUntil is in Unix nanoseconds, and 0 unless the replica was in sync before the last election; see noteElection.
	graceUntil atomic.Int64

	remote   atomic.Pointer[metadata.RemoteLog] // nil unless tiered; stored under mu
	backfill *backfill                          // nil until tiering is disabled; guarded by mu

	writeMu sync.Mutex
	log     *logstore.Log

	mu                 sync.Mutex
	rec                *metadata.Partition // latest applied partition record; nil before the first
	role               partition.Role
	leader             *partition.Leader // not nil exactly while this replica leads
	deposedEpoch       int32             // the last leader epoch that Manager.StepDownFor has ended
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
	markerPending      bool                // the leader has requested an epoch marker
	applyPending       bool                // rec was only partly applied, or the replica is suspended; View starts over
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
		deposedEpoch: record.NoEpoch, notified: notifiedLeadership{epoch: record.NoEpoch}, slog: l}
}

// logger returns a logger that names the partition. It is not kept, because it would add to the memory of every idle partition.
func (p *Partition) logger() *slog.Logger {
	return p.slog.With("topic", p.topic, "partition", p.id.Partition)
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
		p.markerPending = true // appendPendingMarker needs writeMu
	}
	if e.Flush {
		p.node.flush(p)
	}
	for _, id := range e.Forgotten {
		p.invalidatePosition(id)
	}
	if e.Ready != nil {
		p.node.ready(*e.Ready)
	}
	p.updatePause()
	p.watchIfNeeded()
}

// watchIfNeeded makes the node call Tick if the leader has timeouts to check. The caller holds mu.
func (p *Partition) watchIfNeeded() {
	if p.leader != nil && !p.watched && p.needsTick() {
		p.watched = true
		p.node.watch(p)
	}
}

// needsTick reports whether the leader has timeouts to check. A follower that a write waits for may fall silent. The caller holds mu.
func (p *Partition) needsTick() bool {
	return p.waits.Len() > 0 || p.leader.NeedsTick(p.node.brokers(), p.log)
}

// failUnacknowledgeable fails the writes that the live replicas can no longer acknowledge. The caller holds mu and leads.
func (p *Partition) failUnacknowledgeable(now time.Time) {
	if p.waits.Len() > 0 {
		p.refreshLastFetch(p.leader)
		p.waits.FailUnacknowledgeable(p.leader, p.node.brokers(), p.log, now, finish)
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
	p.noteStuck()
	p.apply(p.leader.Tick(p.node.brokers(), p.log, now))
	p.failUnacknowledgeable(now)
	p.watched = p.needsTick()
	return p.watched
}

// resumeTicks schedules a Tick after a broker has changed, which may let one of its replicas be certified or join the ISR. It also ends
// the waits of writes and DeleteRecords calls for a replica whose broker is fenced.
func (p *Partition) resumeTicks() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.notifyLogStartWaiters()
	if p.leader == nil {
		return
	}
	p.failUnacknowledgeable(p.node.now())
	if !p.watched && p.leader.Ticking(p.log) {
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
