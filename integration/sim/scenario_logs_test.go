package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore"
	"cordwood/logstore/record"
)

// TestS10_IgnoresLateFetchResponse: it would truncate newer records.
func TestS10_IgnoresLateFetchResponse(t *testing.T) {
	forEachRuleAndDurability(t, Setup{}, func(t *testing.T, w *World) {
		produceCommitted(t, w, 2)
		w.produceAcksAll(A, 2) // A's alone
		w.disconnect(A, controller)
		failover(t, w, B, B, C)
		w.produceAcksAll(B, 3)
		w.reconnect(A)
		w.unfenceNodes(A)
		w.applyMetadata()
		late := w.nextFetch(A)
		require.True(t, w.serveFetch(late)) // the logs diverge
		w.breakConnection(late)             // its connection ends; another one delivers the same response
		w.replicateTo(A, C)
		end, recordIDs := w.logEnd(A), w.recordIDs(A)
		require.Equal(t, w.recordIDs(B), recordIDs)
		require.Equal(t, end, w.highWatermark(A))
		w.deliverResponse(late)
		require.Equal(t, end, w.logEnd(A))
		require.Equal(t, recordIDs, w.recordIDs(A))
	})
}

// TestS11_ReconcilesLogsThatDivergedTwice: the leader does not know the follower's newest epoch, and the one before ends at
// another offset.
func TestS11_ReconcilesLogsThatDivergedTwice(t *testing.T) {
	forEachRule(t, Setup{}, func(t *testing.T, w *World) {
		produceCommitted(t, w, 2)
		w.produceAcksAll(A, 2) // epoch 0, A's alone
		moveLeaderTo(t, w, B, B, C)
		w.produceAcksAll(B, 2) // epoch 1, B's alone
		moveLeaderTo(t, w, A, A, C)
		w.produceAcksAll(A, 2) // epoch 2, A's alone
		moveLeaderTo(t, w, B, B, C)
		w.produceAcksAll(B, 1) // epoch 3
		a := w.log(A)
		ends := []int64{w.logEnd(A)}
		for a.LastEpoch() != 3 {
			w.fetchOnce(A)
			ends = append(ends, w.logEnd(A))
			require.Less(t, len(ends), 6)
		}
		require.Equal(t, int64(4), ends[1], "what is newer than all that B knows of then")
		require.Equal(t, int64(2), ends[2], "where epoch 0 ends at B")
		w.replicateTo(A, C)
		require.Equal(t, w.recordIDs(B), w.recordIDs(A))
	})
}

// TestS32_RecreatedTopicIsNewTopic: C returns with the old one's records.
func TestS32_RecreatedTopicIsNewTopic(t *testing.T) {
	forEachRuleAndDurability(t, Setup{}, func(t *testing.T, w *World) {
		old := produceCommitted(t, w, 3)
		p, gone := w.partitionState(), w.id
		w.kill(C)
		w.fenceNodes(C)
		w.apply(&metadata.DeleteTopics{Topics: []record.TopicID{gone.Topic}})
		w.id.Topic[1]++
		w.shadow = shadow{acked: map[int64]int{}, leaders: map[int32]int32{}, written: map[epochOffset]int{}}
		require.NoError(t, w.commitMetadata(&metadata.CreateTopics{Topics: []metadata.NewTopic{{
			ID: w.id.Topic, Name: "t", Assignment: [][]int32{{A, B, C}}, MinISR: 2,
			Rule: p.Rule, Durability: p.Durability, Recovery: p.Recovery}}}))
		w.applyMetadata()
		x := w.produceOne(A, acksAll)
		w.replicateTo(B)
		w.startNodes(C)
		require.Nil(t, w.node(C).replicas.Replica(gone))
		require.EqualValues(t, 0, w.logEnd(C), "the old records are not the new topic's")
		w.runWithoutFaults()
		require.Equal(t, recordIDsOf(x), w.recordIDs(C))
		require.NotSubset(t, w.recordIDs(C), recordIDsOf(old...))
		f := &partition.FetchRequest{ReplicaID: C, BrokerEpoch: w.node(C).brokerEpoch, Sequence: -1, SessionEpoch: -1, MaxBytes: 1 << 20,
			Partitions: []partition.FetchPartition{{ID: gone, FetchOffset: 3, MaxBytes: 1 << 20}}}
		res := w.node(A).replicas.Fetch(t.Context(), f).Wait(t.Context())
		require.Len(t, res.Answers, 1)
		require.ErrorIs(t, res.Answers[0].Err, partition.ErrUnknownPartition)
	})
}

func TestS38_ClockJumpDeletesAndElectsNothing(t *testing.T) {
	forEachRuleAndDurability(t, Setup{}, func(t *testing.T, w *World) {
		x := produceCommitted(t, w, 12) // several segments
		p := w.partitionState()
		w.node(A).dir.Tick(w.now)
		age := time.Duration(logstore.DefaultLogConfig().RetentionMS) * time.Millisecond
		for _, jump := range []time.Duration{time.Hour, -time.Hour, age + time.Hour, -age - time.Hour, 20 * age} {
			w.node(A).dir.Tick(w.now.Add(jump))
			y := w.produceOne(A, acksAll)
			w.replicateTo(B, C)
			require.True(t, y.acked())
			x = append(x, y)
		}
		require.Equal(t, p.LeaderEpoch, w.partitionState().LeaderEpoch)
		require.EqualValues(t, 0, w.log(A).StartOffset())
		require.Equal(t, recordIDsOf(x...), consumeAll(t, w, A))
	})
}

// TestS39_PartialPartitionHasOneLeader: B sees both others and C controls.
func TestS39_PartialPartitionHasOneLeader(t *testing.T) {
	forEachRule(t, Setup{}, func(t *testing.T, w *World) {
		first := produceCommitted(t, w, 2)
		w.disconnect(A, C)
		w.disconnect(A, controller)
		z := w.produceOne(A, acksAll)
		w.fetchOnce(B) // it still follows A
		w.fenceNodes(A)
		w.runController()
		leader := w.partitionState().Leader
		require.Equal(t, B, leader)
		y := w.produceOne(B, acksAll)
		w.replicateTo(C)
		require.True(t, y.acked())
		require.False(t, z.done)
		require.EqualValues(t, 2, w.highWatermark(A))
		w.reconnect(A)
		w.runWithoutFaults()
		require.Subset(t, consumeAll(t, w, w.partitionState().Leader), recordIDsOf(append(first, y)...))
	})
}

func TestS41_FollowerBelowLogStartBeginsThere(t *testing.T) {
	for name, start := range map[string]int64{"within": 4, "up to the end": 6} {
		t.Run(name, func(t *testing.T) {
			forEachRuleAndDurability(t, Setup{}, func(t *testing.T, w *World) {
				produceCommitted(t, w, 2)
				w.fenceNodes(C)
				w.disconnect(A, C)
				w.applyMetadata()
				w.produceAcksAll(A, 4)
				w.replicateTo(B)
				require.EqualValues(t, 6, w.highWatermark(A))
				require.NoError(t, w.node(A).replica().RaiseStart(start))
				epoch := w.log(A).LastEpoch()
				w.reconnect(A, C)
				w.unfenceNodes(C)
				w.applyMetadata()
				w.fetchOnce(C)
				c := w.log(C)
				require.Equal(t, start, c.StartOffset())
				require.Equal(t, start, c.EndOffset())
				require.GreaterOrEqual(t, c.HighWatermark(), start)
				require.Equal(t, epoch, c.LastEpoch())
				w.replicateTo(B, C)
				w.deliverAll()
				w.applyMetadata()
				// C restarts and is elected. Its high watermark must not fall below its log start offset.
				w.kill(C)
				w.startNodes(C)
				require.GreaterOrEqual(t, w.highWatermark(C), start)
				w.runWithoutFaults()
				w.kill(A)
				failover(t, w, C, B, C)
				require.GreaterOrEqual(t, w.highWatermark(C), start)
				x := w.produceOne(C, acksAll)
				w.replicateTo(B)
				require.True(t, x.acked())
				require.GreaterOrEqual(t, x.result.BaseOffset, int64(6))
			})
		})
	}
}

func TestS45_RepeatedFencingStopsNothing(t *testing.T) {
	forEachRuleAndDurability(t, Setup{}, func(t *testing.T, w *World) {
		acked, epoch := 0, w.partitionState().LeaderEpoch
		for range 80 { // the controller elects later and later, but at least every five seconds
			if leader := w.partitionState().Leader; leader != metadata.NoNode {
				w.fenceNodes(leader)
				w.applyMetadata()
				w.unfenceNodes(leader)
			}
			w.runController()
			if leader := w.partitionState().Leader; leader != metadata.NoNode {
				x := w.produceOne(leader, acksAll)
				w.replicateTo(A, B, C)
				w.deliverAll()
				w.applyMetadata()
				if x.acked() {
					acked++
				}
			}
			w.advanceTime(time.Second)
		}
		w.advanceTime(5 * time.Second)
		w.runController()
		require.Greater(t, acked, 10)
		epochs := w.partitionState().LeaderEpoch - epoch
		require.GreaterOrEqual(t, epochs, int32(20))
		markers := int64(0)
		l := w.node(w.partitionState().Leader).replica().Log()
		es, err := readEntries(l, 0, l.EndOffset())
		require.NoError(t, err)
		for _, e := range es {
			if e.recordID < 0 {
				markers++
			}
		}
		require.LessOrEqual(t, markers, int64(epochs))
		requireNoUnsafeElection(t, w)
	})
}

// TestS50_EmptiedLogKeepsItsEpoch: no stale replica wins over it, and no offset is assigned twice.
func TestS50_EmptiedLogKeepsItsEpoch(t *testing.T) {
	forEachRuleAndDurability(t, Setup{}, func(t *testing.T, w *World) {
		produceCommitted(t, w, 2)
		w.disconnect(A, C)
		w.fenceNodes(C)
		w.applyMetadata()
		w.produceAcksAll(A, 3)
		w.replicateTo(B)
		require.EqualValues(t, 5, w.highWatermark(A))
		require.NoError(t, w.node(A).replica().RaiseStart(5))
		w.cutPower(B)
		w.startNodes(B)
		w.applyMetadata()
		w.replicateTo(B) // must begin at 5
		w.deliverAll()
		w.applyMetadata()
		require.EqualValues(t, 5, w.log(B).StartOffset())
		require.EqualValues(t, 5, w.logEnd(B))
		require.True(t, w.trusted(B))
		w.kill(A)
		w.unfenceNodes(C)
		w.fenceNodes(A)
		w.runController()
		require.Equal(t, B, w.partitionState().Leader, "C has two stale records")
		w.replicateTo(C)
		w.deliverAll()
		w.applyMetadata()
		x := w.produceOne(B, acksAll)
		w.replicateTo(C)
		require.True(t, x.acked())
		require.GreaterOrEqual(t, x.result.BaseOffset, int64(5))
		requireNoUnsafeElection(t, w)
	})
}

// The shadow compares the reported offset with the committed log.
func TestS51_ReportCoversWhatAnUncommittedTailReplaces(t *testing.T) {
	forEachRule(t, Setup{}, func(t *testing.T, w *World) {
		shared := recordIDsOf(produceCommitted(t, w, 2)...)
		tail := recordIDsOf(w.produceAcksAll(A, 12)...)
		w.kill(A)
		w.fenceNodes(A)
		w.runWithoutFaults()
		produceCommitted(t, w, 1)
		electUncleanly(t, w, A)
		require.Equal(t, 1, w.shadow.unsafeElections)
		require.Equal(t, append(shared, tail...), w.recordIDs(A))
	})
}

func TestS51_SecondUnsafeElectionIsReportedToo(t *testing.T) {
	forEachRule(t, Setup{}, func(t *testing.T, w *World) {
		kept := allLosePower(t, w)
		w.startNodes(A, B, C)
		w.runController()
		require.Equal(t, B, w.partitionState().Leader)
		require.Equal(t, 1, w.shadow.unsafeElections)
		w.advanceTime(time.Second)
		w.cutPower(B)
		w.fenceNodes(B)
		w.applyMetadata()
		w.startNodes(B)
		w.runWithoutFaults()
		require.Equal(t, 2, w.shadow.unsafeElections)
		require.NotEqual(t, metadata.NoNode, w.partitionState().Leader)
		require.Equal(t, kept, consumeAll(t, w, w.partitionState().Leader))
	})
}
