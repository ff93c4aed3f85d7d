package meter

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/transport/dialect"
)

// cluster is meters that ask each other without a network.
type cluster struct {
	meters  map[int32]*Meter
	down    atomic.Int32 // node that does not answer
	hangs   atomic.Int32 // node that takes requests and says nothing
	old     atomic.Int32 // node of a version that measures nothing
	looks   atomic.Int64
	fetches atomic.Int64
}

// begin starts meters of nodes 1 to n. In each second a node writes ten times its id of records.
func begin(t *testing.T, n int32) *cluster {
	t.Helper()
	c := &cluster{meters: map[int32]*Meter{}}
	var ids []int32
	for id := int32(1); id <= n; id++ {
		ids = append(ids, id)
	}
	for _, id := range ids {
		c.meters[id] = New(Options{Node: id, Console: "http://n", Peers: func() (others []int32) {
			for _, other := range ids {
				if other != id {
					others = append(others, other)
				}
			}
			return others
		}, Look: func() dialect.Sample {
			c.looks.Add(1)
			records := int64(id) * 10
			return dialect.Sample{Written: records, Disk: 2000 * id, CPU: 500, Topics: map[string]int64{"orders": records},
				Acks: [3][]int32{{0, 100}, {0, 0, 0, 0, 0, 100}, {0, 0, 0, 0, 0, 0, 0, 0, 100}}}
		}, Ask: func(ctx context.Context, node int32, cursor dialect.SamplesWanted) (dialect.Samples, error) {
			c.fetches.Add(1)
			if c.down.Load() == node || c.down.Load() == id {
				return dialect.Samples{}, errors.New("no answer")
			}
			if c.hangs.Load() == node {
				<-ctx.Done()
				return dialect.Samples{}, ctx.Err()
			}
			if c.old.Load() == node {
				return dialect.Samples{}, nil
			}
			return c.meters[node].Answer(cursor), nil
		}})
	}
	for _, m := range c.meters {
		go m.Run(t.Context())
	}
	return c
}

func TestRespondsBeforeAnythingWasMeasured(t *testing.T) {
	m := New(Options{Node: 1, Peers: func() []int32 { return nil }})
	require.Zero(t, m.Now().Cluster.Samples)
	m.mu.Lock()
	m.recordContact(2, true, time.Now(), time.Now())
	m.ingest(2, time.Now(), &dialect.Samples{Process: 1}) // a node that has just begun
	m.mu.Unlock()
	require.Zero(t, m.Now().Cluster.Samples)
	points, nodes := m.Past(Minutes)
	require.Len(t, points, seconds-10)
	require.Len(t, nodes[2], seconds-10)
}

func TestKnowsWhatEachNodeHasMeasured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := begin(t, 3)
		time.Sleep(61 * time.Second) // of the bubble
		synctest.Wait()
		for id, m := range c.meters {
			now := m.Now()
			require.EqualValues(t, 60, now.Cluster.Written, "node %d", id)
			require.EqualValues(t, 60, now.Rates["orders"])
			require.EqualValues(t, []float64{10, 20, 30}, []float64{now.Nodes[1].Written, now.Nodes[2].Written, now.Nodes[3].Written})
			require.InDelta(t, 6, now.Nodes[3].Disk, 0.01)
			require.InDelta(t, 0.1, now.Cluster.Leader, 0.01)
			require.InDelta(t, 2, now.Cluster.Quorum, 0.05)
			require.InDelta(t, 20, now.Cluster.ISR, 0.5)
		}
		points, _ := c.meters[1].Past(Minutes)
		known := 0
		for _, p := range points {
			if p.Samples > 0 {
				known++
				require.EqualValues(t, 3, p.Samples, "second %d", p.At)
			}
		}
		require.InDelta(t, 50, known, 11)
		require.Len(t, c.meters[1].Trails([]string{"orders", "none"}), 1)
	})
}

func TestPollsSlowlyWithoutWatchers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := begin(t, 3)
		time.Sleep(100*time.Second + time.Millisecond)
		synctest.Wait()
		require.EqualValues(t, 3*2*10, c.fetches.Load())
		c.fetches.Store(0)
		stop := c.meters[1].Watch()
		time.Sleep(100 * time.Second)
		synctest.Wait()
		require.Greater(t, c.fetches.Load(), int64(3*2*95), "the others look after each other, too")
		stop()
		stop()
		time.Sleep(10 * time.Second)
		c.fetches.Store(0)
		time.Sleep(100 * time.Second)
		synctest.Wait()
		require.LessOrEqual(t, c.fetches.Load(), int64(3*2*11))
	})
}

func TestReportsSinceWhenANodeIsSilentAndKeepsItsPast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := begin(t, 3)
		defer c.meters[1].Watch()()
		time.Sleep(30*time.Second + time.Millisecond)
		c.down.Store(3)
		time.Sleep(20 * time.Second)
		synctest.Wait()
		now := c.meters[1].Now()
		require.InDelta(t, 20, now.Lost[3].Seconds(), 1.5)
		require.NotContains(t, now.Lost, int32(2))
		require.EqualValues(t, 30, now.Cluster.Written, "without the silent one")
		require.Positive(t, now.Hears[2][1].Lost, "node 2 tells that it does not hear node 3")
		require.Zero(t, now.Hears[2][0].Lost)
		_, nodes := c.meters[1].Past(Minutes)
		known := 0
		for _, p := range nodes[3] {
			known += p.Samples
		}
		require.InDelta(t, 29, known, 2, "the last seconds before it went are what one wants to see")
		c.down.Store(0)
		time.Sleep(3 * time.Second)
		synctest.Wait()
		require.Empty(t, c.meters[1].Now().Lost)
	})
}

func TestOneNodeHoldsUpNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := begin(t, 3)
		c.old.Store(3)
		defer c.meters[1].Watch()()
		time.Sleep(60*time.Second + time.Millisecond)
		synctest.Wait()
		require.EqualValues(t, 30, c.meters[1].Now().Cluster.Written, "without the one that tells nothing")
		c.old.Store(0)
		c.hangs.Store(3)
		time.Sleep(10 * time.Second)
		synctest.Wait()
		now := c.meters[1].Now()
		require.InDelta(t, time.Now().Unix(), now.At, 3)
		require.EqualValues(t, 20, now.Nodes[2].Written)
		require.InDelta(t, 10, now.Lost[3].Seconds(), 1)
	})
}

// TestDayAddsUpSeconds looks at a day of one node, of which each tenth second is cheap to make.
func TestDayAddsUpSeconds(t *testing.T) {
	l := newRing(dayStep, daySteps, true)
	for at := int64(0); at < 2*86400; at++ {
		l.add(1_700_000_000+at, &dialect.Sample{Written: 7, Disk: -1})
	}
	points := l.points(1_700_000_000+2*86400, 1439, 6)
	require.Len(t, points, 1439)
	for _, p := range points {
		require.Equal(t, 60, p.Samples)
		require.EqualValues(t, 7, p.Written)
		require.EqualValues(t, -1, p.Disk)
		require.EqualValues(t, -1, p.ISR)
	}
}

func TestEvictsIdleTopicsAtLimit(t *testing.T) {
	l := topics{}
	for i := range topicsMax {
		l.add(1000, map[string]int64{string(rune('a' + i)): 1})
	}
	l.add(1001, map[string]int64{"new": 1})
	require.NotContains(t, l, "new")
	l.add(1000+2*topicStep*topicSteps, map[string]int64{"new": 1})
	require.Len(t, l, 1)
}

func TestReportsTopicTraffic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := begin(t, 3)
		time.Sleep(5*time.Minute + time.Millisecond)
		synctest.Wait()
		m := c.meters[1]
		for _, r := range []Range{Minutes, Day} {
			first, step, rates := m.Traffic("orders", r)
			require.EqualValues(t, 60, rates[len(rates)-1], "%s", r)
			require.EqualValues(t, 60, rates[len(rates)-2], "%s", r)
			require.EqualValues(t, -1, rates[0], "nobody measured then")
			require.InDelta(t, time.Now().Unix(), first+step*int64(len(rates)), float64(step+fetchEvery))
		}
		_, _, rates := m.Traffic("none", Minutes)
		require.Zero(t, rates[len(rates)-1])
		_, _, rates = m.Traffic("none", Day)
		require.EqualValues(t, -1, rates[len(rates)-1])
	})
}

func TestRemembersTheDayOfTopicsThatGetMost(t *testing.T) {
	const began = 1_700_000_000 / minute * minute
	l := topics{}
	for at := int64(began); at < began+3600; at++ {
		counts := map[string]int64{"busy": 60}
		if at%minute == 0 {
			for i := range 2 * daysMax {
				counts[fmt.Sprint("quiet-", i)] = int64(1 + i)
			}
		}
		if l.add(at, counts); at%rankEvery == 0 {
			l.rank(at)
		}
	}
	days := 0
	for _, x := range l {
		if x.day != nil {
			days++
		}
	}
	require.Equal(t, daysMax, days)
	require.Nil(t, l["quiet-0"].day)
	rates := l["busy"].minutes(began + 3600)
	require.Len(t, rates, minutes-1)
	require.EqualValues(t, -1, rates[0])
	for _, rate := range rates[len(rates)-59:] {
		require.EqualValues(t, 60, rate)
	}

	for at := int64(began + 3600); at < began+7200; at += rankEvery { // nobody writes: the days stay
		l.rank(at)
	}
	require.NotNil(t, l["busy"].day)
}

func TestLongestWaitIsUnknownBesideAnOlderLeader(t *testing.T) {
	r := newRing(secondStep, seconds, true)
	batches := [3][]int32{{1}, {1}, {1}}
	r.add(100, &dialect.Sample{Acks: batches, Longest: []int64{0, 2000, 3000}})
	r.add(100, &dialect.Sample{Longest: []int64{0, 1000, 4_000_000}})
	r.add(100, &dialect.Sample{})
	r.add(101, &dialect.Sample{Acks: batches, Longest: []int64{0, 2000, 3000}})
	r.add(101, &dialect.Sample{Acks: batches})
	var got [][]float64
	for _, p := range r.points(102, 2, 1) {
		got = append(got, []float64{p.LongestLeader, p.LongestQuorum, p.LongestISR})
	}
	require.Equal(t, [][]float64{{-1, 2, 4000}, {-1, -1, -1}}, got)
}
