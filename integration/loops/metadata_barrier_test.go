//go:build integration

package loops

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/internal/e2e"
)

// Tests list and export topics right after AwaitMetadata, so no node may still have its temporary topic. The delay between the nodes
// makes the followers apply a deletion later than the controller.
func TestMetadataBarrierLeavesNoTopic(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, e2e.WithRoundTrip(t, 100*time.Millisecond))
	for range 3 {
		c.AwaitMetadata()
		for _, n := range c.Nodes {
			response := e2e.Request(t, n, 9, kmsg.NewPtrMetadataRequest()).(*kmsg.MetadataResponse)
			for _, topic := range response.Topics {
				require.True(t, topic.IsInternal, "node %d still has %s", n.ID, *topic.Topic)
			}
		}
	}
}
