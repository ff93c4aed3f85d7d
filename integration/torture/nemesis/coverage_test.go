package nemesis

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/torture/history"
)

// sluggish is a cluster whose nodes take a random time to get ready and to settle.
type sluggish struct {
	*fake
	longest time.Duration

	rngMu sync.Mutex
	rng   *rand.Rand
}

func (s *sluggish) wait(ctx context.Context) error {
	s.rngMu.Lock()
	d := time.Duration(s.rng.Int64N(int64(s.longest)))
	s.rngMu.Unlock()
	return harness.Sleep(ctx, d)
}

func (s *sluggish) WaitReady(ctx context.Context, id int) error {
	if err := s.wait(ctx); err != nil {
		return err
	}
	return s.fake.WaitReady(ctx, id)
}

func (s *sluggish) Settled(ctx context.Context) error {
	if err := s.wait(ctx); err != nil {
		return err
	}
	return s.fake.Settled(ctx)
}

// runFor runs a schedule with torture's default periods.
func runFor(t *testing.T, c Cluster, faults string, seed uint64, duration time.Duration) history.Coverage {
	t.Helper()
	choices, err := Parse(faults)
	require.NoError(t, err)
	site := NewSite(c, Options{Topics: []string{fakeTopic}, Session: 2 * time.Second})
	s, err := NewSchedule(site, choices, ScheduleOptions{Seed: seed, Faults: 5 * time.Second, Quiet: 5 * time.Second})
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), duration)
	defer cancel()
	require.NoError(t, s.Run(ctx), "seed %d", seed)
	return s.Coverage()
}

func TestEveryKindRunsOnceBeforeAnyRepeats(t *testing.T) {
	for seed := range uint64(12) {
		synctest.Test(t, func(t *testing.T) {
			var order []string
			s := schedule(t, newFake(t, 3+2*int(seed%2), 3, 3), "all", ScheduleOptions{Seed: seed, Periods: 40,
				Started: func(f history.Fault) { order = append(order, f.Name) }})
			require.NoError(t, s.Run(t.Context()))
			require.Greater(t, len(order), len(s.Names()), "seed %d", seed)
			require.ElementsMatch(t, s.Names(), order[:len(s.Names())], "seed %d", seed)
			require.Zero(t, s.Coverage().CoveringSeconds, "seed %d", seed)
		})
	}
}

// These are the flags in the README.
func TestTwentySecondsKillPauseAndIsolate(t *testing.T) {
	for seed := range uint64(30) {
		synctest.Test(t, func(t *testing.T) {
			f := newFake(t, 3, 3, 3)
			want := history.Coverage{Requested: 3, Ran: map[string]int{"kill": 1, "pause": 1, "isolate": 1}, NotRun: []history.NotRun{}}
			require.Equal(t, want, runFor(t, f, "kill,pause,isolate", seed, 20*time.Second-time.Millisecond), "seed %d", seed)
			require.Positive(t, f.done["kill"], "seed %d", seed)
		})
	}
}

func TestAdvisedDurationCoversEveryKind(t *testing.T) {
	for seed := range uint64(24) {
		synctest.Test(t, func(t *testing.T) {
			duration := []time.Duration{20 * time.Second, time.Minute, 2 * time.Minute}[seed%3]
			cluster := func(run uint64) Cluster { // the second run takes other times than the first
				longest := time.Duration(1+seed%4*2) * time.Second
				return &sluggish{fake: newFake(t, 3+2*int(seed/12), 3, 3), longest: longest, rng: rand.New(rand.NewPCG(seed, run))}
			}
			short := runFor(t, cluster(1), "all", seed, duration)
			require.Equal(t, short.Requested, len(short.Ran)+len(short.NotRun), "seed %d", seed)
			advice := time.Duration(short.CoveringSeconds) * time.Second
			require.Greater(t, advice, duration, "seed %d", seed)

			long := runFor(t, cluster(2), "all", seed, advice)
			for _, f := range long.NotRun {
				require.Contains(t, f.Reason, ErrCannot.Error()+": needs", "seed %d: %s within %v", seed, f.Name, advice)
			}
			require.Zero(t, long.CoveringSeconds, "seed %d", seed)
			require.Positive(t, runFor(t, cluster(2), "all", seed, advice/3).CoveringSeconds, "seed %d: %v is far too long", seed, advice)
		})
	}
}

func TestFaultThatFailsDidNotRunAndHoldsNoOtherBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t, 3, 3, 3)
		f.failAt = func(_ int, what string) bool { return what == "cut" }
		c := runFor(t, f, "halves,kill", 1, 5*time.Minute)
		require.Equal(t, []string{"kill"}, slices.Collect(maps.Keys(c.Ran)))
		require.Greater(t, c.Ran["kill"], 1)
		require.Equal(t, []history.NotRun{{Name: "halves", Reason: "did not start: planned: cut"}}, c.NotRun)
		require.Zero(t, c.CoveringSeconds, "more time would not help")
	})
}

func TestFaultThatFindsNothingToDoDidNotRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := runFor(t, newFake(t, 3, 3, 1), "elect", 1, time.Minute)
		require.Empty(t, c.Ran)
		require.Equal(t, []history.NotRun{{Name: "elect", Reason: "did not start: no tested partition has another replica in sync"}}, c.NotRun)
	})
}

func TestFaultIsRetriedBeforeAnyRepeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t, 3, 3, 3)
		f.failAt = func(_ int, what string) bool { return what == "cut" && f.done["cut"] == 1 }
		require.Equal(t, map[string]int{"halves": 1, "kill": 1}, runFor(t, f, "halves,kill", 1, 19*time.Second).Ran)
	})
}

func TestFaultsAtTheEndOfTheRunDidNotRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := runFor(t, newFake(t, 3, 3, 3), "isolate,halves,bridge", 1, 11*time.Second)
		require.Len(t, c.Ran, 1)
		require.Len(t, c.NotRun, 2)
		require.ElementsMatch(t, []string{reasonCutShort, reasonNotReached}, []string{c.NotRun[0].Reason, c.NotRun[1].Reason})
		require.Equal(t, 60, c.CoveringSeconds)
	})
}

func TestNoDurationIsAdvisedAfterAFailedRepair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t, 3, 3, 3)
		f.failAt = func(_ int, what string) bool { return what == "mend" }
		s := schedule(t, f, "isolate,halves", ScheduleOptions{})
		require.ErrorIs(t, s.Run(t.Context()), errPlanned)
		c := s.Coverage()
		require.Len(t, c.NotRun, 1)
		require.Equal(t, reasonAborted, c.NotRun[0].Reason)
		require.Zero(t, c.CoveringSeconds)
	})
}
