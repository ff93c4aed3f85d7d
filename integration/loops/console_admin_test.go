//go:build integration

package loops

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/console"
)

func TestConsoleChangesGroupsAndTopics(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 1, harness.Options{})
	at, user := c.Nodes[0].HTTP, consoleClient{}
	c.CreateUnreplicated("orders", 2)
	began := time.Now().Add(-time.Hour).UnixMilli()
	produceEach(t, c.ManualClient(), 20, func(i int) *kgo.Record {
		return &kgo.Record{Topic: "orders", Partition: int32(i % 2), Timestamp: time.UnixMilli(began + int64(i/2))}
	})
	c.DeleteRecords("orders", 1, 3)
	c.CommitOffset("billing", "orders", 4)

	var group console.Group
	user.must(t, at, "GET", "/v1/groups/billing", nil, &group)
	require.Equal(t, [2]int64{6, 7}, [2]int64{group.Lag, group.Uncommitted})
	require.Equal(t, "7 records in 1 partition without a committed offset", group.LagOmits)

	type plan struct {
		Partitions []struct {
			Topic     string `json:"topic"`
			Partition int32  `json:"partition"`
			From      int64  `json:"from"`
			To        int64  `json:"to"`
		} `json:"partitions"`
	}
	const reset = "/v1/groups/billing/reset"
	preview := func(query string) (p plan, offsets []int64) {
		user.must(t, at, "GET", reset+"?"+query, nil, &p)
		for _, x := range p.Partitions {
			offsets = append(offsets, x.To)
		}
		return p, offsets
	}
	for query, want := range map[string][]int64{
		"to=beginning":                        {0, 3},
		"to=end":                              {10, 10},
		"to=end&topic=orders&partition=1":     {10},
		"to=offset&value=2":                   {2, 3},
		"to=offset&value=99":                  {10, 10},
		"to=shift&value=-3":                   {1},
		fmt.Sprint("to=time&value=", began+5): {5, 5},
		fmt.Sprint("to=time&value=", 2*began): {10, 10},
	} {
		_, offsets := preview(query)
		require.Equal(t, want, offsets, query)
	}
	for _, query := range []string{"to=middle", "to=offset", "to=offset&value=-1"} {
		require.Equal(t, http.StatusBadRequest, user.request(t, at, "GET", reset+"?"+query, nil, nil), query)
	}
	require.Equal(t, e2e.Offsets{"orders/0": 4}, c.GroupOffsets("billing"), "a preview changes nothing")

	beyond, _ := preview("to=end")
	beyond.Partitions[0].To++
	require.Equal(t, http.StatusBadRequest, user.request(t, at, "POST", reset, beyond, nil))

	outdated, _ := preview("to=end")
	c.CommitOffset("billing", "orders", 5)
	require.Equal(t, http.StatusConflict, user.request(t, at, "POST", reset, outdated, nil))
	current, _ := preview("to=beginning")
	leave := c.JoinGroup("billing", "orders")
	require.Equal(t, http.StatusConflict, user.request(t, at, "POST", reset, current, nil))
	require.Equal(t, http.StatusConflict, user.request(t, at, "DELETE", "/v1/groups/billing", nil, nil))
	leave()
	e2e.AwaitEqual(t, http.StatusOK, func() int { return user.request(t, at, "POST", reset, current, nil) })
	require.Equal(t, e2e.Offsets{"orders/0": 0, "orders/1": 3}, c.GroupOffsets("billing"))
	user.must(t, at, "DELETE", "/v1/groups/billing", nil, nil)
	require.Empty(t, c.GroupOffsets("billing"))

	starts := func() [2]int64 {
		first, _ := c.OffsetRange("orders", 0)
		second, _ := c.OffsetRange("orders", 1)
		return [2]int64{first, second}
	}
	require.Equal(t, http.StatusNotFound, user.request(t, at, "DELETE", "/v1/topics/orders/records?partition=", nil, nil))
	user.must(t, at, "DELETE", "/v1/topics/orders/records?partition=1", nil, nil)
	require.Equal(t, [2]int64{0, 10}, starts())
	user.must(t, at, "DELETE", "/v1/topics/orders/records", nil, nil)
	require.Equal(t, [2]int64{10, 10}, starts())
	c.CreateUnreplicated("compacted", 1, "cleanup.policy=compact")
	require.Equal(t, http.StatusConflict, user.request(t, at, "DELETE", "/v1/topics/compacted/records", nil, nil))
}

// TestConsoleAdviceWorksAndTotalsAreTrue loses one node after another, and runs every command that the console advises.
func TestConsoleAdviceWorksAndTotalsAreTrue(t *testing.T) {
	e2e.OptIn(t, "console-checks")
	c := e2e.Start(t, 4, harness.Options{})
	at, user := c.Nodes[0].HTTP, consoleClient{}
	c.CreateTopicOn("orders", [][]int32{{1, 2, 3}, {2, 3, 4}, {4, 1, 2}}, "retention.ms=3600000")

	var topic console.Topic
	user.must(t, at, "GET", "/v1/topics/orders", nil, &topic)
	changed := map[string]string{}
	for _, s := range topic.Settings {
		if s.Value != s.Default {
			changed[s.Name] = s.Default
		}
	}
	require.Equal(t, map[string]string{"retention.ms": "604800000"}, changed, "nobody has set min.insync.replicas")

	// kill returns the advised commands, once the console and the metadata agree that the node is out of every ISR.
	kill := func(n *harness.Node, underReplicated int) (commands []string) {
		require.NoError(t, n.Kill())
		var cluster console.Cluster
		e2e.Await(t, e2e.LongWait, "the console sees the failure", func() error {
			cluster = console.Cluster{}
			user.request(t, at, "GET", "/v1/cluster", nil, &cluster)
			f := cluster.Figures
			settled := f.Offline == 0 && f.Fewer == underReplicated && cluster.Health.Headline == fmt.Sprintf("n%d is down", n.ID)
			return e2e.Check(settled, f, cluster.Health)
		})
		require.Equal(t, len(topic.Partitions), cluster.Figures.Partitions)
		for _, reason := range cluster.Health.Reasons {
			for _, step := range reason.Steps {
				if step.Command != "" {
					commands = append(commands, step.Command)
				}
			}
		}
		return commands
	}
	run := func(command string, more ...string) {
		words := strings.Fields(command)
		require.Equal(t, "cordwood", words[0])
		survivors := e2e.At(t, c.Nodes[0].External)
		if words[1] == "health" {
			survivors.CLI(words[1:]...).RequireExit(0, 10) // 10: unhealthy
			return
		}
		survivors.CLI(append(words[1:], more...)...).RequireExit(0)
	}

	const decommission = "cordwood node decommission 4"
	commands := kill(c.Nodes[3], 2)
	require.Contains(t, commands, decommission)
	for _, command := range slices.DeleteFunc(commands, func(s string) bool { return s == decommission }) {
		run(command)
	}
	run(decommission, "--yes")

	// Three replicas do not fit on two nodes, so a decommission would be refused now.
	for _, command := range kill(c.Nodes[2], 3) {
		require.NotContains(t, command, "decommission")
		run(command)
	}
	require.NotZero(t, e2e.At(t, c.Nodes[0].External).CLI("node", "decommission", "3", "--dry-run").Code)
	var stops console.Stops
	user.must(t, at, "GET", "/v1/nodes/stop", nil, &stops)
	require.Equal(t, "No. 3 partitions would reject writes", stops.Nodes[0].Title, "the metadata log is not one of them")

	require.NoError(t, c.Nodes[2].Wipe()) // the advice for a lost disk
	e2e.StartNode(t, c.Nodes[2])
	c.AwaitInSync("orders")
}
