package steady

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const ms = time.Millisecond

var start = time.Now() // with a monotonic reading, as in a node

// replicas is a view in which every rule waits for node 3.
type replicas struct{ rejecting []Rule }

func (replicas) Awaited(Rule, int64) []int32 { return []int32{3} }
func (r replicas) Accepts(rule Rule) bool    { return !slices.Contains(r.rejecting, rule) }
func (replicas) Absent() []int32             { return []int32{2, 3} }

// follower returns when a batch that was appended at a time is replicated.
type follower func(appended time.Duration) time.Duration

func delayed(by time.Duration) follower {
	return func(appended time.Duration) time.Duration { return appended + by }
}

// inRounds fetches once per period, and needs a period to process the response.
func inRounds(period time.Duration) follower {
	return func(appended time.Duration) time.Duration { return appended.Truncate(period) + 2*period }
}

func paused(from, to time.Duration) follower {
	return func(appended time.Duration) time.Duration {
		if appended >= from && appended < to {
			return to + ms
		}
		return appended + ms
	}
}

// scenario is a producer and a partition whose node 2 replicates within 1 ms.
type scenario struct {
	node3    follower
	period   time.Duration // between records
	inFlight int
	length   time.Duration
	silent   func(now time.Duration) bool // no record is due; may be nil
}

func (s scenario) producer() int64 {
	if s.inFlight == maxInFlight {
		return 7
	}
	return -1
}

type sentBatch struct {
	last int64
	due  []time.Duration
	done [Rules]time.Duration
}

// run simulates the scenario with one rule in force. It returns the estimates, and the sorted latencies that the producer saw.
func (s scenario) run(inForce Rule) (estimate *Stats, latencies []float64) {
	estimate = &Stats{}
	tracker := NewTracker(1, start)
	var queued []time.Duration
	var batches []sentBatch
	var next [Rules]int // the first batch that each rule has not acknowledged
	active := false
	for now := time.Duration(0); now < s.length+20*time.Second; now += ms {
		var end [Rules]int64
		for rule := Quorum; rule <= ISR; rule++ {
			for next[rule] < len(batches) && batches[next[rule]].done[rule] <= now {
				end[rule] = batches[next[rule]].last + 1
				next[rule]++
			}
		}
		tracker.Advance(end[Quorum], 0, 2, start.Add(now))
		tracker.Advance(0, end[ISR], 3, start.Add(now))
		if now < s.length && now%s.period == 0 && (s.silent == nil || !s.silent(now)) {
			queued = append(queued, now)
		}
		if len(queued) > 0 && len(batches)-next[inForce] < s.inFlight {
			b := sentBatch{last: int64(len(batches)), due: queued, done: [Rules]time.Duration{now, now + ms, s.node3(now)}}
			batches, queued, active = append(batches, b), nil, true
			tracker.Activate()
			tracker.Writing(start.Add(now))
			tracker.Appended(b.last, int32(len(b.due)), s.producer(), start.Add(now))
		}
		if active && now%(250*ms) == 0 {
			active = tracker.Collect(start.Add(now), replicas{}, estimate)
		}
	}
	for _, b := range batches {
		for _, due := range b.due {
			latencies = append(latencies, (b.done[inForce] - due).Seconds())
		}
	}
	slices.Sort(latencies)
	return estimate, latencies
}

func measured(w *Waits) (sum float64) {
	for b := range w.Buckets() {
		sum += b.Weight
	}
	return sum
}

// quantile returns the middle of the quantile's bucket.
func quantile(w *Waits, q float64) float64 {
	rank := q * measured(w)
	for b := range w.Buckets() {
		rank -= b.Weight
		if rank <= 0 {
			return (b.Low + b.High) / 2
		}
	}
	return w.Max
}

func waitedFor(w *Waits) map[int32]float64 {
	out := map[int32]float64{}
	for _, share := range w.WaitedFor {
		out[share.Replica] = share.Seconds
	}
	return out
}

// Each rule's estimate, whichever is in force, is compared with the producer of a twin partition under that rule.
func TestEstimatesMatchTheProducerUnderEachRule(t *testing.T) {
	followers := map[string]follower{
		"healthy": delayed(ms), "distant": delayed(40 * ms), "slow": inRounds(100 * ms), "paused": paused(3*time.Second, 7*time.Second),
		"hiccup": paused(3*time.Second, 3300*ms),
	}
	for name, node3 := range followers {
		for _, period := range []time.Duration{ms, 10 * ms, 100 * ms} {
			for _, inFlight := range []int{1, 5, 1 << 20} {
				t.Run(fmt.Sprintf("%s/every %s/%d in flight", name, period, inFlight), func(t *testing.T) {
					s := scenario{node3: node3, period: period, inFlight: inFlight, length: 10 * time.Second}
					var estimates [Rules]*Stats
					var truth [Rules][]float64
					estimates[Quorum], truth[Quorum] = s.run(Quorum)
					estimates[ISR], truth[ISR] = s.run(ISR)
					for inForce := Quorum; inForce <= ISR; inForce++ {
						for rule := Quorum; rule <= ISR; rule++ {
							factor := 1.5
							if rule != inForce && inFlight == 1 {
								factor = 2.2 // the leader cannot know this limit; 2, and half a bucket
							}
							want := truth[rule][len(truth[rule])*99/100]
							got := quantile(&estimates[inForce].Rules[rule], 0.99)
							require.Less(t, max(got/want, want/got), factor, "p99 of %s with %s in force: %g, not %g", rule, inForce, got, want)
						}
					}
				})
			}
		}
	}
}

func TestStallCountsForItsLength(t *testing.T) {
	s := scenario{node3: paused(3*time.Second, 7*time.Second), period: 10 * ms, inFlight: 1, length: 10 * time.Second}
	for inForce := Quorum; inForce <= ISR; inForce++ {
		estimate, _ := s.run(inForce)
		isr := &estimate.Rules[ISR]
		require.InDelta(t, 10, measured(isr), 0.02)
		require.InDelta(t, 4, isr.Max, 0.02)
		require.InDelta(t, 4, isr.Stalled, 0.02)
		require.InDelta(t, 0.8, isr.Integral/measured(isr), 0.02, "40% of the records wait for 2 s on average")
		require.InDelta(t, 4.6, waitedFor(isr)[3], 0.02, "the stall, and 1 ms for each other batch")
		require.Zero(t, estimate.Rules[Quorum].Stalled)
	}
	estimate, _ := s.run(ISR)
	require.InDelta(t, 6, measured(&estimate.Rules[Quorum]), 0.05, "the blocked producer leaves no evidence")
}

func TestIdleTimeDoesNotCount(t *testing.T) {
	s := scenario{node3: delayed(2 * ms), period: 10 * ms, inFlight: 5, length: time.Minute,
		silent: func(now time.Duration) bool { return now >= 2*time.Second && now < 58*time.Second }}
	estimate, _ := s.run(ISR)
	for rule := range Rules {
		require.InDelta(t, 4, measured(&estimate.Rules[rule]), 0.02, rule)
		require.Zero(t, estimate.Rules[rule].Stalled)
	}
	require.InDelta(t, 0.002, estimate.Rules[ISR].Max, 1e-9)
}

func TestSparseProducerIsNeitherStalledNorSlow(t *testing.T) {
	s := scenario{node3: delayed(40 * ms), period: 5 * time.Second, inFlight: 5, length: 100 * time.Second}
	estimate, _ := s.run(ISR)
	isr := &estimate.Rules[ISR]
	require.Len(t, slices.Collect(isr.Buckets()), 1)
	require.InDelta(t, 0.04, isr.Max, 1e-9)
	require.InDelta(t, 18+20*0.04, measured(isr), 0.01, "1 s for each batch once the pace is known, and the waits")
	require.Zero(t, isr.Stalled)
}

// appendOne returns a tracker with one batch pending since start, at offset 0.
func appendOne() *Tracker {
	tracker := NewTracker(1, start)
	tracker.Activate()
	tracker.Writing(start)
	tracker.Appended(0, 1, -1, start)
	return &tracker
}

func TestStallThatGoesOnIsReportedOnce(t *testing.T) {
	tracker := appendOne()
	tracker.Advance(1, 0, 2, start.Add(ms))
	var collected Stats
	require.True(t, tracker.Collect(start.Add(2*time.Second), replicas{}, &collected))
	require.InDelta(t, 2, collected.Rules[ISR].Stalled, 1e-9)
	for range 2 {
		var seen Stats
		seen.Add(&collected)
		tracker.Peek(start.Add(3*time.Second), replicas{}, &seen)
		require.InDelta(t, 3, seen.Rules[ISR].Stalled, 1e-9)
		require.InDelta(t, 3, seen.Rules[ISR].Max, 1e-9)
		require.InDelta(t, 3, measured(&seen.Rules[ISR]), 0.002)
		require.Equal(t, map[int32]float64{3: 3}, waitedFor(&seen.Rules[ISR]))
	}
	require.Equal(t, 3*time.Second, tracker.Waiting(ISR, start.Add(3*time.Second)))

	tracker.Advance(1, 1, 3, start.Add(4*time.Second))
	require.False(t, tracker.Collect(start.Add(6*time.Second), replicas{}, &collected))
	require.InDelta(t, 4, collected.Rules[ISR].Stalled, 1e-9)
	require.InDelta(t, 4, measured(&collected.Rules[ISR]), 0.002, "although no batch follows")
	require.Nil(t, tracker.stats)
	require.Nil(t, tracker.rules[ISR].pending)
}

func TestHungAppendStallsEveryRuleAndBlamesTheLeader(t *testing.T) {
	tracker := NewTracker(1, start)
	tracker.Activate()
	tracker.Writing(start)
	var seen Stats
	require.True(t, tracker.Collect(start.Add(2*time.Second), replicas{}, &seen))
	tracker.Peek(start.Add(3*time.Second), replicas{}, &seen)
	for rule := range Rules {
		require.InDelta(t, 3, seen.Rules[rule].Stalled, 1e-9)
		require.Equal(t, map[int32]float64{1: 3}, waitedFor(&seen.Rules[rule]))
	}
}

func TestRejectionLastsUntilTheRetryIsAcknowledged(t *testing.T) {
	tracker := NewTracker(1, start)
	tracker.Activate()
	for i := range time.Duration(20) {
		tracker.Rejected(start.Add(i*100*ms), replicas{rejecting: []Rule{ISR}})
	}
	retried := start.Add(2 * time.Second)
	tracker.Writing(retried)
	tracker.Appended(0, 200, -1, retried)
	tracker.Advance(1, 1, 2, retried.Add(ms))
	var seen Stats
	tracker.Peek(retried.Add(ms), replicas{}, &seen)
	require.InDelta(t, 2.001, seen.Rules[ISR].Stalled, 1e-9)
	require.InDelta(t, 2.001, seen.Rules[ISR].Max, 1e-9)
	require.InDelta(t, 0.001, seen.Rules[Quorum].Max, 1e-9)
}

func TestLongStallKeepsFewBatches(t *testing.T) {
	tracker := appendOne()
	for i := range int64(200_000) {
		now := start.Add(time.Duration(i) * 50 * time.Microsecond)
		tracker.Writing(now)
		tracker.Appended(i+1, 1, -1, now)
		tracker.Advance(i+2, 0, 2, now)
	}
	require.LessOrEqual(t, len(tracker.rules[ISR].pending), maxPending)
	var seen Stats
	tracker.Peek(start.Add(10*time.Second), replicas{}, &seen)
	require.InDelta(t, 10, measured(&seen.Rules[Quorum]), 0.01)
	require.InDelta(t, 10, measured(&seen.Rules[ISR]), 0.01)
	require.InDelta(t, 5, seen.Rules[ISR].Integral/10, 0.01)
}

func TestHistorySumsTheStepsOfAWindow(t *testing.T) {
	var h History
	for _, at := range []time.Duration{5 * time.Second, 15 * time.Second, 16 * time.Second, 70 * time.Second} {
		h.Add(at, &Stats{LeaderChanges: 1})
	}
	within := func(window time.Duration) int64 {
		var sum Stats
		h.Sum(75*time.Second, window, &sum)
		return sum.LeaderChanges
	}
	require.Equal(t, []int64{1, 3, 4}, []int64{within(Step), within(time.Minute), within(MaxWindow)})
	require.True(t, h.Expire(MaxWindow+20*time.Second))
	require.Len(t, h.steps, 1)
	require.False(t, h.Expire(MaxWindow+80*time.Second))
}

// batchCycle returns a function that tracks one batch from its arrival to the acknowledgements of two followers.
func batchCycle() func() {
	tracker, now, last := appendOne(), start, int64(0)
	return func() {
		now, last = now.Add(ms), last+1
		tracker.Activate()
		tracker.Writing(now)
		tracker.Appended(last, 10, 7, now.Add(20*time.Microsecond))
		tracker.Advance(last, last, 1, now.Add(20*time.Microsecond))
		tracker.Advance(last+1, last, 2, now.Add(200*time.Microsecond))
		tracker.Advance(last+1, last+1, 3, now.Add(300*time.Microsecond))
	}
}

func TestBatchAllocatesNothing(t *testing.T) {
	require.Zero(t, testing.AllocsPerRun(1000, batchCycle()))
}

func BenchmarkBatch(b *testing.B) {
	cycle := batchCycle()
	for b.Loop() {
		cycle()
	}
}
