package controller

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"cordwood/cluster/loop"
	"cordwood/configs/logmsg"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

const (
	termRetry       = 200 * time.Millisecond // between attempts to start serving
	maxQueuedEvents = 4096                   // events that wait to be logged
	maxRejections   = 1024                   // nodes whose last rejection is remembered
)

// term is one period in which this node is the raft leader. It owns the active controller's soft state, which is discarded when
// leadership is lost. Only the replicated metadata is authoritative.
type term struct {
	c      *Controller
	log    *slog.Logger
	begun  time.Time
	ctx    context.Context
	cancel context.CancelFunc
	ended  chan struct{}

	mu         sync.Mutex // guards the fields below, including wait.Add
	ending     bool
	rejections map[int32]string // last logged rejection of a registration or heartbeat, by node id
	wait       sync.WaitGroup

	serving atomic.Bool // the barrier has passed and the cluster has an id

	sessions      *sessionManager
	changes       *changeQueue
	reconciler    *reconciler
	voters        *voterManager
	operations    *operationManager
	holds         repairHolds
	isrLog        *isrLog
	events        chan metadata.Event // for logEvents
	droppedEvents atomic.Int64        // because the channel was full
}

func newTerm(c *Controller, number uint64) *term {
	t := &term{
		c: c, log: c.log.With("term", number), begun: time.Now(), ended: make(chan struct{}),
		rejections: map[int32]string{}, events: make(chan metadata.Event, maxQueuedEvents),
	}
	t.ctx, t.cancel = context.WithCancel(c.ctx)
	t.sessions = newSessionManager(t)
	t.changes = newChangeQueue(t)
	t.reconciler = newReconciler(t)
	t.voters = newVoterManager(t)
	t.operations = newOperationManager(t)
	t.holds.logs = loop.NewLogLimiter(time.Minute)
	t.isrLog = newISRLog(t.log)
	return t
}

// run prepares the term, serves until the leadership ends, and waits for the term's goroutines.
func (t *term) run() {
	defer close(t.ended)
	defer t.cancel()
	// Subscribe to deltas before reading the image, so that no change is missed.
	t.c.term.Store(t)
	defer t.c.term.CompareAndSwap(t, nil)
	if !t.prepare() {
		return
	}
	t.log.Info(logmsg.BecameController, "clusterId", t.c.Image().ClusterID(), "took", time.Since(t.begun).Round(time.Millisecond))
	t.sessions.takeOver()
	t.reconciler.takeOver()
	t.serving.Store(true)
	t.start(t.logEvents)
	t.start(func() { t.isrLog.run(t.ctx) })
	t.start(t.sessions.loop)
	t.start(t.changes.loop)
	t.start(t.reconciler.loop)
	t.start(t.voters.loop)
	t.start(t.operations.loop)
	t.c.finished.Wake() // followers may not know the previous controller's last commits
	t.start(t.propagateCommits)
	<-t.ctx.Done()
	t.serving.Store(false)
	t.mu.Lock()
	t.ending = true
	t.mu.Unlock()
	t.wait.Wait()
	t.log.Info("this node is no longer the controller")
}

// start starts a goroutine that the term waits for. It does nothing once the term is ending.
func (t *term) start(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ending {
		return
	}
	t.wait.Add(1)
	go func() {
		defer t.wait.Done()
		f()
	}()
}

// prepare waits until everything committed before this term is applied here, and creates the cluster if this is its first
// controller. It returns false if the leadership ended first.
func (t *term) prepare() bool {
	for !t.barrier() {
		if !t.pause(termRetry) {
			return false
		}
	}
	for t.c.Image().ClusterID() == "" {
		// The id has the format of Kafka's cluster ids.
		cmd := &metadata.SetCluster{ClusterID: record.NewTopicID().String(), Level: t.c.initialLevel()}
		_, err := t.c.apply(t.ctx, cmd)
		if err == nil && t.c.Image().ClusterID() != "" {
			t.log.Info("cluster created", "clusterId", t.c.Image().ClusterID())
			break
		}
		if !t.pause(termRetry) {
			return false
		}
	}
	return t.ctx.Err() == nil
}

// leadershipLost reports whether err only means that this node is no longer the leader. Callers need not log such errors.
func (t *term) leadershipLost(err error) bool {
	return t.ctx.Err() != nil || errors.Is(err, raft.ErrLeadershipLost) || errors.Is(err, raft.ErrNotLeader)
}

// logRejection logs why a broker's request was rejected, once per reason, since the broker keeps retrying.
func (t *term) logRejection(node int32, what string, err error) {
	why := ""
	if err != nil {
		why = what + " refused: " + err.Error()
	}
	t.mu.Lock()
	known := t.rejections[node] == why
	switch {
	case why == "":
		delete(t.rejections, node)
	case len(t.rejections) < maxRejections:
		t.rejections[node] = why
	}
	t.mu.Unlock()
	if !known && why != "" && !t.leadershipLost(err) {
		t.log.Info("rejected a broker request", "broker", node, "reason", why)
	}
}

// barrier reports whether every entry committed before this term has been applied here.
func (t *term) barrier() bool {
	err := t.c.pendingFutures.await(t.ctx, func() raft.Future { return t.c.node.raft.Barrier(t.c.opt.ProposeTimeout) }, nil)
	if err != nil && t.ctx.Err() == nil {
		t.log.Info("new controller is not up to date yet", "err", err)
	}
	return err == nil
}

// pause waits. It returns false if the term has ended.
func (t *term) pause(d time.Duration) bool { return loop.Sleep(t.ctx, d) }

// onDelta wakes the loops that a metadata change affects. It runs on raft's FSM goroutine and must not block.
func (t *term) onDelta(delta metadata.Delta) {
	t.reconciler.onDelta(delta)
	if delta.Full || len(delta.Brokers) > 0 {
		t.sessions.changed.Wake()
	}
	if delta.New.RunningOperation() != nil {
		t.operations.changed.Wake()
	}
	if !t.serving.Load() {
		return
	}
	t.isrLog.onDelta(delta)
	for _, e := range delta.Events {
		if e.Kind == metadata.EventDataLoss {
			t.c.metrics.dataLoss.Inc()
		}
		select {
		case t.events <- e:
		default:
			t.droppedEvents.Add(1)
		}
	}
}

// logEvents logs metadata events until the term ends.
func (t *term) logEvents() {
	for {
		select {
		case e := <-t.events:
			t.logEvent(e)
			if n := t.droppedEvents.Swap(0); n > 0 {
				t.log.Warn("metadata events not logged: too many at once", "count", n)
			}
		case <-t.ctx.Done():
			return
		}
	}
}

func (t *term) logEvent(e metadata.Event) {
	level := slog.LevelInfo
	switch e.Kind {
	case metadata.EventDataLoss, metadata.EventPartitionOffline, metadata.EventPartitionUnsafe, metadata.EventReplicaDamaged,
		metadata.EventRecordsMissing:
		level = slog.LevelWarn
	case metadata.EventBrokerFenced:
		if b := t.c.Image().Broker(e.Broker); b == nil || !b.Draining { // a controlled shutdown is expected
			level = slog.LevelWarn
		}
	}
	args := []any{"kind", e.Kind, "detail", e.Detail}
	if e.Topic != "" {
		args = append(args, "topic", e.Topic, "partition", e.Partition.Partition)
	}
	if e.Broker != metadata.NoNode {
		args = append(args, "broker", e.Broker)
	}
	if e.Unsafe != nil {
		first, counted := e.Lost()
		args = append(args, "lossEpoch", e.LossEpoch, "mayBeGoneFrom", first, "committedBelow", counted)
	}
	if e.Range != nil {
		args = append(args, "mayBeGoneFrom", e.Range.From, "mayBeGoneBelow", e.Range.End)
	}
	t.log.Log(t.ctx, level, "metadata changed", args...)
}
