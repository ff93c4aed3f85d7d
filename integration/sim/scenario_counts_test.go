package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
	"cordwood/transport/dialect"
)

// TestS05_IgnoresReportOfDeadProcess: its node may have lost records since.
func TestS05_IgnoresReportOfDeadProcess(t *testing.T) {
	for name, crash := range map[string]func(w *World){
		"power lost": func(w *World) { w.cutPower(B) },
		"killed":     func(w *World) { w.kill(B) }, // it stays trusted: only its broker epoch differs
	} {
		t.Run(name, func(t *testing.T) {
			runScenario(t, Setup{Rule: metadata.RuleQuorum}, func(t *testing.T, w *World) {
				x := w.produceOne(A, acksAll)
				w.replicateTo(B)
				require.True(t, x.acked())
				w.fenceNodes(A)
				w.applyMetadata(B, C)
				ballot := w.quorumElectionCommand(B, B, C)
				crash(w)
				w.node(B).start() // registers first
				require.ErrorIs(t, w.commitMetadata(ballot), metadata.ErrStaleBrokerEpoch)
				require.Equal(t, metadata.NoNode, w.partitionState().Leader)
				// Reports are collected again. B may not vote after a power loss, so A has to come back.
				w.unfenceNodes(A, B)
				w.runController()
				require.Equal(t, A, w.partitionState().Leader)
				requireNoUnsafeElection(t, w)
			})
		})
	}
}

// TestS08b_IgnoresFetchOfOlderEpoch: its records may be truncated since.
func TestS08b_IgnoresFetchOfOlderEpoch(t *testing.T) {
	runScenario(t, Setup{}, func(t *testing.T, w *World) {
		produceCommitted(t, w, 3)
		w.produceAcksAll(A, 2)
		w.fetchOnce(B)
		require.EqualValues(t, 5, w.logEnd(B))
		old := w.nextFetch(B) // from the first epoch, at 5
		w.disconnect(A, C)    // C stays at 3
		// C leads, and B cuts its log to 3.
		require.NoError(t, w.electFromISR(C))
		w.applyMetadata(B, C)
		w.fetchOnce(B)
		require.EqualValues(t, 3, w.logEnd(B))
		// A leads again, with its 5 records.
		require.NoError(t, w.electFromISR(A))
		w.applyMetadata(A, B, C)
		w.reconnect(A, C)
		require.True(t, w.serveFetch(old), "the session is answered")
		for _, v := range w.node(A).leader().Replicas(w.log(A), w.now) {
			if v.ID == B {
				require.EqualValues(t, -1, v.Position, "nothing is known of B in this epoch")
			}
		}
		w.fetchOnce(C)
		w.fetchOnce(C)
		require.EqualValues(t, 5, w.logEnd(C))
		require.EqualValues(t, 3, w.highWatermark(A), "B has 3 records")
		w.replicateTo(B, C)
		require.EqualValues(t, 5, w.highWatermark(A))
	})
}

// TestS40b_ConsumersReadUpToHighWatermark, whatever the leader's log holds and wherever copies count.
func TestS40b_ConsumersReadUpToHighWatermark(t *testing.T) {
	forEachRuleAndDurability(t, Setup{}, func(t *testing.T, w *World) {
		first := produceCommitted(t, w, 2)
		x := w.produceOne(A, 1)
		require.Equal(t, recordIDsOf(first...), consumeAll(t, w, A))
		w.fetchOnce(B)
		w.fetchOnce(C)
		require.EqualValues(t, 3, w.logEnd(B), "a follower is served to the leader's end")
		require.Equal(t, recordIDsOf(first...), consumeAll(t, w, A), "nobody has told that it has the record")
		if w.partitionState().Durability == metadata.DurabilityDisk {
			for range 3 {
				w.fetchOnce(B)
				w.fetchOnce(C)
			}
			require.Equal(t, recordIDsOf(first...), consumeAll(t, w, A), "no copy is on disk")
			w.flushNodes(B)
			w.fetchOnce(B)
			require.Equal(t, recordIDsOf(first...), consumeAll(t, w, A), "one copy is on disk")
		}
		w.replicateTo(B, C)
		require.Equal(t, recordIDsOf(append(first, x)...), consumeAll(t, w, A))
	})
}

// TestS53_BytesBeingSentNeverChange: a leader is deposed while it sends, cuts its log and fetches other records to
// the same offsets.
func TestS53_BytesBeingSentNeverChange(t *testing.T) {
	runScenario(t, Setup{Replicas: 5, Rule: metadata.RuleQuorum, MinISR: 3}, func(t *testing.T, w *World) {
		produceCommitted(t, w, 2)
		old := w.produceAcksAll(A, 2)
		// A has read the records for D's fetch, but not sent them yet.
		f := w.nextFetch(D)
		req := dialect.ReadFetch(f.step.Request)
		req.MaxWait = 0
		res := w.node(A).replicas.Fetch(t.Context(), &req).Wait(t.Context())
		require.NoError(t, res.Err)
		require.Len(t, res.Answers, 1)
		require.NotEmpty(t, res.Answers[0].Spans)
		before := bytesOf(t, res.Answers[0].Spans)
		// B leads without those records, and A gets others in their place.
		w.disconnect(D, controller)
		w.fenceNodes(A)
		w.applyMetadata(B, C, E)
		require.NoError(t, w.electByQuorum(B, B, C, E))
		fresh := w.produceAcksAll(B, 3)
		w.unfenceNodes(A)
		w.applyMetadata(A)
		w.replicateTo(A, C, E)
		require.Equal(t, w.recordIDs(B), w.recordIDs(A))
		require.NotSubset(t, w.recordIDs(A), recordIDsOf(old...))
		for _, s := range fresh {
			require.True(t, s.acked())
		}
		// The connection goes on.
		require.Equal(t, before, bytesOf(t, res.Answers[0].Spans))
		var err error
		f.resp, err = dialect.DeliverFetch(f.step.Request, &res)
		require.NoError(t, err)
		w.deliverResponse(f)
		require.EqualValues(t, 4, w.logEnd(D), "the old epoch's records, whole")
		require.Subset(t, w.recordIDs(D), recordIDsOf(old...))
		w.reconnect(D)
		w.applyMetadata(D)
		w.replicateTo(D)
		require.Equal(t, w.recordIDs(B), w.recordIDs(D))
		requireNoUnsafeElection(t, w)
	})
}

func bytesOf(t *testing.T, spans []record.Span) (b []byte) {
	t.Helper()
	for _, s := range spans {
		data := make([]byte, s.Len)
		_, err := s.Src.ReadAt(data, s.Off)
		require.NoError(t, err)
		b = append(b, data...)
	}
	return b
}

// TestS48_CountsDiskReplicasOnlyAfterFlush: the change from memory to disk.
func TestS48_CountsDiskReplicasOnlyAfterFlush(t *testing.T) {
	disk := metadata.TopicConfigChange{Durability: metadata.DurabilityDisk}
	t.Run("proof", func(t *testing.T) {
		forEachRule(t, Setup{}, func(t *testing.T, w *World) {
			produceCommitted(t, w, 3)
			require.NoError(t, w.alterTopic(disk))
			w.applyMetadata()
			point := w.logEnd(A)
			p := w.partitionState()
			forged := func(nodes ...int32) error {
				f := metadata.Finish{
					Partition: w.id, Leader: A, LeaderBrokerEpoch: w.node(A).brokerEpoch,
					LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch, Point: point,
				}
				for _, id := range nodes {
					f.Evidence = append(f.Evidence, metadata.Evidence{Broker: w.node(id).epoch(), Offset: point})
				}
				return w.commitMetadata(&metadata.FinishChange{Items: []metadata.Finish{f}})
			}
			require.ErrorIs(t, forged(A), metadata.ErrNotEligible)
			require.ErrorIs(t, forged(B, C), metadata.ErrNotEligible, "the leader's own disk is not proven")
			for range 4 {
				w.fetchOnce(B)
				w.fetchOnce(C)
			}
			require.Empty(t, w.takeMessages("finish"), "nothing is on disk")
			require.EqualValues(t, 0, w.log(A).FlushedOffset())
			w.flushNodes(B)
			w.fetchOnce(B)
			require.Empty(t, w.takeMessages("finish"), "one copy is on disk")
			w.flushNodes(C)
			w.fetchOnce(C)
			require.Empty(t, w.takeMessages("finish"), "the leader's is not")
			x := w.produceOne(A, acksAll)
			w.fetchOnce(B)
			w.fetchOnce(C)
			w.fetchOnce(B)
			w.fetchOnce(C)
			require.False(t, x.acked(), "no position counts before its fsync")
			w.replicateTo(B, C)
			require.True(t, x.acked())
			w.advanceTime(time.Second)
			require.NotEmpty(t, w.net)
			w.deliverAll()
			require.Equal(t, metadata.DurabilityDisk, w.partitionState().Durability)
			w.applyMetadata()
			w.cutPower(A, B, C)
			w.startNodes(A, B, C)
			w.runController()
			require.NotEqual(t, metadata.NoNode, w.partitionState().Leader)
			requireNoUnsafeElection(t, w)
		})
	})
	t.Run("time proves nothing", func(t *testing.T) {
		forEachRule(t, Setup{}, func(t *testing.T, w *World) {
			produceCommitted(t, w, 3)
			require.NoError(t, w.alterTopic(disk))
			w.applyMetadata()
			w.flushNodes(A)
			for range 8 { // longer than the leader waits for all
				w.fetchOnce(B)
				w.fetchOnce(C)
				w.advanceTime(2 * time.Second)
				require.Empty(t, w.takeMessages("finish"), "nobody else's copy is on disk")
			}
		})
	})
	t.Run("an amnesiac stays one", func(t *testing.T) {
		forEachRule(t, Setup{}, func(t *testing.T, w *World) {
			x := produceCommitted(t, w, 3)
			w.cutPower(B)
			w.startNodes(B)
			require.False(t, w.trusted(B))
			require.NoError(t, w.alterTopic(disk))
			w.applyMetadata()
			require.False(t, w.trusted(B))
			for range 8 { // A and C prove it; B fetches nothing
				w.fetchOnce(C)
				w.flushNodes(A, C)
			}
			w.advanceTime(11 * time.Second)
			w.deliverAll()
			w.applyMetadata()
			if w.partitionState().Durability == metadata.DurabilityDisk {
				require.False(t, w.trusted(B), "its log is empty")
			}
			w.kill(A)
			w.fenceNodes(A)
			w.runController()
			require.NotEqual(t, B, w.partitionState().Leader, "B has nothing")
			w.startNodes(A)
			w.runWithoutFaults()
			require.Equal(t, recordIDsOf(x...), consumeAll(t, w, w.partitionState().Leader))
			requireNoUnsafeElection(t, w)
		})
	})
	t.Run("a follower that has not heard of it", func(t *testing.T) {
		forEachRule(t, Setup{}, func(t *testing.T, w *World) {
			produceCommitted(t, w, 2)
			w.disconnect(B, controller)
			w.disconnect(C, controller)
			old := w.nextFetch(B)
			require.NoError(t, w.alterTopic(disk))
			w.applyMetadata(A)
			x := w.produceOne(A, acksAll)
			require.True(t, w.serveFetch(old))
			w.deliverResponse(old)
			for range 4 {
				w.fetchOnce(B)
				w.fetchOnce(C)
			}
			w.flushNodes(A)
			require.False(t, x.acked(), "B and C count in memory: their epoch is over")
			require.EqualValues(t, 2, w.highWatermark(A))
			require.Empty(t, w.takeMessages("finish"))
			w.reconnect(B)
			w.reconnect(C)
			w.applyMetadata()
			w.replicateTo(B, C)
			require.True(t, x.acked())
		})
	})
	t.Run("all lose power right after", func(t *testing.T) {
		forEachRule(t, Setup{}, func(t *testing.T, w *World) {
			x := produceCommitted(t, w, 2)
			require.NoError(t, w.alterTopic(disk))
			w.applyMetadata()
			w.replicateTo(B, C)
			w.advanceTime(time.Second)
			finish := w.takeMessages("finish")
			require.NotEmpty(t, finish)
			require.NoError(t, w.commitMetadata(finish[0].cmd))
			require.Equal(t, metadata.DurabilityDisk, w.partitionState().Durability)
			w.cutPower(A, B, C)
			w.startNodes(A, B, C)
			w.runController()
			require.NotEqual(t, metadata.NoNode, w.partitionState().Leader)
			w.runWithoutFaults()
			require.Equal(t, recordIDsOf(x...), consumeAll(t, w, w.partitionState().Leader))
			requireNoUnsafeElection(t, w)
		})
	})
}

// TestS42_DiskTopicSurvivesPowerLossOfAllNodes: no replica is missing, and truncated records never return.
func TestS42_DiskTopicSurvivesPowerLossOfAllNodes(t *testing.T) {
	onDisk := Setup{Durability: metadata.DurabilityDisk}
	t.Run("plain", func(t *testing.T) {
		forEachRule(t, onDisk, func(t *testing.T, w *World) {
			x := produceCommitted(t, w, 4)
			w.cutPower(A, B, C)
			w.startNodes(A, B, C)
			for _, id := range []int32{A, B, C} {
				require.True(t, w.trusted(id))
			}
			w.runController()
			require.NotEqual(t, metadata.NoNode, w.partitionState().Leader)
			w.runWithoutFaults()
			require.Equal(t, recordIDsOf(x...), consumeAll(t, w, w.partitionState().Leader))
			requireNoUnsafeElection(t, w)
		})
	})
	t.Run("a majority is enough", func(t *testing.T) {
		s := onDisk
		s.Rule = metadata.RuleQuorum
		runScenario(t, s, func(t *testing.T, w *World) {
			x := produceCommitted(t, w, 4)
			w.cutPower(A, B, C)
			w.fenceNodes(A)
			w.startNodes(B, C)
			w.runController()
			require.Contains(t, []int32{B, C}, w.partitionState().Leader, "A has the records too, and nobody waits for it")
			w.replicateTo(B, C)
			require.Equal(t, recordIDsOf(x...), consumeAll(t, w, w.partitionState().Leader))
			requireNoUnsafeElection(t, w)
		})
	})
	t.Run("a follower cut its log just before", func(t *testing.T) {
		s := onDisk
		s.Rule = metadata.RuleQuorum
		runScenario(t, s, func(t *testing.T, w *World) {
			x := produceCommitted(t, w, 2)
			// A's tail of three segments is on its disk only.
			w.disconnect(A, B)
			w.disconnect(A, C)
			tail := w.produceAcksAll(A, 10)
			w.flushNodes(A) // a flush rolls the full segment
			tail = append(tail, w.produceAcksAll(A, 10)...)
			w.flushNodes(A)
			require.EqualValues(t, 22, w.log(A).FlushedOffset())
			require.Greater(t, w.log(A).Segments(), 2)
			w.fenceNodes(A)
			w.applyMetadata(B, C)
			require.NoError(t, w.electByQuorum(B, B, C))
			w.unfenceNodes(A)
			w.reconnect(A)
			w.applyMetadata(A)
			w.fetchOnce(A) // diverges, and truncates
			require.EqualValues(t, 2, w.logEnd(A))
			w.cutPower(A, B, C)
			w.startNodes(A, B, C)
			require.EqualValues(t, 2, w.logEnd(A), "the cut was on disk before anything else")
			require.True(t, w.trusted(A))
			w.runController()
			w.runWithoutFaults()
			require.Equal(t, recordIDsOf(x...), consumeAll(t, w, w.partitionState().Leader))
			require.NotSubset(t, w.recordIDs(A), recordIDsOf(tail...))
			requireNoUnsafeElection(t, w)
		})
	})
	t.Run("two followers had flushed what the leader had not", func(t *testing.T) {
		s := onDisk
		s.Rule = metadata.RuleQuorum
		runScenario(t, s, func(t *testing.T, w *World) {
			x := produceCommitted(t, w, 2)
			y := w.produceOne(A, acksAll)
			for range 3 {
				w.fetchOnce(B)
				w.fetchOnce(C)
				w.flushNodes(B, C)
			}
			require.True(t, y.acked(), "W copies are on disk without the leader's")
			require.EqualValues(t, 2, w.log(A).FlushedOffset())
			w.cutPower(A, B, C)
			w.startNodes(A, B, C)
			w.applyMetadata(A)
			require.EqualValues(t, 2, w.logEnd(A))
			require.Equal(t, metadata.NoNode, w.partitionState().Leader)
			require.ErrorIs(t, w.commitMetadata(w.quorumElectionCommand(A, A)), metadata.ErrNotEligible,
				"the last leader's own report is not enough")
			w.runController()
			require.Contains(t, []int32{B, C}, w.partitionState().Leader)
			w.runWithoutFaults()
			require.Equal(t, recordIDsOf(append(x, y)...), consumeAll(t, w, w.partitionState().Leader))
			requireNoUnsafeElection(t, w)
		})
	})
}
