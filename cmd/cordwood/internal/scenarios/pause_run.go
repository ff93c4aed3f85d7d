package scenarios

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/transport/client"
)

const (
	// metadataAge is how old the clients' metadata is when an event begins. franz-go refreshes it at most every 5 s, so a client
	// that has just started would wait longer than one in production.
	metadataAge = 5200 * time.Millisecond
	// aftermath extends the measured window beyond the cluster's reaction.
	aftermath = time.Second
	// giveUpAfter is the time from the start of an event until outstanding records count as waiting for Never. franz-go gives up on
	// a request to a hung node after 20 s, and may send another one.
	giveUpAfter = time.Minute
	// giveUpAfterFreeze applies to a frozen node instead, because franz-go's own timeouts can exceed a minute there. A failed commit and
	// its abort take 40 s, and sometimes twice as long.
	giveUpAfterFreeze = 2 * time.Minute

	maxTransactionalClients = 2
)

// PauseOptions configure MeasurePauses.
type PauseOptions struct {
	Binary string                 // path of the cordwood binary
	Kafka  func(dir string) Kafka // if set, the event runs on Kafka instead
	Dir    string                 // for the nodes; it is emptied first, and left to the caller
	Relays []Relay                // further clients of the restart and the kill
}

// MeasurePauses causes an event on a new cluster under load, and leaves no process behind. After an error, all figures are unknown.
func MeasurePauses(ctx context.Context, e Event, opt PauseOptions) (Pauses, error) {
	pauses, err := measurePausesOnce(ctx, e, opt)
	for attempt := 1; errors.Is(err, errMisplaced) && attempt < setupAttempts && ctx.Err() == nil; attempt++ {
		pauses, err = measurePausesOnce(ctx, e, opt)
	}
	return pauses, errors.Join(err, ctx.Err())
}

func measurePausesOnce(ctx context.Context, e Event, opt PauseOptions) (_ Pauses, err error) {
	if err := os.RemoveAll(opt.Dir); err != nil {
		return Pauses{}, err
	}
	r := &pauseRun{Event: e, opt: opt}
	if opt.Kafka != nil {
		r.site, err = startKafka(ctx, opt.Kafka(opt.Dir))
	} else {
		r.site, err = startCordwood(ctx, e, opt.Binary, opt.Dir)
	}
	if err != nil {
		return Pauses{}, err
	}
	defer func() { err = errors.Join(err, r.close()) }()
	defer r.closeStreams()
	if err := r.prepareCluster(ctx); err != nil {
		return Pauses{}, err
	}
	if err := r.startStreams(ctx); err != nil {
		return Pauses{}, err
	}
	if err := r.warmUp(ctx); err != nil {
		return Pauses{}, err
	}
	return r.measure(ctx)
}

// pauseRun is one event in progress.
type pauseRun struct {
	Event
	*site
	opt PauseOptions

	topics           []pauseTopic
	group            string
	transactionalIDs []string
	holds            []*transactionHold // of the transactional clients, in the order of their ids
	origin           time.Time
	streams          []*stream
	franzClients     []*kgo.Client // of the topics
	hangsOnlyLogs    bool          // see Pauses.HungOnlyLogs
}

func (r *pauseRun) now() time.Duration { return time.Since(r.origin) }

// prepareCluster creates the topics, also the internal ones, and slows the follower down.
func (r *pauseRun) prepareCluster(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	r.topics = r.planTopics()
	if err := r.createTopics(ctx); err != nil {
		return err
	}
	admin := kadm.NewClient(r.admin.Client)
	groups, err := r.findCoordinated(ctx, admin.FindGroupCoordinators, 1)
	if err != nil {
		return err
	}
	r.group = groups[0]
	r.transactionalIDs, err = r.findCoordinated(ctx, admin.FindTxnCoordinators, maxTransactionalClients)
	if err != nil {
		return err
	}
	if err := poll(ctx, setupTimeout, r.checkPreferredLeaders); err != nil {
		return err
	}
	if r.moves {
		if err := errors.Join(r.fill(ctx), r.throttleSpares(ctx)); err != nil {
			return err
		}
	}
	if r.diskRules {
		freezes, err := r.cordwood.canFreeze(ctx)
		if err != nil {
			return err
		}
		r.hangsOnlyLogs = !freezes
	}
	return r.slowDown(ctx)
}

// slowDown delays the slow follower, if the event has one.
func (r *pauseRun) slowDown(ctx context.Context) error {
	if !r.slowFollower {
		return nil
	}
	return r.cordwood.delay(ctx, []role{secondFollower}, SlowFollowerLag)
}

func (r *pauseRun) checkPreferredLeaders(ctx context.Context) error {
	return r.checkPartitions(ctx, r.topicNames(), func(p *client.Partition) error {
		if p.Leader != p.Replicas[0] {
			return fmt.Errorf("%s/%d is led by node %d, not node %d", p.Topic, p.Number, p.Leader, p.Replicas[0])
		}
		return nil
	})
}

// warmUp returns when the event is due: the clients are old enough and have no backlog, and the nodes are in their roles.
func (r *pauseRun) warmUp(ctx context.Context) error {
	if err := r.awaitComplete(ctx, r.now(), setupTimeout); err != nil {
		return fmt.Errorf("before the event: %w", err)
	}
	for _, c := range r.franzClients {
		c.ForceMetadataRefresh() // a new client may have queued a refresh, which would otherwise come just before the event
	}
	eventDue := r.now() + metadataAge
	if err := r.verifySlowFollower(ctx); err != nil {
		return err
	}
	if err := harness.Sleep(ctx, eventDue-r.now()); err != nil {
		return err
	}
	if err := poll(ctx, setupTimeout, func(context.Context) error { return r.checkComplete(r.now() - r.steadyWait()) }); err != nil {
		return fmt.Errorf("before the event: %w", err)
	}
	if err := r.checkRoles(ctx); err != nil {
		return fmt.Errorf("%w: %w", errMisplaced, err)
	}
	for _, s := range r.streams {
		s.forgetErrors()
	}
	return nil
}

// steadyWait is the age up to which an outstanding record is no backlog. A record can wait for the slow follower twice: for the request
// before it, and for its own.
func (r *pauseRun) steadyWait() time.Duration {
	const healthy = time.Second // generous, so that a busy machine still gets figures
	if r.slowFollower {
		return healthy + 2*SlowFollowerLag
	}
	return healthy
}

func (r *pauseRun) verifySlowFollower(ctx context.Context) error {
	if !r.slowFollower {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	lag, err := probeLag(ctx, r.cordwood.Node(int(r.target)), r.cordwood.Node(int(r.slow)), r.topics[0].name)
	if err != nil {
		return fmt.Errorf("measure the lag of node %d: %w", r.slow, err)
	}
	if lag < SlowFollowerLag {
		return fmt.Errorf("node %d should be slow, but was only %s behind the leader", r.slow, lag)
	}
	return nil
}

func (r *pauseRun) checkRoles(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	if r.cordwood != nil {
		view, err := r.cordwood.settledView(ctx)
		if err != nil {
			return err
		}
		if err := checkRoles(view, nil, int(r.target), r.cordwood.roles[controller].ID); err != nil {
			return err
		}
	}
	return r.checkPreferredLeaders(ctx)
}

// awaitComplete waits until no record that was due before end is outstanding. The load continues meanwhile.
func (r *pauseRun) awaitComplete(ctx context.Context, end, limit time.Duration) error {
	return poll(ctx, limit, func(context.Context) error { return r.checkComplete(end) })
}

func (r *pauseRun) checkComplete(end time.Duration) error {
	for _, s := range r.streams {
		if err := s.checkComplete(end); err != nil {
			return err
		}
	}
	return nil
}

// measure causes the event, waits for the clients and reads back what they wrote.
func (r *pauseRun) measure(ctx context.Context) (Pauses, error) {
	from := r.now()
	err := r.cause(r, ctx)
	pauses := Pauses{Took: r.now() - from, HungOnlyLogs: r.hangsOnlyLogs}
	switch {
	case errors.Is(err, errUnfinished):
		pauses.Unfinished = err.Error()
	case err != nil:
		return Pauses{}, err
	}
	window := span{from, r.now() + aftermath}
	timeout := giveUpAfter
	if r.freezes {
		timeout = giveUpAfterFreeze
	}
	limit := timeout - min(pauses.Took, eventTimeout) // an event of several steps may outlast the timeout
	_ = r.awaitComplete(ctx, window.to, limit)        // what is still outstanding waits for Never
	var observations []observation
	for _, s := range r.streams {
		o := s.observe(window.to)
		observations = append(observations, o)
		pauses.Cells = append(pauses.Cells, o.cell(window))
	}
	if r.freezes || r.diskRules { // a hung leader would never serve the read-back, nor let a client close
		if err := r.nodes.Kill(r.target); err != nil {
			return Pauses{}, err
		}
	}
	r.readBack(ctx, observations, pauses.Cells)
	if r.cordwood != nil { // if a node has exited by itself, the figures describe another event
		return pauses, r.cordwood.WaitReady(ctx, recoveryTimeout)
	}
	return pauses, nil
}

// readBack stops the load, and adds the lost records to the cells.
func (r *pauseRun) readBack(ctx context.Context, observations []observation, cells []Cell) {
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	var readers sync.WaitGroup
	for i, s := range r.streams {
		s.producer.stop(r.now())
		readers.Go(func() {
			lost, err := s.countLost(ctx, observations[i].writes)
			cells[i].Lost = lost
			if err != nil {
				cells[i].LostUnknown = err.Error()
			}
		})
	}
	readers.Wait()
}

func (r *pauseRun) closeStreams() {
	var closers sync.WaitGroup
	for _, s := range r.streams {
		closers.Go(s.producer.close)
	}
	closers.Wait()
}
