package txn

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// The topic is deleted and restored while a request that names it is on its way to the coordinator.
func TestTransactionCannotAddAReadOnlyPartition(t *testing.T) {
	w, id := newWorld(t), record.TopicID{1}
	p := w.reach(Empty, 0, 1)
	w.apply(&metadata.DeleteTopics{Topics: []record.TopicID{w.now.Image.Topic("t").ID}})
	w.apply(&metadata.CreateTopics{Topics: []metadata.NewTopic{
		{ID: id, Name: "t", Assignment: [][]int32{{1}}, Import: &metadata.Import{Owner: "test"}},
	}})
	require.Equal(t, failure(kerr.CoordinatorLoadInProgress), w.add(p, 0))
	require.Equal(t, Empty, w.status().State)

	w.apply(&metadata.PromoteImports{Topics: []metadata.ImportRef{{Topic: id, Epoch: 1}}})
	require.Equal(t, failure(nil), w.add(p, 0))
}
