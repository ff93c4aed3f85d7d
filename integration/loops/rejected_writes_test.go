//go:build integration

package loops

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
	"cordwood/transport/console"
)

// TestRejectedWritesAreReported takes followers away step by step. At each step, the metric, health and the console must name exactly
// the topics in which a producer's acks=all write is rejected.
func TestRejectedWritesAreReported(t *testing.T) {
	e2e.Parallel(t)
	// Node 1 is the only voter, so that the faults of its followers cannot cost the controller.
	c := e2e.Start(t, 3, harness.Options{
		Roles: map[int]string{2: "broker", 3: "broker"}, RaftSettings: []string{"voters: 1"},
		Settings: "replication: { lag_time_max: 3s }", Edges: &harness.EdgeOptions{},
	})
	leader, lagging, dead := c.Node(1), c.Node(2), c.Node(3)
	var topics []string
	for _, configs := range [][]string{
		{"isr", "commit.rule=isr"},
		{"isr-acks3", "commit.rule=isr", "min.acks=3"},
		{"isr-min1", "commit.rule=isr", "min.insync.replicas=1"},
		{"isr-min3", "commit.rule=isr", "min.insync.replicas=3"},
		{"quorum", "commit.rule=quorum"},
		{"quorum-acks3", "commit.rule=quorum", "min.acks=3"},
	} {
		topics = append(topics, configs[0])
		c.CreateTopicOn(configs[0], [][]int32{{1, 2, 3}}, configs[1:]...)
		c.AwaitInSync(configs[0])
	}
	requireRejecting := func(step string, want ...string) {
		t.Helper()
		e2e.Await(t, 30*time.Second, step+": the producer", func() error {
			rejecting, err := rejectingAcksAll(t, leader, topics)
			return errors.Join(err, e2e.Check(slices.Equal(want, rejecting), rejecting))
		})
		e2e.Await(t, 30*time.Second, step+": the reports", func() error {
			reports := reportsOfRejections(t, leader, topics)
			for _, named := range reports {
				if !slices.Equal(want, named) {
					return fmt.Errorf("the producer is rejected by %v, but the reports are %v", want, reports)
				}
			}
			counted := e2e.MetricOrZero(t, leader, `cordwood_acks_all_rejecting_partitions{reason="not_enough_replicas"}`)
			return e2e.Check(counted == float64(len(want)), "the metric is", counted)
		})
	}

	requireRejecting("healthy")

	require.NoError(t, dead.Kill())
	requireRejecting("a dead follower", "isr-acks3", "isr-min3", "quorum-acks3")
	require.Equal(t, 1.0, e2e.Metric(t, leader, "cordwood_under_min_isr_partitions"), "it counts only small ISRs")

	// The follower needs 90 s for this record. Its heartbeats use another connection, so it stays alive.
	require.NoError(t, c.Edges.Set(leader.ID, lagging.ID, harness.Policy{ConnRate: 10_000}))
	require.NoError(t, produceWithAcks(t.Context(), leader, "quorum", strings.Repeat("x", 900_000), 1, time.Second))
	requireRejecting("a dead and a lagging follower", "isr", "isr-acks3", "isr-min3", "quorum", "quorum-acks3")
	require.Equal(t, []int32{int32(dead.ID)}, awaitReason(t, leader, client.NodeDown).Nodes)

	c.Edges.Heal()
	e2e.StartNode(t, dead)
	requireRejecting("repaired")
}

// rejectingAcksAll writes to each topic with acks=all, and returns those that reject it. Any other failure is an error.
func rejectingAcksAll(t *testing.T, leader *harness.Node, topics []string) (rejecting []string, err error) {
	for _, topic := range topics {
		outcome := produceWithAcks(t.Context(), leader, topic, "v", -1, 200*time.Millisecond)
		if errors.Is(outcome, kerr.NotEnoughReplicas) {
			rejecting = append(rejecting, topic)
		} else {
			err = errors.Join(err, outcome)
		}
	}
	return rejecting, err
}

// reportsOfRejections returns the topics that health and each page of the console report as rejecting acks=all.
func reportsOfRejections(t *testing.T, n *harness.Node, topics []string) map[string][]string {
	reports := map[string][]string{"health": nil, "overview": nil, "topic list": nil, "topic page": nil, "replica diagram": nil}
	addDetails := func(report, kind string, details []string) {
		if kind != client.UnderMinISR {
			return
		}
		for _, detail := range details {
			topic, _, _ := strings.Cut(detail, "/")
			reports[report] = append(reports[report], topic)
		}
	}
	addCritical := func(report, topic, level string) {
		if level == client.LevelCritical {
			reports[report] = append(reports[report], topic)
		}
	}
	get := func(path string, out any) { consoleClient{}.must(t, n.HTTP, http.MethodGet, path, nil, out) }

	var health client.Health
	e2e.At(t, n.External).CLI("health", "-o", "json").DecodeJSON(&health)
	for _, r := range health.Reasons {
		addDetails("health", r.Kind, r.Details)
	}
	var overview console.Cluster
	get("/v1/cluster", &overview)
	for _, r := range overview.Health.Reasons {
		addDetails("overview", r.ID, r.Details)
	}
	var list console.Topics
	get("/v1/topics", &list)
	for _, row := range list.Topics {
		addCritical("topic list", row.Name, row.Level)
	}
	for _, topic := range topics {
		var page console.Topic
		get("/v1/topics/"+topic, &page)
		addCritical("topic page", topic, page.Level)
		var diagram console.Survival
		get("/v1/topics/"+topic+"/safety", &diagram)
		addCritical("replica diagram", topic, diagram.Level)
	}
	return reports
}
