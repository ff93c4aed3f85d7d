package controller

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// isrWorld applies commands to the metadata, and passes the deltas to an isrLog.
type isrWorld struct {
	t     *testing.T
	state *metadata.State
	topic record.TopicID
	log   *isrLog
	out   bytes.Buffer
}

func newISRWorld(t *testing.T, nodes int32, assignment ...[]int32) *isrWorld {
	w := &isrWorld{t: t, state: metadata.NewState(), topic: record.NewTopicID()}
	w.log = newISRLog(slog.New(slog.NewTextHandler(&w.out, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}})))
	w.apply(&metadata.SetCluster{ClusterID: "test", Level: metadata.LatestLevel})
	for id := int32(1); id <= nodes; id++ {
		w.start(id)
	}
	w.apply(&metadata.CreateTopics{Topics: []metadata.NewTopic{{
		ID: w.topic, Name: "t", Assignment: assignment, Rule: metadata.RuleISR, Durability: metadata.DurabilityMemory,
		Recovery: metadata.RecoverWaitAll, MinISR: 1,
	}}})
	return w
}

func (w *isrWorld) apply(cmd metadata.Command) {
	w.t.Helper()
	res, delta := w.state.Apply(w.state.Index()+1, cmd)
	require.NoError(w.t, res.Err)
	for _, err := range res.Items {
		require.NoError(w.t, err)
	}
	w.log.onDelta(delta)
}

func (w *isrWorld) broker(id int32) metadata.BrokerEpoch {
	return metadata.BrokerEpoch{ID: id, Epoch: w.state.Image().BrokerEpoch(id)}
}

func (w *isrWorld) start(id int32) {
	w.apply(&metadata.RegisterBroker{BootOK: true, Broker: metadata.Broker{
		ID: id, Incarnation: fmt.Sprint(w.state.Index()), DirectoryID: fmt.Sprint("d", id), MinLevel: 1, MaxLevel: metadata.LatestLevel,
	}})
	w.apply(&metadata.UnfenceBroker{Broker: w.broker(id)})
}

func (w *isrWorld) propose(partition int32, isr ...int32) {
	p := w.state.Image().Partition(record.PartitionID{Topic: w.topic, Partition: partition})
	change := metadata.PartitionChange{
		Partition: p.ID, Leader: p.Leader, LeaderBrokerEpoch: p.LeaderBrokerEpoch, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch,
	}
	for _, id := range isr {
		change.ISR = append(change.ISR, w.broker(id))
	}
	w.apply(&metadata.AlterPartitions{Changes: []metadata.PartitionChange{change}})
}

// logged ends a term, and returns the lines since the last call.
func (w *isrWorld) logged() []string {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	w.log.run(ended)
	defer w.out.Reset()
	return strings.Split(strings.TrimSpace(w.out.String()), "\n")
}

func TestISRChangesAreLoggedWithTheirReasons(t *testing.T) {
	w := newISRWorld(t, 5, []int32{1, 2, 3, 4, 5})
	w.propose(0, 1, 2, 3, 4)
	w.propose(0, 1, 2, 3, 4, 5)
	w.apply(&metadata.ReplicaDamaged{Broker: w.broker(5), Partitions: []record.PartitionID{{Topic: w.topic}}})
	w.apply(&metadata.FenceBrokers{Brokers: []metadata.BrokerEpoch{w.broker(4)}, Draining: true})
	w.start(3)
	w.apply(&metadata.FenceBrokers{Brokers: []metadata.BrokerEpoch{w.broker(1)}})
	line := func(level, from, to, reason string) string {
		return fmt.Sprintf(`level=%s msg="ISR changed" from=%s to=%s reason=%q count=1 partitions=t/0`, level, from, to, reason)
	}
	require.Equal(t, []string{
		line("WARN", `"[1 2 3 4 5]"`, `"[1 2 3 4]"`, "node 5 lags or does not fetch"),
		line("INFO", `"[1 2 3 4]"`, `"[1 2 3 4 5]"`, "node 5 has caught up"),
		line("INFO", `"[1 2 3 4 5]"`, `"[1 2 3 4]"`, "node 5 has a damaged log"),
		line("INFO", `"[1 2 3 4]"`, `"[1 2 3]"`, "node 4 is shutting down"),
		line("INFO", `"[1 2 3]"`, `"[1 2]"`, "node 3 has restarted"),
		line("INFO", `"[1 2]"`, `[2]`, "node 1 is fenced"),
	}, w.logged())
}

func TestFailureOfNodeWithManyPartitionsIsOneLine(t *testing.T) {
	var assignment [][]int32
	for i := range int32(3000) {
		assignment = append(assignment, []int32{1 + i%3, 1 + (i+1)%3, 1 + (i+2)%3})
	}
	w := newISRWorld(t, 3, assignment...)
	w.apply(&metadata.FenceBrokers{Brokers: []metadata.BrokerEpoch{w.broker(3)}})
	require.Equal(t, []string{`level=INFO msg="ISR changed" from="[1 2 3]" to="[1 2]" reason="node 3 is fenced" count=3000 ` +
		`partitions="t/0 t/1 t/2 t/3 t/4 t/5 t/6 t/7 t/8 t/9"`}, w.logged())
}

func TestISRLinesBeyondTheLimitAreCounted(t *testing.T) {
	var assignment [][]int32
	for other := range int32(maxISRLines + 7) {
		assignment = append(assignment, []int32{2 + other, 1})
	}
	w := newISRWorld(t, maxISRLines+8, assignment...)
	w.apply(&metadata.FenceBrokers{Brokers: []metadata.BrokerEpoch{w.broker(1)}})
	lines := w.logged()
	require.Len(t, lines, maxISRLines+1)
	require.Equal(t, `level=WARN msg="ISR changes not logged: too many at once" count=7 uncheckedPartitions=0`, lines[maxISRLines])
}

func TestISRChangesWithinAnIntervalShareALine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newISRWorld(t, 2, []int32{1, 2}, []int32{1, 2}, []int32{1, 2})
		go w.log.run(t.Context())
		for partition := range int32(3) {
			w.propose(partition, 1)
			time.Sleep(isrLogInterval / 10)
		}
		time.Sleep(isrLogInterval)
		synctest.Wait()
		const change = `level=WARN msg="ISR changed" from="[1 2]" to=[1] reason="node 2 lags or does not fetch" `
		require.Equal(t, change+"count=1 partitions=t/0\n"+change+"count=2 partitions=\"t/1 t/2\"\n", w.out.String())
	})
}
