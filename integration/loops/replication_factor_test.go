//go:build integration && linux

package loops

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

func TestMoreReplicasPointOutAWeakMinISR(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{})
	c.CreateTopicOn("orders", [][]int32{{1}})
	warning := c.CLI("topic", "alter", "orders", "-r", "3").RequireExit(0).Stderr
	_, advice, found := strings.Cut(warning, "run: cordwood ")
	require.True(t, found, warning)
	c.AwaitEverywhere("orders", e2e.LongWait, "three replicas", func(p client.Partition) bool {
		return len(p.Present()) == 3 && p.Transition == ""
	})
	awaitMinISR := func(want int32) {
		c.AwaitEverywhere("orders", e2e.LongWait, "min ISR", func(p client.Partition) bool { return p.Info.MinISR == want })
	}
	awaitMinISR(1)

	c.CLI(strings.Fields(advice)...).RequireExit(0)
	awaitMinISR(2)
	require.NotContains(t, c.CLI("topic", "alter", "orders", "-r", "3").RequireExit(0).Stderr, "min.insync.replicas")
}
