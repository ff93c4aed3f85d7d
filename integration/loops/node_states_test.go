//go:build integration && linux

package loops

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/logstore/vfs"
	"cordwood/transport/client"
)

// awaitState waits until node list, asked through another node, shows a node with one of the reasons, and returns that.
func awaitState(t *testing.T, through, n *harness.Node, reasons ...string) (reason string) {
	t.Helper()
	e2e.Await(t, e2e.LongWait, fmt.Sprintf("node %d has one of the reasons %q", n.ID, reasons), func() error {
		result := e2e.At(t, through.External).CLIf("node list -o json")
		if result.Code != 0 {
			return fmt.Errorf("%s", result)
		}
		var list struct {
			Nodes []struct {
				ID        int
				Condition *struct{ Reason string }
			}
		}
		result.DecodeJSON(&list)
		for _, line := range list.Nodes {
			for _, reason = range reasons {
				if line.ID == n.ID && line.Condition != nil && line.Condition.Reason == reason {
					return nil
				}
			}
		}
		return fmt.Errorf("%s", result.Stdout)
	})
	return reason
}

// electPreferred sends the request of kafka-leader-election.sh for a topic's first partition to the controller.
func electPreferred(t *testing.T, controller *harness.Node, topic string) error {
	req := kmsg.NewPtrElectLeadersRequest()
	req.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: topic, Partitions: []int32{0}}}
	resp := e2e.Request(t, controller, 2, req).(*kmsg.ElectLeadersResponse)
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// TestHungMetadataLogOfAnIdleNode follows a node that has no record to write from its freeze to its return.
func TestHungMetadataLogOfAnIdleNode(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{})
	victim := victimOf(t, c, anyBroker)
	other := c.Others(victim)[0]
	healthy := e2e.At(t, other.External, c.Others(victim)[1].External)
	for _, rule := range bothRules {
		c.CreateTopicOn(rule, replicasFrom(c, victim), "commit.rule="+rule)
		c.AwaitInSync(rule)
		c.AwaitCertified(rule)
		c.Send(rule, 0, "before")
	}
	ledByAnother := func(p client.Partition) bool { return p.Leader >= 0 && int(p.Leader) != victim.ID }

	require.NoError(t, victim.SetRules(vfs.Rule{Freeze: true}))
	change := 0
	e2e.Await(t, e2e.LongWait, "health names the node", func() error {
		change++ // a node reads its rules only every 50 ms, so it may still store the first change
		healthy.CLIf("topic alter isr -c retention.ms=%d --timeout 2s", 1_000_000_000+change)
		out := healthy.CLIf("health --timeout 2s").Stdout
		named := regexp.MustCompile(fmt.Sprintf(`node-stuck .*node %d is (stuck|out) .*metadata log`, victim.ID))
		return e2e.Check(named.MatchString(out), out)
	})
	controller := c.Node(healthy.Info().Controller)
	for _, rule := range bothRules {
		e2e.AwaitPartitions(t, other, rule, e2e.LongWait, "another node leads", ledByAnother)
		require.ErrorIs(t, electPreferred(t, controller, rule), kerr.EligibleLeadersNotAvailable)

		create := kmsg.NewPtrCreateTopicsRequest()
		create.Topics = []kmsg.CreateTopicsRequestTopic{{
			Topic: "new-" + rule, NumPartitions: -1, ReplicationFactor: -1,
			ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicasFrom(c, victim)[0]}},
			Configs:           []kmsg.CreateTopicsRequestTopicConfig{{Name: "commit.rule", Value: new(rule)}},
		}}
		require.Zero(t, e2e.Request(t, controller, 5, create).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode)
		e2e.AwaitPartitions(t, controller, "new-"+rule, e2e.LongWait, "its first leader is another node", func(p client.Partition) bool {
			return ledByAnother(p) && p.LeaderEpoch == 0
		})
	}

	awaitState(t, other, victim, "suspended")
	series := fmt.Sprintf(`cordwood_node_state{broker="%d",reason="suspended",state="out"}`, victim.ID)
	require.Equal(t, 1, int(e2e.Metric(t, controller, series)))
	_, err := e2e.TryRequest(e2e.Context(t, e2e.LongWait), victim, 12, kmsg.NewPtrMetadataRequest())
	require.Error(t, err, "a client gets no old metadata")
	for _, rule := range bothRules {
		healthy.Send(rule, 0, "during")
	}

	require.NoError(t, victim.SetRules())
	awaitState(t, other, victim, "recent-stall")
	require.True(t, victim.Running())
	for _, rule := range bothRules {
		c.AwaitInSync(rule)
		c.AwaitInSync("new-" + rule)
		require.Equal(t, []string{"0:before", "1:during"}, c.CommittedValues(rule))
	}
	resting := c.CLIf("health --exit-when-healthy --timeout 1m").RequireExit(0).Stdout
	require.Regexp(t, fmt.Sprintf(`node-demoted .*node %d is resting`, victim.ID), resting)
}

// TestDrainedNodeLeadsOnlyIfTold kills a leader whose next replica is drained.
func TestDrainedNodeLeadsOnlyIfTold(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{})
	leader := victimOf(t, c, anyBroker)
	drained, well := c.Others(leader)[0], c.Others(leader)[1]
	controller := c.Node(c.Info().Controller)
	for _, rule := range bothRules {
		c.CreateTopicOn(rule, replicasFrom(c, leader), "commit.rule="+rule)
		c.CreateTopicOn("drained-"+rule, replicasFrom(c, drained), "commit.rule="+rule)
		c.AwaitInSync(rule)
		c.AwaitCertified(rule)
	}
	c.CLIf("node drain %d --timeout 1m", drained.ID).RequireExit(0)
	awaitState(t, well, drained, "drained")
	require.Regexp(t, fmt.Sprintf(`node-demoted .*node %d is relieved \(drained\)`, drained.ID),
		c.CLIf("health --exit-when-healthy --timeout 1m").RequireExit(0).Stdout)
	epochs := map[string]int32{}
	for _, rule := range bothRules {
		require.ErrorIs(t, electPreferred(t, controller, "drained-"+rule), kerr.EligibleLeadersNotAvailable)
		epochs[rule] = c.Partitions(rule)[0].LeaderEpoch
	}

	require.NoError(t, leader.Kill())
	for _, rule := range bothRules {
		for _, n := range c.Others(leader) { // the command line may ask either
			led := e2e.AwaitPartitions(t, n, rule, e2e.LongWait, "the node that is well leads", func(p client.Partition) bool {
				return int(p.Leader) == well.ID && len(p.ISR) == 2
			})
			require.Equal(t, epochs[rule]+1, led[0].LeaderEpoch, "no other node has led in between")
		}
	}
	elect := func() e2e.Result { return c.CLIf("partition elect isr/0 --to %d", drained.ID) }
	told := elect().RequireExit(0)
	e2e.Await(t, e2e.LongWait, "the warning", func() error {
		err := e2e.Check(strings.Contains(told.Stderr, fmt.Sprintf("node %d is relieved", drained.ID)), told)
		if err != nil { // the command leaves it out if the controller takes more than a second
			told = elect()
		}
		return err
	})
}

// TestPartitionOutsideLeaderRacksIsNamed follows the command that health prints.
func TestPartitionOutsideLeaderRacksIsNamed(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{Rack: zoneOfNode})
	c.CreateTopicOn("far", [][]int32{{1, 2}, {2, 3}})
	c.CLIf("topic alter far -c leader.racks=z3").RequireExit(0)
	remedy := regexp.MustCompile(`far/0 has no replica in a listed rack: cordwood (partition move far/0 --to [0-9,]+)`)
	health := c.CLIf("health --exit-when-healthy --timeout 1m").RequireExit(0).Stdout
	require.Regexp(t, remedy, health)
	require.NotContains(t, health, "far/1")
	require.Regexp(t, remedy, c.CLIf("doctor --timeout 1m").Stdout) // the controller has a tenth of that to report

	c.CLI(strings.Fields(remedy.FindStringSubmatch(health)[1])...).RequireExit(0)
	c.AwaitEverywhere("far", e2e.LongWait, "the listed rack leads", func(p client.Partition) bool { return p.Leader == 3 })
	require.NotContains(t, c.CLIf("health --exit-when-healthy --timeout 1m").RequireExit(0).Stdout, "outside-leader-racks")
}

// TestTopicsAreCreatedAndFoundThroughAFrozenController sends its requests to a controller that leads no partition, so that nothing resets
// the connections before it is suspended.
func TestTopicsAreCreatedAndFoundThroughAFrozenController(t *testing.T) {
	e2e.Exclusive(t, "on a disk that other clusters keep busy, the other nodes are no witnesses")
	c := e2e.Start(t, 3, harness.Options{})
	victim := victimOf(t, c, theController) // only voters can replace it
	require.NoError(t, victim.SetRules(vfs.Rule{Freeze: true}))
	defer func() { require.NoError(t, victim.SetRules()) }()

	var topic string
	attempt := 0
	e2e.Await(t, e2e.LongWait, "a creation outlasts the controller", func() error {
		attempt++ // a node reads its rules only every 50 ms, so it may still store the first topics
		topic = fmt.Sprint("new-", attempt)
		create := kmsg.NewPtrCreateTopicsRequest()
		create.TimeoutMillis = int32(e2e.LongWait.Milliseconds())
		create.Topics = []kmsg.CreateTopicsRequestTopic{{
			Topic: topic, NumPartitions: -1, ReplicationFactor: -1,
			ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{int32(c.Others(victim)[0].ID)}}},
		}}
		resp := e2e.Request(t, victim, 5, create)
		require.NotNil(t, resp, "the node has closed the connection")
		require.Zero(t, resp.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode)
		return e2e.Check(c.Node(e2e.At(t, c.Others(victim)[0].External).Info().Controller) != victim, "it is still the controller")
	})
	for range 5 { // the command line picks a node for each request
		require.NotContains(t, c.CLIf("topic describe %s -o name", topic).RequireExit(0).Stderr, "offsets of")
	}
	c.CLIf("topic describe never-created").RequireExit(4)
}
