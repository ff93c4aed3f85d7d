package sim

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

// importing runs a scenario on a read-only topic that gets either rule at promotion.
func importing(t *testing.T, scenario func(t *testing.T, w *World, c *importer)) {
	byRule(t, Setup{KeepLeaders: true, imports: true}, func(t *testing.T, w *World) { scenario(t, w, &w.imports.importers[0]) })
}

// imported imports batches at the leader, and waits until the running nodes have them.
func imported(t *testing.T, w *World, c *importer, batches int) {
	t.Helper()
	s := w.sendImport(w.node(w.head().Leader), c, batches)
	w.sync(w.running()...)
	require.True(t, s.acked(), "%v", s.result.Err)
}

func importError(w *World, id int32, c *importer) error {
	s := w.sendImport(w.node(id), c, 1)
	w.check()
	return s.result.Err
}

func TestS120ImportSurvivesLostResponseAndFailover(t *testing.T) {
	importing(t, func(t *testing.T, w *World, c *importer) {
		imported(t, w, c, 3)
		end := c.end
		c.end = 0 // the response was lost
		require.ErrorIs(t, importError(w, A, c), partition.ErrImportOffset)
		require.Equal(t, end, c.end)

		w.sendImport(w.node(A), c, 2) // reaches no follower
		w.kill(A)
		failover(t, w, B)
		require.Equal(t, end, w.end(B), "no epoch marker takes an offset")
		require.ErrorIs(t, importError(w, B, c), partition.ErrImportOffset)
		imported(t, w, c, 2)
		noLoss(t, w)
	})
}

func TestS121EmptyImportWaitsForTheCommit(t *testing.T) {
	importing(t, func(t *testing.T, w *World, c *importer) {
		w.sendImport(w.node(A), c, 2)
		s := w.sendImport(w.node(A), c, 0)
		w.check()
		require.False(t, s.done)
		w.sync(B, C)
		require.True(t, s.acked())
	})
}

func TestS122PausedImporterIsFenced(t *testing.T) {
	importing(t, func(t *testing.T, w *World, paused *importer) {
		imported(t, w, paused, 2)
		successor := &w.imports.importers[1]
		w.claim(successor)
		successor.end = paused.end
		require.ErrorIs(t, importError(w, A, successor), metadata.ErrUnknownImportEpoch)
		w.learn()
		require.ErrorIs(t, importError(w, A, paused), metadata.ErrImportFenced)
		require.ErrorIs(t, w.node(A).replica().RaiseImportedStart(1, paused.epoch), metadata.ErrImportFenced)
		require.ErrorIs(t, w.commit(w.promotion(paused)), metadata.ErrImportFenced)
		require.ErrorIs(t, w.alter(metadata.TopicConfigChange{MinISR: 1, ImportEpoch: paused.epoch}), metadata.ErrImportFenced)

		require.NoError(t, w.commit(w.promotion(successor)))
		w.learn()
		successor.end = w.end(A)
		require.ErrorIs(t, importError(w, A, successor), metadata.ErrImportFenced)
	})
}

func TestS123TopicIsReadOnlyUntilPromotion(t *testing.T) {
	importing(t, func(t *testing.T, w *World, c *importer) {
		imported(t, w, c, len(w.imports.source))
		require.ErrorIs(t, w.put(A, all).result.Err, metadata.ErrReadOnly)
		require.ErrorIs(t, w.node(A).replica().RaiseStart(1), metadata.ErrReadOnly)
		require.ErrorIs(t, w.alter(metadata.TopicConfigChange{Rule: metadata.RuleQuorum}), metadata.ErrReadOnly)
		_, err := w.node(A).m.GuardTxn(w.id, 1, 0, 0)
		require.ErrorIs(t, err, metadata.ErrReadOnly)

		require.NoError(t, w.commit(w.promotion(c)))
		w.runQuietly()
		require.Equal(t, w.Profile.Rule, w.head().Rule)
		committed(t, w, 1)
	})
}

// A leader that has not applied the promotion still imports. Its epoch keeps those batches below every local record.
func TestS124ImportRacesWithPromotion(t *testing.T) {
	importing(t, func(t *testing.T, w *World, c *importer) {
		imported(t, w, c, 1)
		require.NoError(t, w.commit(w.promotion(c)))
		imported(t, w, c, 3)
		w.learn()
		committed(t, w, 1)
		w.readImported(w.node(A))
	})
}

func TestS125LocalProducerReusesAnImportedID(t *testing.T) {
	importing(t, func(t *testing.T, w *World, c *importer) {
		imported(t, w, c, len(w.imports.source))
		w.power(C) // it rebuilds its producer state
		w.kill(B)
		w.boot(B, C)
		require.NoError(t, w.commit(w.promotion(c)))
		w.runQuietly()
		first := w.putAgain(w.head().Leader)
		w.round(B)
		w.round(C) // both have the batch, but the producer gets no response
		w.kill(A)
		failover(t, w, B, B, C)
		again := w.putAgain(B)
		w.runQuietly()
		require.True(t, again.acked(), "%v", again.result.Err)
		require.Equal(t, first.names, again.names)
		w.readImported(w.node(B))
	})
}

func TestS126UncleanElectionLosesImportedTail(t *testing.T) {
	importing(t, func(t *testing.T, w *World, c *importer) {
		imported(t, w, c, 2)
		kept := c.end
		w.kill(C)
		w.out(C)
		w.learn()
		imported(t, w, c, 3)
		electUncleanly(t, w, C)
		require.Equal(t, kept, w.end(C))
		// The heal copies the rest again.
	})
}

func TestS127UncleanElectionLosesAbortMarkers(t *testing.T) {
	play(t, Setup{KeepLeaders: true, imports: true}, func(t *testing.T, w *World) {
		c := &w.imports.importers[0]
		imported(t, w, c, len(w.imports.source))
		w.kill(C)
		w.out(C)
		require.NoError(t, w.commit(w.promotion(c)))
		w.learn()
		w.sync(B)
		aborted := w.end(A)
		require.Greater(t, aborted, w.imports.end)
		electUncleanly(t, w, C)
		require.Equal(t, aborted, w.end(C))
	})
}

// electUncleanly kills all other nodes, and elects one that is down and behind.
func electUncleanly(t *testing.T, w *World, id int32) {
	t.Helper()
	others := w.running()
	w.kill(others...)
	w.out(others...)
	w.boot(id)
	w.forces(id)
	w.runController()
	require.Equal(t, id, w.head().Leader)
}

func TestS128TruncatedFillerKeepsEarlierRecords(t *testing.T) {
	importing(t, func(t *testing.T, w *World, c *importer) {
		for !w.imports.fillerAt(c.end) || c.end == 0 {
			imported(t, w, c, 1)
		}
		kept, names := c.end, w.names(A)
		w.sendImport(w.node(A), c, 1)
		w.isolate(A)
		failover(t, w, B)
		w.join(A)
		w.in(A)
		w.learn()
		w.round(A)
		require.Equal(t, kept, w.end(A))
		require.Equal(t, names, w.names(A))
	})
}

// The leader forgets a deleted transaction, so it writes no abort marker. A follower that missed the deletion gets the batch of a local
// producer with the same id before it raises its own log start offset.
func TestS129DeletedTransactionEndsOnEveryReplica(t *testing.T) {
	importing(t, func(t *testing.T, w *World, c *importer) {
		imported(t, w, c, len(w.imports.source))
		w.sync(B, C)
		require.NoError(t, w.node(A).replica().RaiseImportedStart(c.end, c.epoch))
		require.False(t, w.log(A).HasOpenTxns())
		require.True(t, w.log(B).HasOpenTxns())

		require.NoError(t, w.commit(w.promotion(c)))
		w.learn()
		local := w.putAgain(A)
		w.sync(B, C)
		require.True(t, local.acked(), "%v", local.result.Err)
		require.False(t, w.log(B).HasOpenTxns())
	})
}

func TestS130ImporterOfADeletedTopicIsFenced(t *testing.T) {
	importing(t, func(t *testing.T, w *World, paused *importer) {
		first, second := record.TopicID{1}, record.TopicID{2}
		create := func(id record.TopicID) {
			require.NoError(t, w.commit(&metadata.CreateTopics{Topics: []metadata.NewTopic{
				{ID: id, Name: "other", Assignment: [][]int32{{A}}, Import: &metadata.Import{Owner: "sim"}},
			}}))
		}
		create(first)
		require.NoError(t, w.commit(&metadata.DeleteTopics{Topics: []record.TopicID{first}}))
		create(second)
		require.ErrorIs(t, w.image().TopicByID(second).Partitions[0].CheckWriter(paused.epoch), metadata.ErrImportFenced)
		require.NoError(t, w.commit(&metadata.DeleteTopics{Topics: []record.TopicID{second}}))
	})
}

func (s *imports) fillerAt(offset int64) bool {
	for _, batch := range s.source {
		if h, _ := record.ParseHeader(batch); h.BaseOffset == offset {
			return h.IsFiller()
		}
	}
	panic("the source has no filler")
}

// A follower restarts its log at the leader's start offset, which is inside a batch, and is elected before it has fetched that batch.
func TestS131EmptyLeaderStartsInsideABatch(t *testing.T) {
	importing(t, func(t *testing.T, w *World, c *importer) {
		i := slices.IndexFunc(w.imports.source, func(batch []byte) bool {
			h, _ := record.ParseHeader(batch)
			return h.BaseOffset > 0 && h.LastOffsetDelta > 0
		})
		w.kill(C)
		w.out(C)
		w.learn()
		imported(t, w, c, i+1)
		end := c.end
		require.NoError(t, w.node(A).replica().RaiseImportedStart(end-1, c.epoch))
		w.boot(C)
		for w.end(C) == 0 {
			w.round(C)
		}
		w.kill(C)
		electUncleanly(t, w, C)
		require.Equal(t, end-1, w.end(C))

		w.boot(A, B)
		for !w.healed() {
			w.runHealthy(nil)
		}
		c.end = end - 1
		imported(t, w, c, 1)
		w.kill(A, B, C)
		w.boot(A, B, C)
		for _, id := range []int32{A, B, C} {
			require.Equal(t, []int64{end - 1, end}, []int64{w.log(id).StartOffset(), w.end(id)})
		}
	})
}
