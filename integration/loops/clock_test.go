//go:build integration

package loops

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

const (
	wrongClockBy  = 30 * 24 * time.Hour
	clockRecords  = 100
	fastRetention = "storage: { disk_stop: 1MiB, reserve_file: 1MiB, retention_check_interval: 100ms }"
)

// clockProbe has a topic "kept" with the default retention, and a topic "sized" whose deletions show that retention has run.
type clockProbe struct {
	*e2e.Cluster
	t      *testing.T
	client *kgo.Client
}

func newClockProbe(t *testing.T, nodes int) *clockProbe {
	p := &clockProbe{Cluster: e2e.Start(t, nodes, harness.Options{Settings: fastRetention}), t: t}
	p.client = p.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(50*time.Millisecond), kgo.RecordDeliveryTimeout(30*time.Second))
	p.CreateTopic("kept", nodes, "message.timestamp.type=LogAppendTime")
	p.CreateTopic("sized", nodes, "retention.bytes=0")
	p.produce("kept", clockRecords)
	p.AwaitInSync("kept")
	return p
}

// produce writes n records to each partition.
func (p *clockProbe) produce(topic string, n int) {
	var records []*kgo.Record
	for i := range n * len(p.Nodes) {
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(i % len(p.Nodes)), Value: []byte("v")})
	}
	require.NoError(p.t, p.client.ProduceSync(p.t.Context(), records...).FirstErr())
}

// logStarts returns the log start offsets of a topic, or nil during an election.
func (p *clockProbe) logStarts(topic string) (starts []int64) {
	listed, err := kadm.NewClient(p.client).ListStartOffsets(p.t.Context(), topic)
	if err != nil || listed.Error() != nil {
		return nil
	}
	listed.Each(func(o kadm.ListedOffset) { starts = append(starts, o.Offset) })
	return starts
}

// requireNothingDeleted lets every leader apply retention, and checks that "kept" is whole.
func (p *clockProbe) requireNothingDeleted() {
	before := p.awaitLogStarts("sized")
	p.produce("sized", 1)
	e2e.Await(p.t, 30*time.Second, "retention by size", func() error {
		starts := p.logStarts("sized")
		return e2e.Check(starts != nil && slices.Min(starts) > slices.Max(before), starts)
	})
	require.Equal(p.t, make([]int64, len(p.Nodes)), p.awaitLogStarts("kept"))
}

func (p *clockProbe) awaitLogStarts(topic string) []int64 {
	get := func() []int64 { return p.logStarts(topic) }
	return e2e.AwaitValue(p.t, 30*time.Second, "leaders", get, func(starts []int64) bool { return starts != nil })
}

func (p *clockProbe) leaders() (nodes []int) {
	for _, partition := range p.Partitions("kept") {
		nodes = append(nodes, int(partition.Leader))
	}
	return nodes
}

func (p *clockProbe) restartWithClock(n *harness.Node, offset time.Duration) {
	require.NoError(p.t, n.Stop(30*time.Second))
	require.NoError(p.t, n.SetClock(offset))
	e2e.StartNode(p.t, n)
}

// awaitBlame waits until health names exactly these nodes in a reason or warning.
func (p *clockProbe) awaitBlame(kind string, nodes ...int32) {
	e2e.Await(p.t, 30*time.Second, fmt.Sprintf("%s names %v", kind, nodes), func() error {
		result := p.CLI("health", "-o", "json")
		var h struct{ Reasons, Warnings []client.Reason }
		if err := json.Unmarshal([]byte(result.Stdout), &h); err != nil {
			return fmt.Errorf("%w: %s", err, result)
		}
		var named []int32
		for _, r := range slices.Concat(h.Reasons, h.Warnings) {
			if r.Kind == kind {
				named = r.Nodes
			}
		}
		return e2e.Check(slices.Equal(named, nodes), h)
	})
}

func TestWrongClockFromBootDeletesNothing(t *testing.T) {
	e2e.Parallel(t)
	p := newClockProbe(t, 3)
	n3 := p.Node(3)
	for _, offset := range []time.Duration{wrongClockBy, -wrongClockBy} {
		p.restartWithClock(n3, offset)
		p.awaitBlame(client.ClocksDiffer, 3)
		require.InDelta(t, offset.Seconds(), e2e.Metric(t, n3, "cordwood_clock_skew_seconds"), 3)
		p.AwaitInSync("kept")
		p.produce("kept", 1)
		p.requireNothingDeleted()
		require.NotContains(t, p.leaders(), 3)
	}
	require.NoError(t, n3.SetClock(0))
	p.awaitBlame(client.ClocksDiffer)
	p.awaitBlame(client.ClockUnchecked)
	e2e.AwaitValue(t, time.Minute, "node 3 leads again", p.leaders, func(leaders []int) bool { return slices.Contains(leaders, 3) })
	p.requireNothingDeleted()
}

func TestControllerWhoseClockJumpsGivesUpLeadership(t *testing.T) {
	e2e.Parallel(t)
	p := newClockProbe(t, 3)
	controller := p.Info().Controller
	require.NoError(t, p.Node(controller).SetClock(-wrongClockBy))
	p.awaitBlame(client.ClocksDiffer, int32(controller))
	p.produce("sized", 1) // by that clock these records are a month ahead
	e2e.AwaitValue(t, 30*time.Second, "other leaders", p.leaders, func(leaders []int) bool { return !slices.Contains(leaders, controller) })
	p.requireNothingDeleted()
}

func TestOnlyVoterWaitsAfterAStartFarAhead(t *testing.T) {
	e2e.Parallel(t)
	p := newClockProbe(t, 1)
	n := p.Node(1)
	for range 2 { // a restart does not end the wait
		p.restartWithClock(n, wrongClockBy)
		p.awaitBlame(client.ClockUnchecked, 1)
		require.InDelta(t, 1, e2e.Metric(t, n, "cordwood_clock_waiting"), 0)
		p.requireNothingDeleted()
	}
	require.Contains(t, e2e.ReadFile(t, n.LogFile()), "waiting before anything is deleted by time")

	require.NoError(t, n.SetClock(0))
	p.awaitBlame(client.ClockUnchecked)
	p.CLI("topic", "alter", "kept", "-c", "retention.ms=1").RequireExit(0)
	e2e.Await(t, 30*time.Second, "retention by time", func() error {
		starts := p.logStarts("kept")
		return e2e.Check(slices.Equal(starts, []int64{clockRecords}), starts)
	})
}
