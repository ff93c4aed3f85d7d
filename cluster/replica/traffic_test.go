package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
)

func TestTrafficIsWhatMovedSinceTheLastLook(t *testing.T) {
	w := newWorld(t, 1, 2, 3)
	w.createAs(metadata.RuleQuorum, metadata.DurabilityMemory, 2, 1, 2, 3)
	w.replayAll()
	a, b, c := w.nodes[1], w.nodes[2], w.nodes[3]
	for _, n := range []*member{b, c} {
		n.round(1)
		n.round(1)
	}
	a.m.Traffic()
	b.m.Traffic()
	a.produce(partition.AcksAll, newBatch(1, 2, 3))
	w.now = w.now.Add(3 * time.Millisecond)
	b.round(1)
	b.round(1)

	first := a.m.Traffic()
	require.EqualValues(t, 3, first.Appended[w.topic])
	require.Positive(t, first.In)
	require.EqualValues(t, 1, count(&first.Acks.Quorum))
	require.Zero(t, count(&first.Acks.ISR), "node 3 has it not")
	require.Empty(t, b.m.Traffic().Appended, "a follower's copies are no writes")

	w.now = w.now.Add(time.Second)
	c.round(1)
	c.round(1)
	second := a.m.Traffic()
	require.Empty(t, second.Appended)
	require.Zero(t, second.In)
	require.EqualValues(t, 1, count(&second.Acks.ISR), "it is told when it comes")
	require.Zero(t, count(&second.Acks.Quorum))
	require.Zero(t, count(&second.Acks.Leader))
	for id, n := range w.nodes {
		require.Empty(t, n.m.toSample.parts, "node %d would visit an idle partition", id)
	}

	a.produce(partition.AcksAll, newBatch(4))
	a.produce(partition.AcksAll, newBatch(5))
	require.Len(t, a.m.toSample.parts, 1)
	w.fence(1)
	w.replayAll()
	third := a.m.Traffic()
	require.EqualValues(t, 2, third.Appended[w.topic], "appended while it led")
	require.EqualValues(t, 2, count(&third.Acks.Leader))
	require.Empty(t, a.m.toSample.parts, "a former leader waits for no acknowledgement")
}
