// Package scrub finds damage that nobody reads, and reports what a node knows of damage. logstore checks the files, and cluster/replica
// repairs them; this package decides when and how fast to read.
package scrub

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cordwood/cluster/internal/pace"
	"cordwood/cluster/loop"
	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore"
	"cordwood/logstore/record"
)

// Repairs is the part of replica.Manager that reports and repairs damage.
type Repairs interface {
	DamagedRanges(log *logstore.Log) []partition.DamagedRange
	State(id record.PartitionID) (partition.PartitionState, bool)
	GiveUp(ctx context.Context, id record.PartitionID, from, end int64) ([]metadata.LostRange, error)
	RepairCounts() (ranges, bytes int64)
}

// Options configures a Scrubber.
type Options struct {
	NodeID   int32
	Dir      *logstore.Dir
	Replicas Repairs
	Image    func() *metadata.Image
	// ScrubRaft checks raft's files. damage describes what it cannot rebuild.
	ScrubRaft func(ctx context.Context) (rebuilt int, damage string, err error)
	Period    time.Duration // 0: only on request
	Rate      int64         // bytes per second; 0: no limit
	Wall      func() time.Time
	Logger    *slog.Logger
}

// Scrubber runs the periodic and the requested scrubs of a node. Safe for concurrent use.
type Scrubber struct {
	opt     Options
	started time.Time
	bytes   atomic.Int64
	queue   chan *request

	mu          sync.Mutex
	requests    map[string]*request
	limiter     pace.Limiter // of all scrubs together
	raftDamage  string
	raftFailure error   // of the last scrub of raft's files
	found       []int64 // logstore.Dir.RangesFound at each hour of the last day
}

// New returns a Scrubber that reads nothing until Run.
func New(opt Options) *Scrubber {
	now := time.Now()
	return &Scrubber{
		opt: opt, started: now, queue: make(chan *request, maxRequests), requests: map[string]*request{}, found: []int64{0},
		limiter: pace.Limiter{Rate: opt.Rate, CatchUp: catchUp},
	}
}

// A log is due after three quarters of the period, and all logs together take a fifth of it. The rest covers the wait for the next check.
const (
	duePercent      = 75
	readPercent     = 20
	checksPerPeriod = 50
	maxCheckDelay   = time.Minute
	catchUp         = 50 * time.Millisecond // so that the time of a read counts towards its wait
	minRate         = 1 << 20               // bytes per second
	logCost         = 64 << 10              // bytes that the small files of a log count as
)

// Run scrubs until ctx ends.
func (s *Scrubber) Run(ctx context.Context) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { s.serveRequests(ctx) })
	tasks.Go(func() { s.sampleFound(ctx) })
	if s.opt.Period == 0 {
		return
	}
	var raftScrubbed time.Time
	for loop.Sleep(ctx, min(s.opt.Period/checksPerPeriod, maxCheckDelay)) {
		if time.Since(raftScrubbed) >= s.dueAfter() || s.knownRaftDamage() != "" {
			if _, _, err := s.scrubRaft(ctx); err == nil {
				raftScrubbed = time.Now()
			}
		}
		s.scrubDueLogs(ctx)
	}
}

func (s *Scrubber) dueAfter() time.Duration { return s.opt.Period / 100 * duePercent }

// age returns the time since a log's last scrub began, or else since its creation.
func (s *Scrubber) age(log *logstore.Log) time.Duration {
	state := log.ScrubState()
	return s.opt.Wall().Sub(time.UnixMilli(cmp.Or(state.Completed, state.Created)))
}

// scrubDueLogs scrubs the logs that are due, the oldest first.
func (s *Scrubber) scrubDueLogs(ctx context.Context) {
	var due []*logstore.Log
	var total int64
	ages := map[*logstore.Log]time.Duration{}
	for _, log := range s.opt.Dir.Logs() {
		total += log.Size() + logCost
		if age := s.age(log).Abs(); age >= s.dueAfter() { // a time far in the future is of a wrong clock
			due = append(due, log)
			ages[log] = age
		}
	}
	slices.SortFunc(due, func(a, b *logstore.Log) int { return cmp.Compare(ages[b], ages[a]) })
	rate := max(minRate, int64(float64(total)/s.opt.Period.Seconds()*100/readPercent))
	limiter := pace.Limiter{Rate: rate, CatchUp: catchUp}
	throttle := func(n int) error {
		loop.Sleep(ctx, limiter.Delay(n, time.Now()))
		return s.throttle(ctx, n)
	}
	for _, log := range due {
		if s.age(log).Abs() < s.dueAfter() { // an operator has scrubbed it meanwhile
			continue
		}
		_, err := log.Scrub(logstore.ScrubOptions{Resume: true, Throttle: throttle})
		if !loop.Sleep(ctx, limiter.Delay(logCost, time.Now())) {
			return
		}
		if err != nil && !errors.Is(err, record.ErrClosed) {
			s.opt.Logger.Warn("cannot scrub a log", "topic", log.Topic(), "partition", log.ID().Partition, "err", err)
		}
	}
}

// throttle counts bytes, and waits until they are within Options.Rate.
func (s *Scrubber) throttle(ctx context.Context, n int) error {
	s.bytes.Add(int64(n))
	s.mu.Lock()
	wait := s.limiter.Delay(n, time.Now())
	s.mu.Unlock()
	loop.Sleep(ctx, wait)
	return ctx.Err()
}

func (s *Scrubber) scrubRaft(ctx context.Context) (rebuilt int, damage string, err error) {
	rebuilt, damage, err = s.opt.ScrubRaft(ctx)
	s.mu.Lock()
	s.raftFailure = err
	s.mu.Unlock()
	if err != nil {
		s.opt.Logger.Info("cannot scrub raft's files now", "err", err)
		return rebuilt, "", err
	}
	if damage != "" && damage != s.knownRaftDamage() {
		s.opt.Logger.Error("raft's files are damaged", "reason", damage)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.raftDamage = damage
	return rebuilt, damage, nil
}

func (s *Scrubber) knownRaftDamage() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.raftDamage
}

func (s *Scrubber) knownRaftFailure() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.raftFailure
}

// sampleFound keeps the counts from which foundInDay subtracts.
func (s *Scrubber) sampleFound(ctx context.Context) {
	const hoursInDay = 24
	for loop.Sleep(ctx, time.Hour) {
		s.mu.Lock()
		s.found = append(s.found, s.opt.Dir.RangesFound())
		s.found = s.found[max(0, len(s.found)-hoursInDay):]
		s.mu.Unlock()
	}
}

func (s *Scrubber) foundInDay() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return int(s.opt.Dir.RangesFound() - s.found[0])
}
