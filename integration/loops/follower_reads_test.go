//go:build integration

package loops

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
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
	ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
	defer cancel()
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
	v, ok, err := n.Metric(t.Context(), "cordwood_follower_read_bytes_total")
	require.NoError(t, err)
	require.True(t, ok)
	return v
}

// TestConsumersReadFromTheirRack: a consumer moves to the follower in its rack, back to the leader while that follower is cut off or
// stopped, and to the follower again. It gets every record once and in order.
func TestConsumersReadFromTheirRack(t *testing.T) {
	c := start(t, 3, harness.Options{Rack: rackOf, Settings: "replication: { replica_selector: rack }", Edges: &harness.EdgeOptions{}})
	followers := slices.Clone(c.Nodes)
	for _, rule := range bothRules {
		topic(t, c, rule, 1, "commit.rule="+rule)
		inSync(t, c, rule)
		leader := describe(t, c, rule)[0].Leader
		followers = slices.DeleteFunc(followers, func(n *harness.Node) bool { return n.ID == leader })
	}
	near := followers[0]
	others := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *harness.Node) bool { return n == near })
	var consumers []*rackConsumer
	for _, rule := range bothRules {
		client, err := kgo.NewClient(kgo.SeedBrokers(others[0].External), kgo.ConsumeTopics(rule), kgo.Rack(rackOf(near.ID)))
		require.NoError(t, err)
		t.Cleanup(client.Close)
		consumers = append(consumers, &rackConsumer{t: t, topic: rule, client: client})
	}
	servedByFollower := func() {
		for _, r := range consumers {
			before := followerBytes(t, near)
			eventually(t, time.Minute, "the follower serves "+r.topic, func() bool {
				r.roundTrip()
				return followerBytes(t, near) > before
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
	eventually(t, time.Minute, "the follower serves the command line", func() bool {
		out := cordwood(t, c, []int{0}, "consume", r.topic, "--rack", rackOf(near.ID), "-e")
		require.Equal(t, want, strings.Fields(out))
		return followerBytes(t, near) > before
	})

	require.NoError(t, near.Stop(time.Minute))
	servedByLeader()
}
