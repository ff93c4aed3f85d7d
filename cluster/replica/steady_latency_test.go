package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/cluster/replica/internal/steady"
	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
	"cordwood/transport/dialect"
)

// steadyWorld returns three replicas in sync, of which node 1 leads.
func steadyWorld(t *testing.T, rule metadata.CommitRule) *world {
	w := newWorld(t, 1, 2, 3)
	w.createAs(rule, metadata.DurabilityMemory, 2, 1, 2, 3)
	w.replayAll()
	w.replicateFrom(1, 2, 3)
	return w
}

func (w *world) replicateFrom(leader int32, followers ...int32) {
	for _, id := range followers {
		w.nodes[id].round(leader)
		w.nodes[id].round(leader)
	}
}

// elapse lets time pass, and then runs every node's collection.
func (w *world) elapse(d time.Duration) {
	w.now = w.now.Add(d)
	for _, n := range w.nodes {
		n.m.collectSteadyLatency()
	}
}

func (n *member) steadyLatency() dialect.SteadyLatency {
	return n.m.SteadyLatency(n.w.topic, time.Minute)
}

func TestFollowerThatLeavesTheISRIsBlamedUnderBothRules(t *testing.T) {
	for _, rule := range []metadata.CommitRule{metadata.RuleISR, metadata.RuleQuorum} {
		t.Run(string(rule), func(t *testing.T) {
			w := steadyWorld(t, rule)
			leader := w.nodes[1]
			leader.produce(partition.AcksAll, newBatch(1))
			w.elapse(250 * time.Millisecond)
			w.replicateFrom(1, 2)
			w.elapse(2750 * time.Millisecond)
			during := leader.steadyLatency()
			require.Equal(t, [3]float64{0, 0, 3}, during.Waiting)
			require.Equal(t, 3.0, during.Recent.Rules[steady.ISR].Max)
			require.Equal(t, [3]time.Duration{0, 250 * time.Millisecond, 3 * time.Second}, leader.m.Traffic().Longest)
			require.Contains(t, gathered(t, leader.m), `cordwood_produce_ack_stalled_seconds_total{rule="isr"} 3`)

			w.now = w.now.Add(time.Second)
			w.fence(3)
			w.replayAll()
			w.elapse(30 * time.Second)
			after := leader.steadyLatency()
			require.Zero(t, after.Waiting)
			isr, quorum := after.SinceStart.Rules[steady.ISR], after.SinceStart.Rules[steady.Quorum]
			require.Equal(t, []float64{4, 4, 0.25, 0}, []float64{isr.Max, isr.Stalled, quorum.Max, quorum.Stalled})
			require.Equal(t, map[int32]float64{3: 4}, isr.WaitedFor)
			require.Equal(t, map[int32]float64{3: 4}, isr.StalledBy)
			require.Empty(t, quorum.StalledBy)
			require.Equal(t, map[int32]float64{2: 0.25}, quorum.WaitedFor)
			metrics := gathered(t, leader.m)
			require.Contains(t, metrics, `cordwood_produce_ack_steady_seconds{rule="isr"} 4001`)
			require.Contains(t, metrics, `cordwood_produce_ack_waited_seconds_total{replica="3"}{rule="isr"} 4`)

			w.elapse(2 * time.Minute)
			later := leader.steadyLatency()
			require.Empty(t, later.Recent.Rules[steady.ISR].Buckets)
			require.Equal(t, after.SinceStart, later.SinceStart)
		})
	}
}

func TestRejectedWritesAreAStall(t *testing.T) {
	w := steadyWorld(t, metadata.RuleQuorum)
	leader := w.nodes[1]
	w.fence(2)
	w.fence(3)
	w.replayAll()
	require.ErrorIs(t, mustRespond(t, leader.produce(partition.AcksAll, newBatch(1))).Err, partition.ErrNotEnoughReplicas)
	w.elapse(2 * time.Second)
	require.Equal(t, [3]float64{0, 2, 2}, leader.steadyLatency().Waiting)

	w.unfence(2)
	w.replayAll()
	w.elapse(time.Second)
	w.elapse(time.Second)
	got := leader.steadyLatency()
	require.Equal(t, [3]float64{0, 0, 4}, got.Waiting, "node 2 is not in the ISR yet")
	require.Equal(t, 3.0, got.SinceStart.Rules[steady.Quorum].Stalled)
	require.Equal(t, map[int32]float64{2: 2, 3: 2}, got.SinceStart.Rules[steady.ISR].WaitedFor)
}

func TestLeaderChangeEndsWaitsAndIsCounted(t *testing.T) {
	w := steadyWorld(t, metadata.RuleISR)
	w.nodes[1].produce(partition.AcksAll, newBatch(1))
	w.replicateFrom(1, 2)
	w.elapse(2 * time.Second)
	w.elect(2)
	w.replayAll()
	w.elapse(5 * time.Second)
	old := w.nodes[1].steadyLatency()
	require.Zero(t, old.Waiting)
	require.Equal(t, 2.0, old.SinceStart.Rules[steady.ISR].Max)
	require.Equal(t, map[int32]float64{3: 2}, old.SinceStart.Rules[steady.ISR].WaitedFor)
	require.Zero(t, old.SinceStart.LeaderChanges)

	w.nodes[2].produce(partition.AcksAll, newBatch(2))
	w.nodes[2].produce(partition.AcksAll, newBatch(3))
	require.EqualValues(t, 1, w.nodes[2].steadyLatency().Recent.LeaderChanges)
}

func TestIdlePartitionHoldsNoMeasurementBuffers(t *testing.T) {
	w := steadyWorld(t, metadata.RuleISR)
	leader := w.nodes[1]
	s := &leader.m.steady
	w.elapse(time.Second)
	require.Nil(t, leader.part().acks)
	require.Empty(t, s.topics)

	leader.produce(partition.AcksAll, newBatch(1))
	w.replicateFrom(1, 2, 3)
	w.elapse(time.Second)
	require.Len(t, s.active, 1)
	w.elapse(time.Second)
	require.Nil(t, s.active)
	require.Nil(t, leader.part().acks.ring)
	w.elapse(steady.MaxWindow + steady.Step)
	require.Empty(t, s.histories)

	w.do(&metadata.DeleteTopics{Topics: []record.TopicID{w.topic}})
	w.replayAll()
	require.Empty(t, s.topics)
}

func TestRecentWindowIsUnknownBeyondTheLimitOfTopics(t *testing.T) {
	w := steadyWorld(t, metadata.RuleISR)
	leader := w.nodes[1]
	for i := range seriesMax {
		leader.m.steady.addToTopic(record.TopicID{2, byte(i), byte(i >> 8)}, 0, &steady.Stats{})
	}
	leader.produce(partition.AcksAll, newBatch(1))
	w.elapse(time.Second)
	got := leader.steadyLatency()
	require.Nil(t, got.Recent)
	require.Equal(t, 1.0, got.SinceStart.Rules[steady.ISR].Max)
}
