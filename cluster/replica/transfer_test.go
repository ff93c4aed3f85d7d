package replica

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

const transferPause = time.Second

// beginTransfer begins a transfer of the leader's epoch.
func (w *world) beginTransfer(leader, to int32) *transfer {
	return w.nodes[leader].part().Pause(w.transferTo(to))
}

func (w *world) transferTo(to int32) metadata.LeaderTransfer {
	p := w.head()
	return metadata.LeaderTransfer{Partition: p.ID, LeaderEpoch: p.LeaderEpoch, To: to, PauseMS: int32(transferPause.Milliseconds())}
}

// readyFor returns the report of a transfer that is ready in the current partition epoch.
func (w *world) readyFor(to int32) []metadata.LeaderTransfer {
	h := w.transferTo(to)
	h.PartitionEpoch = new(w.head().PartitionEpoch)
	return []metadata.LeaderTransfer{h}
}

// isOver reports whether a pause has ended.
func (h *transfer) isOver() bool {
	select {
	case <-h.done:
		return true
	default:
		return false
	}
}

// appends tries to append one batch and says whether it has to wait.
func (n *member) pauses(batch []byte) bool {
	h, err := record.ParseHeader(batch)
	require.NoError(n.w.t, err)
	req := &partition.ProduceRequest{Acks: 1, Partitions: []partition.ProducePartition{{ID: n.w.head().ID, Records: batch, Header: h}}}
	b := &appendRequest{ProducePartition: &req.Partitions[0], epoch: record.NoEpoch, acks: 1, ack: &newPendingProduce(req, n.w.now).acks[0]}
	return n.part().Append(b, n.w.now) != nil
}

func TestLeadershipTransferPausesAppends(t *testing.T) {
	w := newWorld(t, 1, 2, 3)
	w.createAs(metadata.RuleQuorum, metadata.DurabilityMemory, 1, 1, 2, 3)
	w.replayAll()
	a, b, c := w.nodes[1], w.nodes[2], w.nodes[3]
	for range 2 {
		b.round(1)
		c.round(1)
	}
	require.NoError(t, mustRespond(t, a.produce(1, newBatch(1))).Err)
	h := w.beginTransfer(1, 3)
	require.NotNil(t, h)
	require.True(t, a.pauses(newBatch(2)))
	b.round(1)
	b.round(1)
	require.Empty(t, a.m.DrainSession().Ready, "another one has everything")
	c.round(1)
	require.Empty(t, a.m.DrainSession().Ready, "it was sent everything, and has not acknowledged it")
	c.round(1)
	require.True(t, a.pauses(newBatch(2)), "until it is deposed")
	require.EqualValues(t, 1, a.part().log.EndOffset())

	require.Same(t, h, w.beginTransfer(1, 2), "another transferee takes over the pause")
	require.Equal(t, w.readyFor(2), a.m.DrainSession().Ready, "it has everything already")
	a.part().Tick()
	require.Empty(t, a.m.DrainSession().Ready, "reported once")
	require.NoError(t, w.do(&metadata.SetMinISR{Partition: w.head().ID, PartitionEpoch: w.head().PartitionEpoch, MinISR: 2}).Err)
	require.NoError(t, a.apply())
	require.Equal(t, w.readyFor(2), a.m.DrainSession().Ready, "and again in the next partition epoch")

	w.fence(1)
	require.False(t, h.isOver())
	a.replay(100)
	require.True(t, h.isOver(), "waiting producers learn that it no longer leads")
	require.ErrorIs(t, mustRespond(t, a.produce(1, newBatch(3))).Err, partition.ErrNotLeader)
	require.Nil(t, w.beginTransfer(1, 3), "it does not lead")
}

func TestLeadershipTransferEndsByItself(t *testing.T) {
	w := newWorld(t, 1, 2)
	w.createAs(metadata.RuleQuorum, metadata.DurabilityMemory, 1, 1, 2)
	w.replayAll()
	a := w.nodes[1]
	stale := w.transferTo(2)
	stale.LeaderEpoch--
	a.m.HandOver([]metadata.LeaderTransfer{stale, {}})
	require.False(t, a.pauses(newBatch(1)), "another epoch's leader is meant")
	h := w.beginTransfer(1, 2)
	w.now = w.now.Add(transferPause - 1)
	a.m.tick()
	require.False(t, h.isOver())
	w.now = w.now.Add(1)
	a.m.tick()
	require.True(t, h.isOver())
	require.NoError(t, mustRespond(t, a.produce(1, newBatch(2))).Err)
}

func TestPrepareShutdownGivesUpOnAHungFollower(t *testing.T) {
	w := newWorld(t, 1, 2)
	w.create(1, 1, 2)
	w.replayAll()
	a, b := w.nodes[1], w.nodes[2]
	require.NoError(t, mustRespond(t, a.produce(1, newBatch(1))).Err)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorContains(t, a.m.PrepareShutdown(ctx), "followers of 1 partitions")
	for range 3 {
		b.round(1)
	}
	require.NoError(t, a.m.PrepareShutdown(ctx))
	require.True(t, a.pauses(newBatch(2)))
}
