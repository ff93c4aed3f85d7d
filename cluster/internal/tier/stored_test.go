package tier

import (
	"maps"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/logstore"
	"cordwood/logstore/record"
)

// stored reads the only topic from the store alone, and returns the offsets of its records.
func (f *fixture) stored(lastObjects ...string) (p *StoredPartition, offsets []int64) {
	t := f.t
	t.Helper()
	topics, _, err := StoredTopics(t.Context(), f.store)
	require.NoError(t, err)
	require.Len(t, topics, 1)
	p, err = topics[0].Partition(t.Context(), 0, lastObjects)
	require.NoError(t, err)
	require.NoError(t, p.Read(t.Context(), func(batches []byte, _, _ int64) error {
		for h := range batchesOf(&logstore.Chunk{Batches: batches}) {
			offsets = append(offsets, h.BaseOffset)
		}
		return nil
	}))
	return p, offsets
}

func TestStoreKnowsADeletionBeforeTheObjectsGo(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		p := f.withObjects(3)
		f.store.setHook(failing("delete", ""))
		p.deleteRecords(2)
		settle()
		stored, offsets := f.stored()
		require.Equal(t, []int64{2}, offsets)
		require.Empty(t, stored.Forks, "older summaries are no fork")

		f.must(&metadata.DeleteTopics{Topics: []record.TopicID{p.id.Topic}})
		settle()
		require.Len(t, f.store.keys(objectKind), 3)
		topics, undescribed, err := StoredTopics(t.Context(), f.store)
		require.NoError(t, err)
		require.Empty(t, topics)
		require.Empty(t, undescribed)
	})
}

func TestStoredPartitionReportsAGap(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		p := f.withObjects(3)
		f.store.remove(f.store.keys(objectKind)[1])
		stored, offsets := f.stored()
		require.Equal(t, []int64{0, 2}, offsets)
		require.Contains(t, strings.Join(stored.Gaps, ""), "offsets 1 to 1")

		f.store.remove(p.remote().Key)
		stored, offsets = f.stored()
		require.Equal(t, []int64{2}, offsets)
		require.Contains(t, strings.Join(stored.Gaps, ""), "offsets 0 to 1")
	})
}

func TestStoredPartitionPassesItsSummaryOnlyWithoutAFork(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		p := f.withObjects(1)
		f.store.setHook(failing("put", summaryKind))
		p.addObject(100, 1)
		f.setCommitHook(func(func() error) error { return errInjected })
		p.addSegment(100, 2)
		settle()
		stored, offsets := f.stored()
		require.Equal(t, []int64{0, 1}, offsets)
		require.Len(t, stored.Omitted, 1)
		_, offsets = f.stored(f.store.keys(objectKind)[3])
		require.Equal(t, []int64{0, 1, 2}, offsets)
	})
}

func TestPausedClusterLeavesNoTraceInARestore(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		p := f.withObjects(2)
		summaries := f.store.keys(summaryKind)
		f.must(&metadata.PauseTierDeletion{Paused: true})
		p.deleteRecords(1)
		p.addObject(100, 2)
		f.must(&metadata.DeleteTopics{Topics: []record.TopicID{p.id.Topic}})
		settle()
		require.Equal(t, summaries, f.store.keys(summaryKind))
		stored, offsets := f.stored()
		require.Equal(t, []int64{0, 1}, offsets)
		require.Len(t, stored.Omitted, 1)
	})
}

func TestSummariesOfTwoHistoriesAreAFork(t *testing.T) {
	var other map[string][]byte
	withFixture(t, func(_ *testing.T, f *fixture) {
		f.withObjects(2)
		f.store.edit(func(objects map[string][]byte) { other = maps.Clone(objects) })
	})
	withFixture(t, func(t *testing.T, f *fixture) {
		p := f.withObjects(1)
		f.store.edit(func(objects map[string][]byte) { maps.Copy(objects, other) })
		stored, _ := f.stored()
		require.Len(t, stored.Forks, 1)
		require.Contains(t, stored.Forks[0], p.remote().LastObject)
		stored, offsets := f.stored(p.remote().LastObject)
		require.Empty(t, stored.Forks)
		require.Equal(t, []int64{0}, offsets)
	})
}

func FuzzSummary(f *testing.F) {
	b, err := summary{Key: "k", Topic: Description{Name: "t", Partitions: 1}, End: 1, LastObject: newName(0, 0, objectKind)}.encode()
	require.NoError(f, err)
	f.Add(b)
	f.Fuzz(func(t *testing.T, b []byte) {
		if s, err := decodeSummary(b, "k"); err == nil {
			require.LessOrEqual(t, s.Start, s.End)
			require.Positive(t, s.Topic.Partitions)
		}
	})
}
