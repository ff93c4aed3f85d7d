//go:build integration

package loops

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

func rackOf(node int) string { return fmt.Sprint("rack", node) }

// rackConsumer is a franz-go consumer with default settings, which on its own would stay with a follower for 30 minutes.
type rackConsumer struct {
	t      *testing.T
	topic  string
	client *kgo.Client
	next   int // the value of the next record
}

// roundTrip produces the next value, and checks that it is all that the consumer gets.
func (r *rackConsumer) roundTrip() {
	r.t.Helper()
	ctx := e2e.Context(r.t, time.Minute)
	want := strconv.Itoa(r.next)
	r.next++
	require.NoError(r.t, r.client.ProduceSync(ctx, &kgo.Record{Topic: r.topic, Value: []byte(want)}).FirstErr())
	fetches := r.client.PollFetches(ctx)
	require.NoError(r.t, fetches.Err())
	require.Len(r.t, fetches.Records(), 1)
	require.Equal(r.t, want, string(fetches.Records()[0].Value))
}

func followerBytes(t *testing.T, n *harness.Node) float64 {
	t.Helper()
	return e2e.Metric(t, n, "cordwood_follower_read_bytes_total")
}

// TestConsumersReadFromTheirRack: a consumer moves to the follower in its rack, back to the leader while that follower is cut off or
// stopped, and to the follower again. It gets every record once and in order.
func TestConsumersReadFromTheirRack(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{Rack: rackOf, Settings: "replication: { replica_selector: rack }", Edges: &harness.EdgeOptions{}})
	followers := slices.Clone(c.Nodes)
	for _, rule := range bothRules {
		c.CreateTopic(rule, 1, "commit.rule="+rule)
		c.AwaitInSync(rule)
		leader := c.Leader(rule, 0)
		followers = slices.DeleteFunc(followers, func(n *harness.Node) bool { return n == leader })
	}
	near := followers[0]
	others := c.Others(near)
	var consumers []*rackConsumer
	for _, rule := range bothRules {
		client := e2e.At(t, others[0].External).Client(kgo.ConsumeTopics(rule), kgo.Rack(rackOf(near.ID)))
		consumers = append(consumers, &rackConsumer{t: t, topic: rule, client: client})
	}
	servedByFollower := func() {
		for _, r := range consumers {
			before := followerBytes(t, near)
			e2e.Await(t, time.Minute, "the follower serves "+r.topic, func() error {
				r.roundTrip()
				return e2e.Check(followerBytes(t, near) > before, "no bytes served")
			})
		}
	}
	servedByLeader := func() {
		for _, r := range consumers {
			r.roundTrip()
		}
	}
	servedByFollower()

	for _, other := range others { // clients still reach it
		require.NoError(t, c.Edges.Cut(near.ID, other.ID))
		require.NoError(t, c.Edges.Cut(other.ID, near.ID))
	}
	servedByLeader()
	c.Edges.Heal()
	servedByFollower()

	r, before := consumers[0], followerBytes(t, near)
	want := make([]string, r.next)
	for i := range want {
		want[i] = strconv.Itoa(i)
	}
	e2e.Await(t, time.Minute, "the follower serves the command line", func() error {
		out := c.CLI("consume", r.topic, "--rack", rackOf(near.ID), "-e").RequireExit(0).Stdout
		require.Equal(t, want, strings.Fields(out))
		return e2e.Check(followerBytes(t, near) > before, "no bytes served")
	})

	require.NoError(t, near.Stop(time.Minute))
	servedByLeader()
}
