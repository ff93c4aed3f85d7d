//go:build integration && linux

package loops

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/fsm/metadata"
	"cordwood/fsm/promise"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

const zonePartitions = 6

var zones = []string{"z1", "z2", "z3"}

// zonedCluster has three equal racks of consecutive nodes.
type zonedCluster struct {
	*e2e.Cluster
	t     *testing.T
	racks map[string][]*harness.Node
}

// startZoned starts the nodes in random order, and waits until each rack has one voter.
func startZoned(t *testing.T, nodes int, edges *harness.EdgeOptions) *zonedCluster {
	zoneOf := func(node int) string { return zones[(node-1)*len(zones)/nodes] }
	opt := harness.Options{Rack: zoneOf, Edges: edges, Settings: "topics: { internal_partitions: 6 }"}
	c := &zonedCluster{e2e.Prepare(t, nodes, opt), t, map[string][]*harness.Node{}}
	for _, i := range e2e.Random(t).Perm(nodes) {
		n := c.Nodes[i]
		c.racks[zoneOf(n.ID)] = append(c.racks[zoneOf(n.ID)], n)
		require.NoError(t, n.Start())
	}
	for _, n := range c.Nodes {
		require.NoError(t, n.WaitReady(e2e.Context(t, 3*time.Minute)))
	}
	admin := c.Admin()
	e2e.Await(t, e2e.LongWait, "a voter in each rack", func() error {
		cluster, err := admin.Cluster(e2e.Context(t, 5*time.Second))
		if err != nil {
			return err
		}
		var voting []string
		for _, n := range cluster.Nodes {
			if n.Voter {
				voting = append(voting, n.Rack)
			}
		}
		return e2e.Check(len(cluster.Nodes) == nodes && slices.Equal(voting, zones), voting)
	})
	c.awaitHealthy()
	return c
}

func (c *zonedCluster) awaitHealthy() {
	e2e.Await(c.t, e2e.LongWait, "a healthy cluster", func() error {
		r := c.CLI("health")
		return e2e.Check(r.Code == 0, r)
	})
}

func (c *zonedCluster) createTopics() {
	for _, rule := range bothRules {
		c.CLIf("topic create %s --partitions %d -c commit.rule=%[1]s", rule, zonePartitions).RequireExit(0)
	}
}

func (c *zonedCluster) kill(rack string) {
	for _, n := range c.racks[rack] {
		require.NoError(c.t, n.Kill())
	}
}

func (c *zonedCluster) restart(rack string) {
	for _, n := range c.racks[rack] {
		e2e.StartNode(c.t, n)
	}
	c.awaitHealthy()
}

// isolate cuts a rack off from the others or, without proxies, pauses its nodes.
func (c *zonedCluster) isolate(rack string) (heal func()) {
	if c.Edges == nil {
		for _, n := range c.racks[rack] {
			require.NoError(c.t, n.Pause())
		}
		return func() {
			for _, n := range c.racks[rack] {
				require.NoError(c.t, n.Resume())
			}
		}
	}
	for _, inside := range c.racks[rack] {
		for _, other := range c.Nodes {
			if !slices.Contains(c.racks[rack], other) {
				require.NoError(c.t, c.Edges.Cut(inside.ID, other.ID))
				require.NoError(c.t, c.Edges.Cut(other.ID, inside.ID))
			}
		}
	}
	return c.Edges.Heal
}

// predictWritable returns the partitions that topic safety calls safe without a rack.
func (c *zonedCluster) predictWritable(topic, rack string) (writable []int32) {
	var safety struct{ Partitions []client.Safety }
	c.CLIf("topic safety %s --if-rack-down %s -o json", topic, rack).RequireExit(0).DecodeJSON(&safety)
	for _, p := range safety.Partitions {
		if p.Ranges[0].IfDown == promise.FateSafe {
			writable = append(writable, p.Partition)
		}
	}
	return writable
}

func recordPerPartition(topic string) (records []*kgo.Record) {
	for p := range int32(zonePartitions) {
		records = append(records, &kgo.Record{Topic: topic, Partition: p, Value: []byte("x")})
	}
	return records
}

// awaitService waits until a write to every partition, an offset commit and a transaction have succeeded under both rules.
func (c *zonedCluster) awaitService(name string) {
	began, attempt := time.Now(), 0
	e2e.Await(c.t, e2e.LongWait, "service "+name, func() error {
		attempt++
		ctx, cancel := context.WithTimeout(c.t.Context(), 4*time.Second)
		defer cancel()
		producer := c.ManualClient(kgo.TransactionalID(fmt.Sprint(name, attempt)))
		context.AfterFunc(ctx, producer.Close)
		if err := producer.BeginTransaction(); err != nil {
			return err
		}
		var offsets kadm.Offsets
		for _, rule := range bothRules {
			offsets.AddOffset(rule, 0, 1, -1)
			if err := producer.ProduceSync(ctx, recordPerPartition(rule)...).FirstErr(); err != nil {
				return err
			}
		}
		for group := range zonePartitions { // consecutive names reach every coordinator
			if err := kadm.NewClient(producer).CommitAllOffsets(ctx, fmt.Sprint("group", group), offsets); err != nil {
				return err
			}
		}
		return producer.EndTransaction(ctx, kgo.TryCommit)
	})
	c.t.Logf("%s: service after %s", name, time.Since(began).Round(100*time.Millisecond))
}

func TestRackLossIsSurvived(t *testing.T) {
	e2e.OptIn(t, "racks")
	// The proxies between twelve nodes would overload a small machine.
	for nodes, edges := range map[int]*harness.EdgeOptions{6: {}, 12: nil} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			c := startZoned(t, nodes, edges)
			c.createTopics()
			c.awaitService("at first")
			require.NotContains(t, c.CLI("health").Stdout, client.RackCritical)
			for _, rack := range zones {
				c.awaitHealthy()
				for _, rule := range bothRules {
					c.AwaitCertified(rule)
					require.Len(t, c.predictWritable(rule, rack), zonePartitions)
				}
				c.kill(rack)
				c.awaitService("killed " + rack)
				c.restart(rack)
				heal := c.isolate(rack)
				c.awaitService("isolated " + rack)
				heal()
			}
		})
	}
}

func TestRackThatWasDownAtCreationIsReportedAndRepaired(t *testing.T) {
	e2e.OptIn(t, "racks")
	c := startZoned(t, 6, nil)
	c.kill("z3")
	for _, n := range c.racks["z3"] {
		e2e.AwaitFenced(t, c.Nodes[0], n, e2e.LongWait)
	}
	c.createTopics()
	c.awaitService("without z3")
	c.restart("z3")
	for _, command := range []string{"health", "doctor"} {
		output := c.CLI(command, "-o", "json").Stdout
		for _, topic := range []string{"isr", "quorum", metadata.OffsetsTopic, metadata.TransactionsTopic} {
			require.Regexp(t, `without rack z\d, acks=all fails in [^"]* `+topic+`/[^"]*: run cordwood cluster balance`, output)
		}
	}
	require.Positive(t, e2e.Metric(t, c.Nodes[c.Info().Controller-1], `cordwood_rack_critical_partitions{rack="z1"}`))

	require.Contains(t, c.CLIf("topic safety isr --if-rack-down z1").RequireExit(0).Stdout, "which stops consumer groups")
	require.Contains(t, c.CLIf("node drain --rack z1 --dry-run").RequireExit(8).Stdout, "refuses acks=all while this rack is stopped")
	require.Contains(t, c.CLIf("node drain --rack z4").Stderr, `no node is in rack "z4"`)

	predicted := map[string][]int32{}
	for _, rule := range bothRules {
		predicted[rule] = c.predictWritable(rule, "z1")
	}
	c.kill("z1")
	for _, rule := range bothRules {
		producer := c.ManualClient(kgo.DisableIdempotentWrite(), kgo.ProduceRequestTimeout(time.Second), kgo.MetadataMinAge(time.Second))
		var written []int32
		for _, r := range producer.ProduceSync(e2e.Context(t, 10*time.Second), recordPerPartition(rule)...) {
			if r.Err == nil {
				written = append(written, r.Record.Partition)
			}
		}
		require.ElementsMatch(t, predicted[rule], written, rule)
	}
	c.restart("z1")

	c.CLI("cluster", "balance").RequireExit(0)
	e2e.Await(t, e2e.LongWait, "no critical rack", func() error {
		r := c.CLI("health")
		return e2e.Check(r.Code == 0 && !strings.Contains(r.Stdout, client.RackCritical), r)
	})
	require.Regexp(t, `1,2 +drained +0 +yes`, c.CLIf("node drain --rack z1").RequireExit(0).Stdout)
	c.kill("z1")
	c.awaitService("after the balance")
}

// criticalRack is a scenario of TestAlertsAndDashboards.
func (r *alertRun) criticalRack() {
	r.c = e2e.Start(r.t, 3, harness.Options{Rack: func(node int) string { return zones[node/3] }})
	r.prometheus.Scrape(mainJob, r.c.Cluster)
	r.fires("RackCritical", "rack", "z1")
}
