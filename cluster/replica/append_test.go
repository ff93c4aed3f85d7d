package replica

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

// appendIn appends a batch in the leader epoch that its sender names.
func (n *member) appendIn(epoch int32, batch []byte) partition.ProduceResult {
	h, err := record.ParseHeader(batch)
	require.NoError(n.w.t, err)
	req := &partition.ProduceRequest{Partitions: []partition.ProducePartition{{ID: n.w.head().ID, Records: batch, Header: h}}}
	pp := newPendingProduce(req, n.w.now)
	b := &appendRequest{ProducePartition: &req.Partitions[0], epoch: epoch, acks: 1, ack: &pp.acks[0]}
	require.Nil(n.w.t, n.part().Append(b, n.w.now))
	return mustRespond(n.w.t, pp)
}

// TestRejectsAppendsOfAnotherLeaderEpoch: who loaded its state in one epoch must not write when this node leads again in a
// later one, for another node may have led and written in between.
func TestRejectsAppendsOfAnotherLeaderEpoch(t *testing.T) {
	w := newWorld(t, 1, 2)
	w.createAs(metadata.RuleISR, metadata.DurabilityMemory, 1, 1, 2)
	w.replayAll()
	a := w.nodes[1]
	loaded := w.head().LeaderEpoch
	require.NoError(t, a.appendIn(loaded, newBatch(1)).Err)
	for range 3 {
		w.nodes[2].round(1)
	}
	w.elect(2)
	w.elect(1)
	w.replayAll()
	now := w.head().LeaderEpoch
	require.Greater(t, now, loaded+1)
	end := a.part().log.EndOffset()
	require.ErrorIs(t, a.appendIn(loaded, newBatch(2)).Err, partition.ErrFencedLeaderEpoch)
	require.ErrorIs(t, a.appendIn(now+1, newBatch(2)).Err, partition.ErrUnknownLeaderEpoch)
	require.Equal(t, end, a.part().log.EndOffset(), "nothing was written")
	require.NoError(t, a.appendIn(now, newBatch(3)).Err)
}

// outcome is how an append of Manager.Append ended.
type outcome struct {
	base int64
	err  error
}

// internalAppend appends one record as a coordinator does.
func (n *member) internalAppend(name int, outcomes chan outcome) error {
	id, batch := n.w.head().ID, newBatch(name)
	base := n.part().log.EndOffset()
	may := n.m.MayAppend(id, n.w.head().LeaderEpoch)
	err := n.m.Append(context.Background(), id, n.w.head().LeaderEpoch, batch, func(err error) {
		n.m.State(id) // takes the partition's lock
		outcomes <- outcome{base, err}
	})
	require.Equal(n.w.t, err, may, "MayAppend knew it")
	if err == nil {
		h, err := record.ParseHeader(batch)
		require.NoError(n.w.t, err)
		require.Equal(n.w.t, base, h.BaseOffset)
	}
	return err
}

// TestCallsBackInOffsetOrder: once for each append, when the commit point has passed it or leadership has ended.
func TestCallsBackInOffsetOrder(t *testing.T) {
	w := newWorld(t, 1, 2)
	w.create(2, 1, 2)
	w.replayAll()
	a, b := w.nodes[1], w.nodes[2]
	outcomes := make(chan outcome, 100)
	b.round(1)
	for name := range 20 {
		require.NoError(t, a.internalAppend(name, outcomes))
	}
	a.m.calls.wait()
	require.Empty(t, outcomes, "the follower has nothing yet")
	b.round(1)
	b.round(1)
	a.m.calls.wait()
	committed := a.part().log.HighWatermark()
	require.Len(t, outcomes, int(committed))
	require.True(t, 0 < committed && committed < 20, "%d of 20 are committed", committed)
	w.fence(1)
	w.replayAll()
	a.m.calls.wait()
	require.Len(t, outcomes, 20)
	for base := range int64(20) {
		o := <-outcomes
		require.Equal(t, base, o.base)
		if base < committed {
			require.NoError(t, o.err)
		} else {
			require.ErrorIs(t, o.err, partition.ErrNotLeader)
		}
	}
	require.ErrorIs(t, a.internalAppend(20, outcomes), partition.ErrNotLeader)
	a.m.calls.wait()
	require.Empty(t, outcomes, "a refused append is not called back")
}

func TestBoundsOwnAppendsThatWaitForTheirCommit(t *testing.T) {
	w := newWorld(t, 1, 2)
	w.create(2, 1, 2)
	w.replayAll()
	outcomes := make(chan outcome, maxInternalAppends)
	for name := range maxInternalAppends {
		require.NoError(t, w.nodes[1].internalAppend(name, outcomes))
	}
	require.ErrorIs(t, w.nodes[1].internalAppend(0, outcomes), ErrTooManyAppends)
	require.EqualValues(t, maxInternalAppends, w.nodes[1].part().log.EndOffset())
	require.NoError(t, w.nodes[1].m.Close())
	require.Len(t, outcomes, maxInternalAppends, "closing ends all")
}

// TestRejectedMarkerIsNoLogFailure: a transaction coordinator that was replaced is no failure of the log.
func TestRejectedMarkerIsNoLogFailure(t *testing.T) {
	w := newWorld(t, 1)
	w.create(1, 1)
	w.replayAll()
	marker := func(coordinator int32) error {
		return w.nodes[1].produce(1, record.NewEndMarker(record.EndMarker{ProducerID: 7, CoordinatorEpoch: coordinator})).results[0].Err
	}
	require.NoError(t, marker(5))
	require.ErrorIs(t, marker(4), record.ErrCoordinatorEpoch)
	require.NoError(t, marker(5))
}

// A producer learns from the log start whether its earlier records were deleted.
func TestRespondsWithTheLogStartWhenTheLogRejectsAProducer(t *testing.T) {
	w := newWorld(t, 1)
	w.create(1, 1)
	w.replayAll()
	n := w.nodes[1]
	require.NoError(t, n.produce(1, newIdempotentBatch(1, 0, 1, 2, 3)).results[0].Err)
	_, _, err := n.part().raiseStart(2, metadata.NoImport)
	require.NoError(t, err)
	late := n.produce(1, newIdempotentBatch(1, 9, 4)).results[0]
	require.ErrorIs(t, late.Err, record.ErrOutOfOrder)
	require.EqualValues(t, 2, late.LogStart)
	old := n.produce(1, newIdempotentBatch(0, 0, 4)).results[0]
	require.ErrorIs(t, old.Err, record.ErrProducerEpoch)
	require.EqualValues(t, 2, old.LogStart)
}
