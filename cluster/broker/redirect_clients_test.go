package broker

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
	"cordwood/transport/api/apitest"
)

func TestOnlyAReplacedLeaderHasASuccessor(t *testing.T) {
	w := apitest.New(t, 1, 2, 3)
	res, err := w.Propose(t.Context(), &metadata.CreateTopics{Topics: []metadata.NewTopic{
		{ID: record.NewTopicID(), Name: "orders", Assignment: [][]int32{{1, 2}, {3, 2}}},
		{ID: record.NewTopicID(), Name: "single", Assignment: [][]int32{{2}}},
	}})
	require.NoError(t, err)
	require.Equal(t, []error{nil, nil}, res.Items)
	before := w.Image()
	w.Fence(1)
	require.True(t, hasSuccessor(before, w.Image(), 1))
	w.Fence(2)
	require.False(t, hasSuccessor(before, w.Image(), 2), "its partition is offline")
	require.False(t, hasSuccessor(before, w.Image(), 3), "it still leads")
}
