//go:build integration

package loops

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

func TestCommandsOnEveryNodeIncludeControllerOnlyNodes(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{Roles: map[int]string{1: "controller"}, Settings: "access: { mode: report }"})
	controller := c.Node(1)
	c.CLIf("topic create recognizable").RequireExit(0)
	c.AwaitCertified("recognizable")
	verdicts := func(exit int) (byNode []string) {
		var view struct{ Nodes []client.NodeScrub }
		c.CLIf("cluster scrub -o json").RequireExit(exit).DecodeJSON(&view)
		for _, n := range view.Nodes {
			byNode = append(byNode, n.Verdict)
		}
		return byNode
	}
	require.Equal(t, []string{client.ScrubIntact, client.ScrubIntact, client.ScrubIntact}, verdicts(0))

	damageRaftEntries(t, controller, "recognizable")
	require.Equal(t, []string{client.ScrubDamaged, client.ScrubIntact, client.ScrubIntact}, verdicts(20))

	require.NoError(t, controller.Kill())
	for _, n := range c.Others(controller) {
		e2e.AwaitFenced(t, n, controller, e2e.LongWait)
	}
	require.Equal(t, []string{client.ScrubUnknown, client.ScrubIntact, client.ScrubIntact}, verdicts(8))
	require.Regexp(t, `\n1 +- +unknown: it is `, c.CLIf("tier status").Stdout)
	var suggested struct{ Silent []int32 }
	c.CLIf("acl suggest -o json").DecodeJSON(&suggested)
	require.Equal(t, []int32{1}, suggested.Silent)
}
