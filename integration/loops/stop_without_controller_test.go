//go:build integration

package loops

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/torture/workload"
)

// A stopping leader acknowledges only committed writes. Without followers none commits, and such writes must not spoil the shutdown.
func TestLeaderWithPendingWritesStopsCleanlyWithoutAController(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{})
	c.CreateTopicOn("orders", [][]int32{{1, 2, 3}})
	w := c.StartWriterWith(workload.WriterOptions{Topic: "orders", Tag: "w", Rate: 200,
		Client: []kgo.Opt{kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()}})
	require.NoError(t, w.WaitAcked(t.Context(), 20))
	require.NoError(t, c.Kill(c.Others(c.Node(1))...))
	e2e.StopNodes(t, c.Node(1))
	code, err := c.Node(1).Wait(t.Context())
	require.NoError(t, err)
	require.Zero(t, code)
}
