//go:build integration && linux

package loops

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// setSeeds replaces cluster.join of a stopped node.
func setSeeds(t *testing.T, n *harness.Node, seeds ...*harness.Node) {
	var addresses []string
	for _, seed := range seeds {
		addresses = append(addresses, `"`+seed.Gossip+`"`)
	}
	config := regexp.MustCompile(`join: \[.*\]`).ReplaceAllString(e2e.ReadFile(t, n.ConfigFile()), "join: ["+strings.Join(addresses, ", ")+"]")
	require.NoError(t, os.WriteFile(n.ConfigFile(), []byte(config), 0o600))
}

// Two clusters have the same name, and one lists a seed of the other.
func TestBlankNodeJoinsOnlyTheClusterOfItsSeeds(t *testing.T) {
	e2e.OptIn(t, "racks")
	nodes := e2e.Prepare(t, 6, harness.Options{}).Nodes
	seed, other, blank := nodes[0], nodes[1], nodes[2:]
	for _, n := range []*harness.Node{seed, other} {
		setSeeds(t, n, n)
		e2e.StartNode(t, n)
	}
	e2e.StopNodes(t, other)
	setSeeds(t, other, other, seed)
	e2e.StartNode(t, other)
	for _, n := range blank {
		setSeeds(t, n, seed)
		e2e.StartNode(t, n)
	}
	e2e.During(t, 3*time.Second, func() {
		require.Len(t, e2e.At(t, seed.External).Info().Nodes, 1+len(blank))
		require.Len(t, e2e.At(t, other.External).Info().Nodes, 1)
	})
}
