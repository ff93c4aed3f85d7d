//go:build integration && linux

package loops

import (
	"fmt"
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

func awaitVoterIDs(t *testing.T, c *e2e.Cluster, want ...int) {
	e2e.AwaitEqual(t, want, func() (voters []int) {
		for _, n := range c.Info().Nodes {
			if n.Voter {
				voters = append(voters, n.ID)
			}
		}
		return voters
	})
}

// setRoles changes node.roles of a stopped node.
func setRoles(t *testing.T, n *harness.Node, roles string) {
	config := regexp.MustCompile(`(  roles: .*\n)?  data_dir`).ReplaceAllString(e2e.ReadFile(t, n.ConfigFile()),
		"  roles: "+roles+"\n  data_dir")
	require.NoError(t, os.WriteFile(n.ConfigFile(), []byte(config), 0o600))
}

func requireRolesRefused(t *testing.T, n *harness.Node, roles, why string) {
	setRoles(t, n, roles)
	require.NoError(t, n.Start())
	code, err := n.Wait(e2e.Context(t, e2e.LongWait))
	require.NoError(t, err)
	require.NotZero(t, code)
	require.Contains(t, n.LogTail(10), why)
}

// requireBrokersShown checks what Kafka clients learn from a node.
func requireBrokersShown(t *testing.T, n *harness.Node, want ...int32) {
	meta := e2e.Request(t, n, 12, kmsg.NewPtrMetadataRequest()).(*kmsg.MetadataResponse)
	cluster := e2e.Request(t, n, 1, kmsg.NewPtrDescribeClusterRequest()).(*kmsg.DescribeClusterResponse)
	var listed, described []int32
	for _, b := range meta.Brokers {
		listed = append(listed, b.NodeID)
	}
	for _, b := range cluster.Brokers {
		described = append(described, b.NodeID)
	}
	require.Equal(t, want, listed)
	require.Equal(t, want, described)
	require.Subset(t, want, []int32{meta.ControllerID, cluster.ControllerID})
}

func TestRolesTwoBrokersAndTiebreakerSurviveAnyLoss(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{
		Roles: map[int]string{1: "controller"}, Rack: func(node int) string { return zones[node-1] },
		Settings: "topics: { internal_partitions: 2 }",
	})
	awaitVoterIDs(t, c, 1, 2, 3)
	c.CLIf("topic create orders --partitions 8 -c commit.rule=isr -c min.insync.replicas=1").RequireExit(0)
	c.CLIf("topic create payments").RequireExit(0)
	c.AwaitCertified("orders")
	for _, n := range c.Nodes {
		requireBrokersShown(t, n, 2, 3)
	}
	e2e.Await(t, e2e.LongWait, "a healthy cluster", func() error {
		r := c.CLI("health")
		return e2e.Check(r.Code == 0, r)
	})
	require.NotRegexp(t, "skew|rack-critical|unchecked", c.CLI("health").Output())
	require.NotRegexp(t, "not checked|few-voters|listener-missing", c.CLI("doctor").Output())
	c.CLIf("node drain 1 --dry-run").RequireExit(0)
	require.Regexp(t, `\n1 +controller\n`, c.CLI("node", "list").RequireExit(0).Stdout)

	w := c.StartWriter("orders", "w", 200)
	for _, n := range c.Nodes {
		require.NoError(t, n.Kill())
		e2e.AwaitFenced(t, c.Others(n)[0], n, e2e.LongWait)
		e2e.Writers{"orders": w}.AwaitAcked(e2e.Context(t, e2e.LongWait), t, 100)
		c.BeginTransaction("payments", fmt.Sprint("without", n.ID))(kgo.TryCommit)
		c.CommitOffset("readers", "orders", int64(n.ID))
		e2e.StartNode(t, n)
		for _, topic := range []string{"orders", "payments", "__consumer_offsets", "__transaction_state"} {
			c.AwaitInSync(topic)
		}
	}
	c.StopAndVerify("orders", w).RequireOK(t)

	require.NoError(t, c.Node(3).Kill())
	requireRolesRefused(t, c.Node(3), "controller", "needs the broker role while it holds replicas")
	requireRolesRefused(t, c.Node(3), "broker", "only 2 of 3 voters would be left")
	setRoles(t, c.Node(3), "[controller, broker]")
	e2e.StartNode(t, c.Node(3))
	awaitVoterIDs(t, c, 1, 2, 3)
}

func TestRolesDecideWhoVotes(t *testing.T) {
	e2e.OptIn(t, "racks")
	c := e2e.Start(t, 5, harness.Options{Roles: map[int]string{1: "broker", 2: "broker,fallback-controller", 5: "broker"}})
	awaitVoterIDs(t, c, 2, 3, 4)
	restartAs := func(node int, roles string) {
		e2e.StopNodes(t, c.Node(node))
		setRoles(t, c.Node(node), roles)
		e2e.StartNode(t, c.Node(node))
	}
	restartAs(5, "controller")
	awaitVoterIDs(t, c, 3, 4, 5)
	c.CreateTopic("orders", 4)
	restartAs(1, "broker,controller")
	restartAs(3, "broker")
	awaitVoterIDs(t, c, 1, 4, 5)
	c.CLIf("node decommission 5 --yes").RequireExit(0)
	awaitVoterIDs(t, c, 1, 2, 4)
	require.Contains(t, c.CLIf("node decommission 4 --yes").Output(), "raft.voters is 3 and 2 would be left")
	c.CLIf("node decommission 3 --yes").RequireExit(0)
}

func TestRolesHealthIgnoresWipedControllerThatFoundedAnotherCluster(t *testing.T) {
	e2e.OptIn(t, "racks")
	c := e2e.Start(t, 2, harness.Options{Roles: map[int]string{1: "controller", 2: "broker"}})
	controller := c.Node(1)
	require.NoError(t, controller.Kill())
	health := func() string { return e2e.At(t, c.Node(2).External).CLI("health").Stdout }
	e2e.AwaitValue(t, e2e.LongWait, "the loss of the controller", health, regexp.MustCompile("no-controller").MatchString)

	require.NoError(t, os.RemoveAll(controller.DataDir()))
	alone := regexp.MustCompile(`join: \[.*\]`).ReplaceAllString(e2e.ReadFile(t, controller.ConfigFile()), "join: []")
	require.NoError(t, os.WriteFile(controller.ConfigFile(), []byte(alone), 0o600))
	e2e.StartNode(t, controller)
	require.Contains(t, health(), "no-controller")
}
