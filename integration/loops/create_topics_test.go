//go:build integration

package loops

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// TestNodesCreateTheTopicsOfTheirConfiguration starts three nodes at once, all with the same topics.create.
func TestNodesCreateTheTopicsOfTheirConfiguration(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{Settings: `topics: { auto_create: true,
  create: ["huge:2000000:1", "orders:6:3", "four:2:4", "__consumer_offsets:1:1", "state:::compact", "spread:6:1"] }`})
	shape := func(topic string) string {
		c.AwaitTopic(topic)
		partitions := c.Metadata(topic).Partitions
		return fmt.Sprintf("%d:%d:%s", len(partitions), len(partitions[0].Replicas), c.Config(topic, "cleanup.policy"))
	}
	require.Equal(t, "6:3:delete", shape("orders"))
	require.Equal(t, "1:3:compact", shape("state"))
	require.Equal(t, "6:1:delete", shape("spread"))

	awaitLine := func(mark e2e.LogMark, topic, text string) {
		c.AwaitLog(mark, time.Minute, topic+": "+text, func(line e2e.LogLine) bool {
			return strings.Contains(line.Raw, topic) && strings.Contains(line.Raw, text)
		})
	}
	awaitLine(nil, "huge", "correct its entry")
	awaitLine(nil, "__consumer_offsets", "correct its entry")
	awaitLine(nil, "four", "too few nodes have joined: 3, for 4 replicas")

	autoCreate := func(n *harness.Node, topic string) error {
		req := kmsg.NewPtrMetadataRequest()
		req.AllowAutoTopicCreation, req.Topics = true, []kmsg.MetadataRequestTopic{{Topic: &topic}}
		return kerr.ErrorForCode(e2e.Request(t, n, 9, req).(*kmsg.MetadataResponse).Topics[0].ErrorCode)
	}
	for _, n := range c.Nodes {
		require.Equal(t, kerr.LeaderNotAvailable, autoCreate(n, "four"), "a pending topic is not created with the defaults")
	}
	e2e.Await(t, time.Minute, "automatic creation of another topic", func() error { return autoCreate(c.Nodes[0], "other") })
	c.AwaitMetadata()
	require.NotContains(t, c.TopicNames(), "four")

	// A restart leaves existing topics alone, and reports one that differs.
	id := c.Metadata("orders").TopicID
	c.DeleteTopic("spread")
	c.CreateTopic("spread", 2)
	mark := c.MarkLogs()
	e2e.StopNodes(t, c.Nodes[0])
	e2e.StartNode(t, c.Nodes[0])
	awaitLine(mark, "spread", "2 partitions, 3 replicas")
	require.Equal(t, id, c.Metadata("orders").TopicID)
	require.Equal(t, "2:3:delete", shape("spread"))
}
