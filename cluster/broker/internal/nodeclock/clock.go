// Package nodeclock checks a node's wall clock against those of the voters.
package nodeclock

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"cordwood/cluster/loop"
	"cordwood/fsm/clock"
)

const (
	clockUpdateInterval = 250 * time.Millisecond
	clockPollInterval   = 2 * time.Second // between requests for one voter's clock
	clockStoreInterval  = time.Minute
	// firstCheckTimeout bounds how long a start waits for the voters' clocks before it opens the logs.
	firstCheckTimeout = 500 * time.Millisecond
	// clockLearnGrace is how long a node may take to learn the majority's time before that is reported.
	clockLearnGrace = 10 * time.Second
)

// Options connect a Clock to its node.
type Options struct {
	Self   int32
	Stored time.Time            // the last checked time of the previous process; zero if there was none
	Local  func() time.Time     // the wall clock, unchecked
	Uptime func() time.Duration // monotonic
	Voters func() []int32
	Ask    func(ctx context.Context, node int32) (time.Time, error) // reads a peer's wall clock
	Log    *slog.Logger
}

// Clock runs a clock.Checker: it reads the local clock, polls the voters, and publishes the view. It needs no controller. Safe for
// concurrent use; reading a time takes no lock.
type Clock struct {
	opt Options

	arrived loop.Waker // a poll has ended
	view    atomic.Pointer[clock.View]
	began   atomic.Int64 // uptime at which run started; 0 before

	mu      sync.Mutex // a leaf lock
	checker *clock.Checker
	polls   map[int32]clockPoll
}

// clockPoll is the state of the requests to one voter.
type clockPoll struct {
	inFlight bool
	next     time.Duration // uptime at which the next one is due
}

// New returns a clock that is readable at once, and checked while Run runs.
func New(opt Options) *Clock {
	c := &Clock{opt: opt}
	c.checker, c.polls = clock.NewChecker(c.opt.Self, c.opt.Stored), map[int32]clockPoll{}
	c.arrived = loop.NewWaker()
	view := c.checker.View()
	c.view.Store(&view)
	return c
}

func (c *Clock) read() clock.Reading {
	return clock.Reading{Wall: c.opt.Local(), Uptime: c.opt.Uptime()}
}

// Checked implements logstore.Clock.
func (c *Clock) Checked() (time.Time, bool) { return c.view.Load().Checked(c.read()) }

// Stamp implements logstore.Clock.
func (c *Clock) Stamp() time.Time { return c.view.Load().Stamp(c.read()) }

// Held implements logstore.Clock.
func (c *Clock) Held() time.Duration { return c.view.Load().Held(c.read()) }

// Wrong reports whether the local clock is far from the majority's.
func (c *Clock) Wrong() bool { return c.view.Load().Wrong(c.read()) }

// Run keeps the view current until ctx ends.
func (c *Clock) Run(ctx context.Context) {
	var requests sync.WaitGroup
	defer requests.Wait()
	c.began.Store(int64(c.opt.Uptime()))
	var logged Status
	for {
		voters := c.opt.Voters()
		jumped := c.update(voters)
		for _, id := range c.beginPolls(voters) {
			requests.Go(func() { c.poll(ctx, id) })
		}
		status := c.Status()
		status.logChanges(c.opt.Log, logged, jumped)
		logged = status
		select {
		case <-ctx.Done():
			return
		case <-c.arrived:
		case <-time.After(clockUpdateInterval):
		}
	}
}

// update publishes a new view, and returns how far the local clock has jumped.
func (c *Clock) update(voters []int32) (jumped time.Duration) {
	now := c.read()
	c.mu.Lock()
	defer c.mu.Unlock()
	jumped = c.checker.Update(now, voters)
	view := c.checker.View()
	c.view.Store(&view)
	if jumped != 0 { // ask at once: if all clocks have jumped, this one is not wrong
		for id, p := range c.polls {
			c.polls[id] = clockPoll{inFlight: p.inFlight}
		}
	}
	return jumped
}

// beginPolls returns the voters that are due to be asked. A silent voter has one request in flight, and delays no other.
func (c *Clock) beginPolls(voters []int32) (due []int32) {
	now := c.opt.Uptime()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range voters {
		if p := c.polls[id]; id != c.opt.Self && !p.inFlight && now >= p.next {
			c.polls[id] = clockPoll{inFlight: true}
			due = append(due, id)
		}
	}
	return due
}

// poll reads one voter's clock. A failure is not logged: the state tells if too few voters respond.
func (c *Clock) poll(ctx context.Context, id int32) {
	ctx, cancel := context.WithTimeout(ctx, clock.MaxDelay)
	defer cancel()
	sent := c.opt.Uptime()
	wall, err := c.opt.Ask(ctx, id)
	received := c.opt.Uptime()
	timely := err == nil && received-sent <= clock.MaxDelay // a paused process can miss the timeout
	next := received + clockPollInterval
	if !timely && received-time.Duration(c.began.Load()) < clockLearnGrace {
		next = received + clockUpdateInterval // the voter is probably starting too
	}
	c.mu.Lock()
	c.polls[id] = clockPoll{next: next}
	if timely {
		c.checker.Observe(id, clock.Reading{Wall: wall, Uptime: received})
	}
	c.mu.Unlock()
	c.arrived.Wake()
}

// AwaitFirstCheck returns once the clock has been compared with the majority's, or after firstCheckTimeout. Recovery stamps the
// producers that it replays, and a node with a wrong clock should know that before it leads.
func (c *Clock) AwaitFirstCheck(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, firstCheckTimeout)
	defer cancel()
	for !c.compared() && loop.Sleep(ctx, time.Millisecond) {
	}
}

// compared reports whether a majority has agreed on a time, or there is none to ask.
func (c *Clock) compared() bool {
	view := c.view.Load()
	_, agreed := view.Skew(c.read())
	return agreed || view.State == clock.Alone || view.State == clock.Doubting
}

// StoreLoop passes the checked time to store until ctx ends. While the node waits it keeps the time of the previous process, so a
// restart does not end a doubt.
func (c *Clock) StoreLoop(ctx context.Context, store func(time.Time) error) {
	try := func(at time.Time) {
		if err := store(at); err != nil {
			c.opt.Log.Debug("failed to store the time", "err", err) // the directory reports a full or failed disk
		}
	}
	if _, ok := c.Checked(); !ok && !c.opt.Stored.IsZero() {
		try(c.opt.Stored) // it may come from a file time, which this start has changed
	}
	for {
		wait := clockUpdateInterval
		if now, ok := c.Checked(); ok {
			wait = clockStoreInterval
			try(now)
		}
		if !loop.Sleep(ctx, wait) {
			return
		}
	}
}
