//go:build integration && linux

package loops

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

const (
	// redirectTimeout is when the network heals if the clients have not moved. Without a redirect a consumer never does.
	redirectTimeout = 30 * time.Second
	// metadataMinAge is how long franz-go keeps the metadata that it loaded at startup, even after an error.
	metadataMinAge = 5 * time.Second
)

// TestCutOffLeaderRedirectsClients cuts a leader off from the other nodes, but not from its clients. It measures the time from the
// election of a successor until a producer has its first acknowledgement, and a consumer that record. The clients are franz-go with
// default settings.
func TestCutOffLeaderRedirectsClients(t *testing.T) {
	e2e.Parallel(t)
	needNamespaces(t)
	rng := e2e.Random(t)
	table := resultTable(t, "round", "cut off", "replaced in", "then acknowledged in", "then consumed in")
	nw := newNetwork(t, 3)
	c := e2e.Start(t, 3, harness.Options{Host: nw.address, Command: nw.exec})
	c.CreateTopic("loop", 3)
	var acked, consumed []time.Duration
	for round := range e2e.Rounds(1) {
		for _, kind := range []string{"leader", "leader and controller"} {
			c.AwaitInSync("loop")
			f := armed(t, c, kind, rng.IntN(3))
			var partition int32
			for p := range f.led {
				partition = int32(p)
			}
			e := newEcho(t, c, partition)
			for began := time.Now(); time.Since(began) < metadataMinAge; {
				e.verify(t, <-e.send(t.Context()))
			}
			began := time.Now()
			nw.cutFromNodes(t, f.victim.ID, len(c.Nodes))
			done := e.send(t.Context())
			f.await(t)
			elected := time.Now()
			for len(done) == 0 && time.Since(elected) < redirectTimeout {
				require.NoError(t, harness.Sleep(t.Context(), pollInterval))
			}
			assert.Len(t, done, 1, "%s cut off: it holds a client until the network heals", kind)
			nw.heal(t, f.victim.ID)
			r := <-done
			e.verify(t, r)
			acked, consumed = append(acked, r.acked.Sub(elected)), append(consumed, r.consumed.Sub(elected))
			table.Add(round, kind, elected.Sub(began), r.acked.Sub(elected), r.consumed.Sub(elected))
			e.close()
			f.close()
			f.awaitRejoined(t)
			require.NoError(t, c.WaitReady(t.Context(), 30*time.Second))
		}
	}
	t.Logf("after the election, acknowledged: %s; consumed: %s", Spread(acked), Spread(consumed))
}

// TestCutOffLeaderServesCommittedRecords pauses two of three nodes, which the third cannot tell from being cut off. A new consumer must
// still find it and read.
func TestCutOffLeaderServesCommittedRecords(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{})
	last := c.Nodes[0]
	c.CreateTopicOn("loop", [][]int32{{1, 2, 3}})
	c.AwaitInSync("loop")
	e2e.Await(t, 30*time.Second, "node 1 leads", func() error {
		p := c.Partitions("loop")[0]
		return e2e.Check(int(p.Leader) == last.ID, p)
	})
	e := newEcho(t, c, 0)
	r := <-e.send(t.Context())
	e.verify(t, r)
	e.close()

	mark := c.MarkLogs()
	for _, n := range c.Nodes[1:] {
		require.NoError(t, n.Pause())
	}
	c.AwaitLog(mark, 30*time.Second, "node 1 redirects clients", func(l e2e.LogLine) bool {
		return l.Node == last && strings.Contains(l.Msg, "redirecting the clients")
	})
	consumer := e2e.At(t, last.External).Client(kgo.Dialer(dialOnly(last)), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"loop": {0: kgo.NewOffset().AtStart()}}))
	ctx := e2e.Context(t, redirectTimeout)
	var got []*kgo.Record
	for len(got) == 0 && ctx.Err() == nil {
		got = consumer.PollFetches(ctx).Records() // fetch errors are expected while the leader hides from every client
	}
	require.Len(t, got, 1)
	require.Equal(t, r.sent.Value, got[0].Value)
}

// echo is a producer and a consumer of one partition.
type echo struct {
	producer, consumer *kgo.Client
	partition          int32
	next               int64 // the offset of the next record
}

func newEcho(t *testing.T, c *e2e.Cluster, partition int32) *echo {
	t.Helper()
	e := &echo{partition: partition, next: c.Partitions("loop")[partition].HighWatermark}
	e.producer = c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	e.consumer = c.Client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"loop": {partition: kgo.NewOffset().At(e.next)}}))
	return e
}

func (e *echo) close() {
	e.producer.Close()
	e.consumer.Close()
}

// echoResult is what became of one record.
type echoResult struct {
	sent            *kgo.Record
	received        []*kgo.Record
	acked, consumed time.Time
	err             error
}

// send produces a record and consumes it in the background.
func (e *echo) send(ctx context.Context) <-chan echoResult {
	done := make(chan echoResult, 1)
	r := echoResult{sent: &kgo.Record{Topic: "loop", Partition: e.partition, Value: strconv.AppendInt(nil, e.next, 10)}}
	go func() {
		ctx, cancel := context.WithTimeout(ctx, 3*redirectTimeout)
		defer cancel()
		var producer sync.WaitGroup
		var produceErr error
		producer.Go(func() {
			produceErr = e.producer.ProduceSync(ctx, r.sent).FirstErr()
			r.acked = time.Now()
		})
		for len(r.received) == 0 && r.err == nil {
			fetches := e.consumer.PollFetches(ctx)
			r.received, r.consumed, r.err = fetches.Records(), time.Now(), fetches.Err()
		}
		producer.Wait()
		r.err = errors.Join(produceErr, r.err)
		done <- r
	}()
	return done
}

// verify checks that the record was acknowledged and consumed once, at the next offset.
func (e *echo) verify(t *testing.T, r echoResult) {
	t.Helper()
	require.NoError(t, r.err)
	require.Len(t, r.received, 1)
	require.Equal(t, []any{e.next, e.next, r.sent.Value}, []any{r.sent.Offset, r.received[0].Offset, r.received[0].Value})
	e.next++
}

// cutFromNodes silently drops every packet between a node and the other nodes. Clients still reach it.
func (n *network) cutFromNodes(t *testing.T, id, nodes int) {
	t.Helper()
	var others []string
	for other := 1; other <= nodes; other++ {
		if other != id {
			others = append(others, n.address(other))
		}
	}
	e2e.Exec(t, "ip", "netns", "exec", n.space(id), "nft", fmt.Sprintf(
		"add table inet cut; add chain inet cut in { type filter hook input priority 0; }; "+
			"add chain inet cut out { type filter hook output priority 0; }; "+
			"add rule inet cut in ip saddr { %[1]s } drop; add rule inet cut out ip daddr { %[1]s } drop", strings.Join(others, ", ")))
}
