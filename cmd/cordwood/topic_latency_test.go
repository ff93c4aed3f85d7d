package main

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/clitest"
	"cordwood/transport/client/clienttest"
	"cordwood/transport/dialect"
)

func TestLatencyShowsASteadyProducer(t *testing.T) {
	fast := dialect.SteadyWaits{Buckets: []dialect.WaitBucket{{Low: 0.001, High: 0.002, Weight: 10}}, Max: 0.002,
		WaitedFor: map[int32]float64{2: 0.5}}
	stalled := dialect.SteadyWaits{Buckets: []dialect.WaitBucket{{Low: 0.001, High: 0.002, Weight: 6}, {Low: 0.002, High: 4, Weight: 4}},
		Max: 4, Stalled: 4, WaitedFor: map[int32]float64{2: 0.25, 3: 4}, StalledBy: map[int32]float64{3: 4}}
	steady := &dialect.SteadyLatency{
		SinceStart: dialect.SteadyPeriod{Rules: [3]dialect.SteadyWaits{fast, fast, stalled}, LeaderChanges: 1},
		Recent:     &dialect.SteadyPeriod{Rules: [3]dialect.SteadyWaits{2: stalled}},
		Waiting:    [3]float64{0, 0.001, 4},
	}
	f := clienttest.ThreeNodes(t)
	f.Handle(kmsg.DescribeQuorum, func(r kmsg.Request) kmsg.Response {
		query, _ := dialect.Field(&r.(*kmsg.DescribeQuorumRequest).UnknownTags, dialect.TagAckLatency)
		var report dialect.AckLatency
		if wanted, err := dialect.DecodeSteadyWanted(query); err == nil && wanted.WindowMillis == 30_000 {
			report.Steady = steady
		}
		topic := kmsg.NewDescribeQuorumResponseTopic()
		topic.Topic = "orders"
		topic.UnknownTags.Set(dialect.TagAckLatency, report.Encode())
		resp := r.ResponseKind().(*kmsg.DescribeQuorumResponse)
		resp.Topics = append(resp.Topics, topic)
		return resp
	})
	r := cordwood(t, f.Addr, "", "topic", "latency", "orders", "-q", "--window", "30s")
	require.Zero(t, r.code, r)
	clitest.Golden(t, "topic-latency-steady.txt", r.out)

	for _, window := range []string{"0", "9s", "6m"} {
		require.Equal(t, cli.ExitUsage, cordwood(t, f.Addr, "", "topic", "latency", "orders", "--window", window).code, window)
	}
}
