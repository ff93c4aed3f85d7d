//go:build integration && linux

package loops

import (
	"context"
	endian "encoding/binary"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/internal/frame"
	"cordwood/logstore/record"
)

const (
	crowdFor    = 15 * time.Second // of each load
	crowdMemory = 1 << 30          // of each node's container
	crowdRate   = 200              // records per second of the normal producer
	crowdSlows  = 5.0              // times the p99 without a crowd
)

// TestCrowdTakesNothingFromOthers overloads one node in several ways, while a normal producer and a normal consumer go on. No overload
// may cause an error, fence a node, or slow the normal clients down much.
func TestCrowdTakesNothingFromOthers(t *testing.T) {
	e2e.OptIn(t, "overload")
	rng := e2e.Random(t)
	table := resultTable(t, "round", "crowd", "node", "sent", "p50 before", "p99 before", "p50", "p99", "times", "longest", "memory",
		"verdict")
	t.Log(floodPriority)
	for round := range e2e.Rounds(1) {
		c := e2e.Start(t, 3, harness.Options{Command: containers(t, 3, crowdMemory)})
		c.CreateTopic("normal", 3)
		c.CreateTopic("crowd", 3)
		c.AwaitInSync("normal")
		c.AwaitInSync("crowd")
		warm(t, c)
		w := c.StartWriter("normal", fmt.Sprintf("r%d", round), crowdRate)
		read := follow(t, c, "normal")
		require.NoError(t, w.WaitAcked(t.Context(), 2*crowdRate), "connections and caches are warm")
		mark := c.MarkLogs()
		for _, l := range sieges {
			node := c.Nodes[rng.IntN(3)]
			s := slowRound{w: w}
			before := s.window(t, crowdFor/3, nil)
			end := l.begin(t, node)
			during := s.window(t, crowdFor, nil)
			memory := e2e.Metric(t, node, "process_resident_memory_bytes")
			sent := end()
			times := p99Ratio(before, during)
			verdict := "ok"
			require.Less(t, memory, float64(crowdMemory), l.name)
			require.True(t, node.Running(), "%s ended node %d", l.name, node.ID)
			switch {
			case l.reportOnly:
				verdict = "reported only"
			case times > crowdSlows:
				verdict = "slow"
				t.Errorf("%s: p99 %s, %.1f times as long", l.name, percentile(during, 0.99), times)
			}
			table.Add(round, l.name, node.ID, fmt.Sprintf("%d MB", sent/1e6), fine(percentile(before, 0.5)), fine(percentile(before, 0.99)),
				fine(percentile(during, 0.5)), fine(percentile(during, 0.99)), fmt.Sprintf("%.1f", times), fine(percentile(during, 1)),
				fmt.Sprintf("%.0f MB", memory/1e6), verdict)
		}
		v := c.StopAndVerify("normal", w)
		v.RequireOK(t)
		read.stop(t, w.Acked())
		require.Empty(t, e2e.Events(c.LogsSince(mark), "BrokerFenced"))
		require.NoError(t, c.Close())
	}
}

// warm fills the page cache of each container, as it is in a node that has run for a while. On a virtual machine the first use of a page
// takes longer than all that is measured here.
func warm(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	c.CreateTopic("warm", 1)
	fill(t, c, "warm", crowdMemory)
	c.AwaitInSync("warm")
}

var sieges = []flood{
	{name: "frames that stand still", clients: 600, together: true, client: func() func(context.Context, net.Conn) error {
		return func(_ context.Context, conn net.Conn) error {
			if err := begin(conn, 1<<20, 64<<10); err != nil {
				return err
			}
			_, err := io.ReadAll(conn)
			return err
		}
	}},
	{name: "producers on slow links", clients: 520, together: true, client: func() func(context.Context, net.Conn) error {
		frame := produceFrame(record.CodecNone, 1<<20-200)
		return func(ctx context.Context, conn net.Conn) error {
			pause := 200*time.Millisecond + rand.N(800*time.Millisecond) // each link has a speed of its own
			for at := 0; at < len(frame); at += 32 << 10 {
				if _, err := conn.Write(frame[at:min(at+32<<10, len(frame))]); err != nil {
					return err
				}
				if err := harness.Sleep(ctx, pause); err != nil {
					return err
				}
			}
			return readResponse(conn)
		}
	}},
	{name: "fetches of a million partitions", clients: 4, together: true, client: func() func(context.Context, net.Conn) error {
		req := kmsg.NewPtrFetchRequest()
		req.SetVersion(12)
		req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.SessionEpoch = 60_000, 1, 1<<20, -1
		topic := kmsg.NewFetchRequestTopic()
		topic.Topic = "crowd"
		for i := range int32(350_000) {
			p := kmsg.NewFetchRequestTopicPartition()
			p.Partition = i % 3
			topic.Partitions = append(topic.Partitions, p)
		}
		req.Topics = append(req.Topics, topic)
		return exchange(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1))
	}},
	{name: "batches that unpack to 250 MB", clients: 40, together: true, client: func() func(context.Context, net.Conn) error {
		return exchange(produceFrame(record.CodecZstd, 250_000_000))
	}},
	{name: "frames of 90 MB", clients: 16, together: true, client: func() func(context.Context, net.Conn) error {
		return func(_ context.Context, conn net.Conn) error {
			if err := begin(conn, 90_000_000, 89_000_000); err != nil {
				return err
			}
			_, err := io.ReadAll(conn)
			return err
		}
	}},
	// This burst is 520 MB of valid records, which normal clients have to queue behind. It is last, so that its write-back slows no other.
	{name: "slow uploads that finish at once", clients: 520, together: true, reportOnly: true, client: finishTogether},
}

// finishTogether returns clients that each spread a request of 1 MiB over the time until the next common deadline.
func finishTogether() func(context.Context, net.Conn) error {
	const period = crowdFor / 3
	frame, start := produceFrame(record.CodecNone, 1<<20-200), time.Now()
	pieces := slices.Collect(slices.Chunk(frame, 32<<10))
	return func(ctx context.Context, conn net.Conn) error {
		deadline := start.Add(time.Since(start).Truncate(period) + period)
		for i, piece := range pieces {
			if err := harness.Sleep(ctx, time.Until(deadline)/time.Duration(len(pieces)-i)); err != nil {
				return err
			}
			if _, err := conn.Write(piece); err != nil {
				return err
			}
		}
		return readResponse(conn)
	}
}

// exchange sends these frames, each after the previous response.
func exchange(frames ...[]byte) func(context.Context, net.Conn) error {
	return func(_ context.Context, conn net.Conn) error {
		for _, frame := range frames {
			if _, err := conn.Write(frame); err != nil {
				return err
			}
			if err := readResponse(conn); err != nil {
				return err
			}
		}
		return nil
	}
}

// p99Ratio is how many times as long the 99th percentile got.
func p99Ratio(before, during []time.Duration) float64 {
	return float64(percentile(during, 0.99)) / float64(percentile(before, 0.99))
}

// begin sends the first bytes of a produce request of the given size.
func begin(conn net.Conn, size, first int) error {
	head := endian.BigEndian.AppendUint32(nil, uint32(size))
	head = append(head, 0, 0, 0, 9, 0, 0, 0, 1, 0xff, 0xff) // Produce 9 without a client id
	if _, err := conn.Write(head); err != nil {
		return err
	}
	chunk := make([]byte, 64<<10)
	for left := first; left > 0; left -= len(chunk) {
		if _, err := conn.Write(chunk[:min(left, len(chunk))]); err != nil {
			return err
		}
	}
	return nil
}

// readResponse reads one response.
func readResponse(conn net.Conn) error {
	_, err := frame.Read(conn, math.MaxInt32)
	return err
}

// produceFrame returns a request with one batch of one record of zeros.
func produceFrame(codec int8, size int) []byte {
	records := []record.NewRecord{{Value: make([]byte, size)}}
	h := record.NewHeader(0, records)
	body := record.AppendRecord(nil, &records[0], 0, h.BaseTimestamp)
	if codec == record.CodecZstd {
		w, _ := zstd.NewWriter(nil) // fails only for bad options
		body = w.EncodeAll(body, nil)
		h.Attributes = int16(record.CodecZstd)
	}
	req := kmsg.NewPtrProduceRequest()
	req.SetVersion(9)
	req.Acks, req.TimeoutMillis = -1, 30_000
	topic, p := kmsg.NewProduceRequestTopic(), kmsg.NewProduceRequestTopicPartition()
	topic.Topic, p.Records = "crowd", record.AppendBatch(nil, h, body)
	topic.Partitions = append(topic.Partitions, p)
	req.Topics = append(req.Topics, topic)
	return kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)
}

// follower is a normal consumer of one topic.
type follower struct {
	client *kgo.Client
	seen   atomic.Int64
	end    context.CancelFunc
	done   chan struct{}
}

func follow(t *testing.T, c *e2e.Cluster, topic string) *follower {
	t.Helper()
	client := c.Client(kgo.ConsumeTopics(topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	ctx, end := context.WithCancel(context.Background())
	f := &follower{client: client, end: end, done: make(chan struct{})}
	go func() {
		defer close(f.done)
		for ctx.Err() == nil {
			f.seen.Add(int64(client.PollFetches(ctx).NumRecords()))
		}
	}()
	return f
}

// stop waits until the consumer has seen at least n records, and ends it.
func (f *follower) stop(t *testing.T, n int) {
	t.Helper()
	e2e.AwaitValue(t, 30*time.Second, fmt.Sprintf("the consumer has seen %d records", n), f.seen.Load,
		func(seen int64) bool { return seen >= int64(n) })
	f.end()
	<-f.done
	f.client.Close()
}
