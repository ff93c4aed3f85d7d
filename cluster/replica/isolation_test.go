package replica

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

// replicated returns a partition that node 1 leads, with one committed record, and the offset of that record.
func replicated(t *testing.T, rule metadata.CommitRule, minISR int32, replicas ...int32) (w *world, id record.PartitionID, offset int64) {
	w = newWorld(t, 1, 2, 3)
	id = w.createAs(rule, metadata.DurabilityMemory, minISR, replicas...)
	w.replayAll()
	first := w.nodes[1].produce(partition.AcksAll, newBatch(1))
	w.fetchFromFirst(replicas[1:]...)
	a := mustRespond(t, first)
	require.NoError(t, a.Err)
	return w, id, a.BaseOffset
}

// fetchFromFirst lets followers catch up with node 1.
func (w *world) fetchFromFirst(followers ...int32) {
	for range 3 {
		for _, id := range followers {
			w.nodes[id].round(1)
		}
	}
}

func (n *member) fetchAt(offset int64, wait time.Duration) partition.FetchPartitionResult {
	r := n.m.Fetch(context.Background(), &partition.FetchRequest{ReplicaID: -1, MaxWait: wait, MinBytes: 1, MaxBytes: 1 << 20,
		Partitions: []partition.FetchPartition{{ID: record.PartitionID{Topic: n.w.topic}, FetchOffset: offset, MaxBytes: 1 << 20,
			CurrentLeaderEpoch: -1, LastFetchedEpoch: -1}}}).Wait(context.Background())
	a := r.Answers[0]
	r.Release()
	return a
}

func TestIsolatedLeaderRedirectsClients(t *testing.T) {
	for _, rule := range []metadata.CommitRule{metadata.RuleISR, metadata.RuleQuorum} {
		t.Run(string(rule), func(t *testing.T) {
			w, id, offset := replicated(t, rule, 2, 1, 2, 3)
			leader := w.nodes[1]
			waiting := leader.produce(partition.AcksAll, newBatch(2))
			end := leader.part().log.EndOffset()
			w.now = w.now.Add(4 * time.Second)
			require.False(t, leader.m.Isolated(id), "silent followers alone are for the controller to handle")

			leader.m.SetSessionExpired(true)
			require.True(t, leader.m.Isolated(id))
			require.Equal(t, map[record.PartitionID]error{id: partition.ErrNotLeader}, leader.m.RejectingAcksAll())
			require.Equal(t, partition.ErrTimedOut, mustRespond(t, waiting).Err, "the batch is in the log")
			for _, acks := range []int16{partition.AcksNone, 1, partition.AcksAll} {
				require.Equal(t, partition.ProduceResult{Err: partition.ErrNotLeader, BaseOffset: -1, AppendTime: -1, LogStart: -1, Leader: -1,
					LeaderEpoch: -1}, mustRespond(t, leader.produce(acks, newBatch(3))))
			}
			require.Equal(t, end, leader.part().log.EndOffset())
			_, err := leader.m.GuardTxn(id, 7, 0, 0)
			require.Equal(t, partition.ErrNotLeader, err)

			require.NoError(t, leader.fetchAt(offset, 0).Err, "committed records stay readable")
			for _, at := range []int64{offset + 1, end + 10} { // the second may exist at a successor, and must not reset the consumer
				a := leader.fetchAt(at, 0)
				require.Equal(t, partition.ErrNotLeader, a.Err)
				require.Equal(t, metadata.NoNode, a.Leader)
			}

			w.fetchFromFirst(2, 3)
			require.False(t, leader.m.Isolated(id))
			require.Equal(t, end, leader.fetchAt(offset, 0).HighWatermark, "the batch that timed out is committed")
			require.NoError(t, mustRespond(t, leader.produce(1, newBatch(4))).Err)
		})
	}
}

func TestIsolationCompletesWaitingFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _, offset := replicated(t, metadata.RuleISR, 2, 1, 2, 3)
		w.now = w.now.Add(4 * time.Second)
		done := make(chan error, 1)
		go func() { done <- w.nodes[1].fetchAt(offset+1, 100*365*24*time.Hour).Err }()
		synctest.Wait()
		require.Empty(t, done)
		w.nodes[1].m.SetSessionExpired(true)
		synctest.Wait()
		require.Len(t, done, 1)
		require.Equal(t, partition.ErrNotLeader, <-done)
	})
}

func TestIsolationKeepsCoordinatorState(t *testing.T) {
	w, id, _ := replicated(t, metadata.RuleQuorum, 2, 1, 2, 3)
	m, epoch := w.nodes[1].m, w.head().LeaderEpoch
	var outcomes []error
	committed := func(err error) { outcomes = append(outcomes, err) }
	require.NoError(t, m.Append(t.Context(), id, epoch, newBatch(2), committed))
	w.now = w.now.Add(4 * time.Second)
	m.SetSessionExpired(true)
	require.Equal(t, partition.ErrNotEnoughReplicas, m.MayAppend(id, epoch))
	require.Equal(t, partition.ErrNotEnoughReplicas, m.Append(t.Context(), id, epoch, newBatch(3), committed))
	w.fetchFromFirst(2)
	m.calls.wait()
	require.Equal(t, []error{nil}, outcomes)
}

func TestLeaderWithoutControllerServesWhileFollowersFetch(t *testing.T) {
	w, id, _ := replicated(t, metadata.RuleQuorum, 2, 1, 2, 3)
	leader := w.nodes[1]
	for range 60 { // idle, so the incremental fetches omit the partition
		w.now = w.now.Add(500 * time.Millisecond)
		leader.m.SetSessionExpired(true)
		require.False(t, leader.m.Isolated(id))
		w.nodes[2].round(1)
	}
	pp := leader.produce(partition.AcksAll, newBatch(2))
	leader.m.SetSessionExpired(true)
	w.fetchFromFirst(2)
	require.NoError(t, mustRespond(t, pp).Err)

	// The followers learn of an election and leave.
	w.now = w.now.Add(minFollowerSilence + time.Millisecond)
	require.True(t, leader.m.Isolated(id))
	leader.m.SetSessionExpired(false)
	require.False(t, leader.m.Isolated(id))
}

func TestOnlyReplaceableLeaderIsIsolated(t *testing.T) {
	for name, c := range map[string]struct {
		replicas []int32
		fenced   int32
		isolated bool
	}{
		"single replica":        {replicas: []int32{1}},
		"follower in sync":      {replicas: []int32{1, 2}, isolated: true},
		"follower not eligible": {replicas: []int32{1, 2}, fenced: 2},
	} {
		t.Run(name, func(t *testing.T) {
			w, id, _ := replicated(t, metadata.RuleISR, 1, c.replicas...)
			if c.fenced != 0 {
				w.fence(c.fenced)
				w.replayAll()
			}
			w.now = w.now.Add(time.Minute)
			w.nodes[1].m.SetSessionExpired(true)
			require.Equal(t, c.isolated, w.nodes[1].m.Isolated(id))
			require.Equal(t, c.isolated, mustRespond(t, w.nodes[1].produce(1, newBatch(2))).Err != nil)
		})
	}
}

func TestRejectingAcksAllIsWhatAProducerGets(t *testing.T) {
	for _, rule := range []metadata.CommitRule{metadata.RuleISR, metadata.RuleQuorum} {
		t.Run(string(rule), func(t *testing.T) {
			w, id, _ := replicated(t, rule, 2, 1, 2, 3)
			leader := w.nodes[1]
			require.Empty(t, leader.m.RejectingAcksAll())

			w.now = w.now.Add(2 * leader.m.opt.LagMax)
			require.Equal(t, map[record.PartitionID]error{id: partition.ErrNotEnoughReplicas}, leader.m.RejectingAcksAll())
			require.Empty(t, w.nodes[2].m.RejectingAcksAll(), "a follower has no verdict")
			require.Equal(t, partition.ErrNotEnoughReplicas, mustRespond(t, leader.produce(partition.AcksAll, newBatch(2))).Err)
		})
	}
}
