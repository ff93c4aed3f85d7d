package replica

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore"
	"cordwood/logstore/record"
)

func TestCountsImportedRecords(t *testing.T) {
	batches := slices.Concat(newBatch(1, 2), record.NewFiller(2, 1000, 0), record.NewEndMarker(record.EndMarker{}), newBatch(3))
	b := appendRequest{ProducePartition: &partition.ProducePartition{Records: batches, Import: &partition.Import{Epoch: 1}}}
	require.EqualValues(t, 3, b.count())
}

func TestReadOnlyTopicKeepsItsRecords(t *testing.T) {
	configured := logstore.LogConfig{RetentionMS: 1, RetentionBytes: 1, Compact: true}
	config := func(i metadata.Import, promotionEpoch int32) logstore.LogConfig {
		partitions := []*metadata.Partition{{ImportEpoch: 1, PromotionEpoch: promotionEpoch}}
		return pauseCleanup(&metadata.Topic{Import: &i, Partitions: partitions}, configured)
	}
	require.Equal(t, logstore.LogConfig{RetentionMS: -1, RetentionBytes: -1}, config(metadata.Import{PauseCompaction: true}, 0))
	require.Equal(t, logstore.LogConfig{RetentionMS: -1, RetentionBytes: -1, Compact: true}, config(metadata.Import{}, 0))
	require.Equal(t, configured, config(metadata.Import{PauseCompaction: true}, 1))
}
