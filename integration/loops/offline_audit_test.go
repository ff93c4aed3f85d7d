//go:build integration

package loops

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

func TestCommandsOnADataDirectoryAreAudited(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 1, harness.Options{Settings: "audit: {enabled: true}\n"})
	n := c.Node(1)
	e2e.StopNodes(t, n)
	e2e.At(t).CLIf("cluster recover --data %s --accept-loss 7", n.DataDir()).RequireExit(7)
	e2e.At(t).CLIf("cluster recover --data %s --accept-loss 0", n.DataDir()).RequireExit(0)
	e2e.At(t).CLIf("node adopt --data %s --yes", n.DataDir()).RequireExit(0)
	e2e.StartNode(t, n)
	e2e.Await(t, e2e.LongWait, "the records have left the data directory", func() error {
		left, err := filepath.Glob(filepath.Join(n.DataDir(), "cordwood-audit-*"))
		return e2e.Check(err == nil && len(left) == 0, left, err)
	})
	events := c.CLIf("audit").RequireExit(0).Stdout
	require.Equal(t, 1, strings.Count(events, "recover from one surviving node"), events)
	require.Equal(t, 1, strings.Count(events, "adopt a restored data directory"), events)
}
