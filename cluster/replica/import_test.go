package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/logstore"
)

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
