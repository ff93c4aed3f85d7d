//go:build integration

package loops

import (
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

// requireLimit checks that health and the metrics of a single node agree on the state of a limit, and returns health's text about it.
func requireLimit(t *testing.T, c *e2e.Cluster, limit, kind string) string {
	t.Helper()
	state := map[string]float64{client.LimitNear: 1, client.LimitReached: 2}[kind]
	e2e.Await(t, 20*time.Second, fmt.Sprintf("%s in state %v", limit, state), func() error {
		got := e2e.Metric(t, c.Node(1), fmt.Sprintf("cordwood_limit_state{limit=%q}", limit))
		return e2e.Check(got == state, got)
	})
	health := c.CLI("health", "-o", "json")
	require.Equal(t, kind == client.LimitReached, health.Code != 0, "%s", health)
	var h struct{ Reasons, Warnings []client.Reason }
	health.DecodeJSON(&h)
	found := append(h.Reasons, h.Warnings...)
	if kind == "" {
		require.Empty(t, found)
		return ""
	}
	require.Len(t, found, 1)
	require.Equal(t, kind, found[0].Kind)
	require.Contains(t, found[0].Details[0], "node 1: ")
	require.Contains(t, found[0].Details[0], limit)
	return found[0].Details[0]
}

func TestProducerStateLimitWarnsThenDelaysUntilStatesExpire(t *testing.T) {
	e2e.Parallel(t)
	const limit = "limits.producer_states_max"
	c := e2e.Start(t, 1, harness.Options{Settings: "limits: { producer_states_max: 5 }"})
	c.CreateTopic("t", 1)
	producer := func() *kgo.Client { return c.ManualClient(kgo.DefaultProduceTopic("t")) }
	produce := func(cl *kgo.Client) (int64, error) {
		r, err := cl.ProduceSync(e2e.Context(t, time.Minute), &kgo.Record{Value: []byte("v")}).First()
		return r.Offset, err
	}
	var known *kgo.Client
	for _, kind := range []string{"", "", "", client.LimitNear, client.LimitReached} {
		known = producer()
		_, err := produce(known)
		require.NoError(t, err)
		requireLimit(t, c, limit, kind)
	}

	delayed, done := producer(), make(chan error, 1)
	var delayedOffset int64
	go func() {
		var err error
		delayedOffset, err = produce(delayed)
		done <- err
	}()
	e2e.Await(t, 20*time.Second, "a delayed batch", func() error {
		rejected := e2e.MetricOrZero(t, c.Node(1), `cordwood_request_errors_total{api="Produce",error="NOT_ENOUGH_REPLICAS"}`)
		return e2e.Check(rejected > 0, rejected)
	})
	offset, err := produce(known)
	require.NoError(t, err)
	require.EqualValues(t, 5, offset)

	c.CLI("cluster", "config", "producer.id.expiration.ms=1000").RequireExit(0)
	require.NoError(t, <-done)
	require.EqualValues(t, 6, delayedOffset)
	requireLimit(t, c, limit, "")
}

func TestExpiredProducersStayForgottenAfterARestart(t *testing.T) {
	e2e.Parallel(t)
	const producers = 20
	c := e2e.Start(t, 3, harness.Options{})
	topics := []string{"isr", "quorum"}
	for _, rule := range topics {
		c.CreateTopic(rule, 1, "commit.rule="+rule)
		for range producers {
			e2e.SendBatch(t, c.ManualClient(), rule, 0, "a")
		}
		c.CLIf("topic delete-records %s --before %d --yes", rule, producers).RequireExit(0) // an empty log keeps its old snapshot
	}
	states := func() float64 { return c.MetricSum(`cordwood_limit_used{limit="limits.producer_states_max"}`) }
	e2e.AwaitEqual(t, float64(producers*len(topics)*len(c.Nodes)), states)

	c.CLI("cluster", "config", "producer.id.expiration.ms=1000").RequireExit(0)
	e2e.AwaitEqual(t, 0, states)
	c.CLI("cluster", "config", "--unset", "producer.id.expiration.ms").RequireExit(0) // the next sweep is now ten minutes away

	for _, n := range c.Nodes {
		e2e.StopNodes(t, n)
		e2e.StartNode(t, n)
		require.Zero(t, states(), "after a clean restart of node %d", n.ID)
		require.NoError(t, n.Kill())
		e2e.StartNode(t, n)
		require.Zero(t, states(), "after a crash of node %d", n.ID)
	}
}

func TestTransactionalIDLimitIsTheDocumentedOneAndWarnsFirst(t *testing.T) {
	e2e.Parallel(t)
	const limit = "transactions.max_ids"
	c := e2e.Start(t, 1, harness.Options{Settings: "transactions: { max_ids: 5 }\ntopics: { internal_partitions: 1 }"})
	initialize := func(id int) error {
		_, _, err := c.ManualClient(kgo.TransactionalID(fmt.Sprint("checkpoint-", id))).ProducerID(t.Context())
		return err
	}
	for id, kind := range []string{"", "", "", client.LimitNear, client.LimitReached} {
		require.NoError(t, initialize(id))
		if text := requireLimit(t, c, limit, kind); kind != "" {
			require.Contains(t, text, "transactions.id_expiration")
		}
	}
	require.ErrorIs(t, initialize(5), kerr.PolicyViolation)
	require.NoError(t, initialize(0), "no id was expired to make space")
}

func TestConnectionLimitIsDiagnosedAndLiftedWhileReached(t *testing.T) {
	e2e.Parallel(t)
	const limit = "limits.connections_max"
	c := e2e.Start(t, 1, harness.Options{Settings: "limits: { connections_max: 100 }"})
	c.CLI("cluster", "config", "limits.state_policy=name").RequireExit(0) // or new connections would replace idle ones
	frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID("app")).AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 1)
	connect := func() bool {
		conn, err := net.Dial("tcp", c.Node(1).External)
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		require.NoError(t, conn.SetDeadline(time.Now().Add(20*time.Second)))
		if _, err = conn.Write(frame); err == nil {
			_, err = conn.Read(make([]byte, 1))
		}
		return err == nil
	}
	open := 0
	for ; open < 80; open++ {
		require.True(t, connect())
	}
	requireLimit(t, c, limit, client.LimitNear)
	e2e.Await(t, 20*time.Second, "100 connections", func() error {
		for open < 100 && connect() {
			open++
		}
		return e2e.Check(open == 100, open)
	})
	require.False(t, connect())
	requireLimit(t, c, limit, client.LimitReached)

	c.CLI("cluster", "config", "max.connections=200").RequireExit(0)
	requireLimit(t, c, limit, "")
	require.True(t, connect())
}
