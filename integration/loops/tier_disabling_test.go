//go:build integration && linux

package loops

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/internal/e2e"
)

func TestTierDisablingKeepsWhatAnyReplicaHas(t *testing.T) {
	e2e.OptIn(t, "tiering")
	e2e.Parallel(t)
	for name, leader := range map[string]int{"follower": 1, "leader": 3} {
		t.Run("a "+name+" has a new disk", func(t *testing.T) {
			c := startTiered(t, 3)
			c.createKept()
			c.Send("orders", 0, "deleted", "a")
			c.DeleteRecords("orders", 0, 1)
			c.BeginTransaction("orders", "aborted")(kgo.TryAbort)
			c.upload("b")
			replaced := c.Node(3)
			e2e.StopNodes(t, replaced)
			require.NoError(t, replaced.Wipe())
			e2e.StartNode(t, replaced)
			c.AwaitInSync("orders")
			c.AwaitCertified("orders")
			c.elect("orders", c.Node(leader))
			c.Send("orders", 0, "c")
			require.Equal(t, segmentName(5), localSegments(t, replaced, "orders")[0])

			c.AlterConfig("orders", "remote.log.delete.on.disable", "true")
			c.AlterConfig("orders", "remote.storage.enable", "false")
			e2e.AwaitEqual(t, 1, func() int { return len(c.storedKeys("")) })
			for range 2 {
				c.elect("orders", replaced)
				require.Equal(t, []string{"1:a", "4:b", "5:c"}, c.CommittedValues("orders"))
				c.restart()
			}
		})
	}
}
