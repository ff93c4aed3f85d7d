package sim

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

// runImporting runs a scenario on a read-only topic that gets either rule at promotion.
func runImporting(t *testing.T, scenario func(t *testing.T, w *World, c *importer)) {
	forEachRule(t, Setup{KeepLeaders: true, imports: true}, func(t *testing.T, w *World) { scenario(t, w, &w.imports.importers[0]) })
}

// importCommitted imports batches at the leader, and waits until the running nodes have them.
func importCommitted(t *testing.T, w *World, c *importer, batches int) {
	t.Helper()
	s := w.sendImport(w.node(w.partitionState().Leader), c, batches)
	w.replicateTo(w.running()...)
	require.True(t, s.acked(), "%v", s.result.Err)
}

func importError(w *World, id int32, c *importer) error {
	s := w.sendImport(w.node(id), c, 1)
	w.check()
	return s.result.Err
}

func TestS120ImportSurvivesLostResponseAndFailover(t *testing.T) {
	runImporting(t, func(t *testing.T, w *World, c *importer) {
		importCommitted(t, w, c, 3)
		end := c.end
		c.end = 0 // the response was lost
		require.ErrorIs(t, importError(w, A, c), partition.ErrImportOffset)
		require.Equal(t, end, c.end)

		w.sendImport(w.node(A), c, 2) // reaches no follower
		w.kill(A)
		failover(t, w, B)
		require.Equal(t, end, w.logEnd(B), "no epoch marker takes an offset")
		require.ErrorIs(t, importError(w, B, c), partition.ErrImportOffset)
		importCommitted(t, w, c, 2)
		requireNoUnsafeElection(t, w)
	})
}

func TestS121EmptyImportWaitsForTheCommit(t *testing.T) {
	runImporting(t, func(t *testing.T, w *World, c *importer) {
		w.sendImport(w.node(A), c, 2)
		s := w.sendImport(w.node(A), c, 0)
		w.check()
		require.False(t, s.done)
		w.replicateTo(B, C)
		require.True(t, s.acked())
	})
}

func TestS122PausedImporterIsFenced(t *testing.T) {
	runImporting(t, func(t *testing.T, w *World, paused *importer) {
		importCommitted(t, w, paused, 2)
		successor := &w.imports.importers[1]
		w.claimImport(successor)
		successor.end = paused.end
		require.ErrorIs(t, importError(w, A, successor), metadata.ErrUnknownImportEpoch)
		w.applyMetadata()
		require.ErrorIs(t, importError(w, A, paused), metadata.ErrImportFenced)
		require.ErrorIs(t, w.node(A).replica().RaiseImportedStart(1, paused.epoch), metadata.ErrImportFenced)
		require.ErrorIs(t, w.commitMetadata(w.promotion(paused)), metadata.ErrImportFenced)
		require.ErrorIs(t, w.alterTopic(metadata.TopicConfigChange{MinISR: 1, ImportEpoch: paused.epoch}), metadata.ErrImportFenced)

		require.NoError(t, w.commitMetadata(w.promotion(successor)))
		w.applyMetadata()
		successor.end = w.logEnd(A)
		require.ErrorIs(t, importError(w, A, successor), metadata.ErrImportFenced)
	})
}

func TestS123TopicIsReadOnlyUntilPromotion(t *testing.T) {
	runImporting(t, func(t *testing.T, w *World, c *importer) {
		importCommitted(t, w, c, len(w.imports.source))
		require.ErrorIs(t, w.produceOne(A, acksAll).result.Err, metadata.ErrReadOnly)
		require.ErrorIs(t, w.node(A).replica().RaiseStart(1), metadata.ErrReadOnly)
		require.ErrorIs(t, w.alterTopic(metadata.TopicConfigChange{Rule: metadata.RuleQuorum}), metadata.ErrReadOnly)
		_, err := w.node(A).replicas.GuardTxn(w.id, 1, 0, 0)
		require.ErrorIs(t, err, metadata.ErrReadOnly)

		require.NoError(t, w.commitMetadata(w.promotion(c)))
		w.runWithoutFaults()
		require.Equal(t, w.Profile.Rule, w.partitionState().Rule)
		produceCommitted(t, w, 1)
	})
}

// A leader that has not applied the promotion still imports. Its epoch keeps those batches below every local record.
func TestS124ImportRacesWithPromotion(t *testing.T) {
	runImporting(t, func(t *testing.T, w *World, c *importer) {
		importCommitted(t, w, c, 1)
		require.NoError(t, w.commitMetadata(w.promotion(c)))
		importCommitted(t, w, c, 3)
		w.applyMetadata()
		produceCommitted(t, w, 1)
		w.readImported(w.node(A))
	})
}

func TestS125LocalProducerReusesAnImportedID(t *testing.T) {
	runImporting(t, func(t *testing.T, w *World, c *importer) {
		importCommitted(t, w, c, len(w.imports.source))
		w.cutPower(C) // it rebuilds its producer state
		w.kill(B)
		w.startNodes(B, C)
		require.NoError(t, w.commitMetadata(w.promotion(c)))
		w.runWithoutFaults()
		first := w.produceIdempotent(w.partitionState().Leader)
		w.fetchOnce(B)
		w.fetchOnce(C) // both have the batch, but the producer gets no response
		w.kill(A)
		failover(t, w, B, B, C)
		again := w.produceIdempotent(B)
		w.runWithoutFaults()
		require.True(t, again.acked(), "%v", again.result.Err)
		require.Equal(t, first.recordIDs, again.recordIDs)
		w.readImported(w.node(B))
	})
}

func TestS126UncleanElectionLosesImportedTail(t *testing.T) {
	runImporting(t, func(t *testing.T, w *World, c *importer) {
		importCommitted(t, w, c, 2)
		kept := c.end
		w.kill(C)
		w.fenceNodes(C)
		w.applyMetadata()
		importCommitted(t, w, c, 3)
		electUncleanly(t, w, C)
		require.Equal(t, kept, w.logEnd(C))
		// The heal copies the rest again.
	})
}

func TestS127UncleanElectionLosesAbortMarkers(t *testing.T) {
	runScenario(t, Setup{KeepLeaders: true, imports: true}, func(t *testing.T, w *World) {
		c := &w.imports.importers[0]
		importCommitted(t, w, c, len(w.imports.source))
		w.kill(C)
		w.fenceNodes(C)
		require.NoError(t, w.commitMetadata(w.promotion(c)))
		w.applyMetadata()
		w.replicateTo(B)
		aborted := w.logEnd(A)
		require.Greater(t, aborted, w.imports.end)
		electUncleanly(t, w, C)
		require.Equal(t, aborted, w.logEnd(C))
	})
}

// electUncleanly kills all other nodes, and elects one that is down and behind.
func electUncleanly(t *testing.T, w *World, id int32) {
	t.Helper()
	others := w.running()
	w.kill(others...)
	w.fenceNodes(others...)
	w.startNodes(id)
	w.requestUncleanElection(id)
	w.runController()
	require.Equal(t, id, w.partitionState().Leader)
}

func TestS128TruncatedFillerKeepsEarlierRecords(t *testing.T) {
	runImporting(t, func(t *testing.T, w *World, c *importer) {
		for !w.imports.fillerAt(c.end) || c.end == 0 {
			importCommitted(t, w, c, 1)
		}
		kept, recordIDs := c.end, w.recordIDs(A)
		w.sendImport(w.node(A), c, 1)
		w.isolate(A)
		failover(t, w, B)
		w.reconnect(A)
		w.unfenceNodes(A)
		w.applyMetadata()
		w.fetchOnce(A)
		require.Equal(t, kept, w.logEnd(A))
		require.Equal(t, recordIDs, w.recordIDs(A))
	})
}

// The leader forgets a deleted transaction, so it writes no abort marker. A follower that missed the deletion gets the batch of a local
// producer with the same id before it raises its own log start offset.
func TestS129DeletedTransactionEndsOnEveryReplica(t *testing.T) {
	runImporting(t, func(t *testing.T, w *World, c *importer) {
		importCommitted(t, w, c, len(w.imports.source))
		w.replicateTo(B, C)
		require.NoError(t, w.node(A).replica().RaiseImportedStart(c.end, c.epoch))
		require.False(t, w.log(A).HasOpenTxns())
		require.True(t, w.log(B).HasOpenTxns())

		require.NoError(t, w.commitMetadata(w.promotion(c)))
		w.applyMetadata()
		local := w.produceIdempotent(A)
		w.replicateTo(B, C)
		require.True(t, local.acked(), "%v", local.result.Err)
		require.False(t, w.log(B).HasOpenTxns())
	})
}

func TestS130ImporterOfADeletedTopicIsFenced(t *testing.T) {
	runImporting(t, func(t *testing.T, w *World, paused *importer) {
		first, second := record.TopicID{1}, record.TopicID{2}
		create := func(id record.TopicID) {
			require.NoError(t, w.commitMetadata(&metadata.CreateTopics{Topics: []metadata.NewTopic{
				{ID: id, Name: "other", Assignment: [][]int32{{A}}, Import: &metadata.Import{Owner: "sim"}},
			}}))
		}
		create(first)
		require.NoError(t, w.commitMetadata(&metadata.DeleteTopics{Topics: []record.TopicID{first}}))
		create(second)
		require.ErrorIs(t, w.image().TopicByID(second).Partitions[0].CheckWriter(paused.epoch), metadata.ErrImportFenced)
		require.NoError(t, w.commitMetadata(&metadata.DeleteTopics{Topics: []record.TopicID{second}}))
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
	runImporting(t, func(t *testing.T, w *World, c *importer) {
		i := slices.IndexFunc(w.imports.source, func(batch []byte) bool {
			h, _ := record.ParseHeader(batch)
			return h.BaseOffset > 0 && h.LastOffsetDelta > 0
		})
		w.kill(C)
		w.fenceNodes(C)
		w.applyMetadata()
		importCommitted(t, w, c, i+1)
		end := c.end
		require.NoError(t, w.node(A).replica().RaiseImportedStart(end-1, c.epoch))
		w.startNodes(C)
		for w.logEnd(C) == 0 {
			w.fetchOnce(C)
		}
		w.kill(C)
		electUncleanly(t, w, C)
		require.Equal(t, end-1, w.logEnd(C))

		w.startNodes(A, B)
		for !w.healed() {
			w.runHealthy(nil)
		}
		c.end = end - 1
		importCommitted(t, w, c, 1)
		w.kill(A, B, C)
		w.startNodes(A, B, C)
		for _, id := range []int32{A, B, C} {
			require.Equal(t, []int64{end - 1, end}, []int64{w.log(id).StartOffset(), w.logEnd(id)})
		}
	})
}
