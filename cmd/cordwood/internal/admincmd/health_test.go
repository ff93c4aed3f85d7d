package admincmd

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/transport/client"
)

func TestHealthListsInternalTopicsLast(t *testing.T) {
	require.Equal(t, []string{"_mine/0 has no leader", "orders/1 has no leader", "__consumer_offsets/0 has no leader"},
		internalTopicsLast(&client.Reason{Details: []string{"__consumer_offsets/0 has no leader", "_mine/0 has no leader",
			"orders/1 has no leader"},
			Partitions: []client.TopicPartition{{Topic: "__consumer_offsets"}, {Topic: "_mine"}, {Topic: "orders", Partition: 1}}}))
}
