package api_test

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/partition"
	"cordwood/transport"
	"cordwood/transport/api"
	"cordwood/transport/api/apitest"
	"cordwood/transport/rpc"
)

// stalledLogs acknowledges acks=all only once released is closed.
type stalledLogs struct {
	*apitest.Logs
	released chan struct{}
	appended atomic.Int32 // requests with acks=all
}

func (l *stalledLogs) Produce(ctx context.Context, req *partition.ProduceRequest) partition.PendingProduce {
	pending := l.Logs.Produce(ctx, req)
	if req.Acks != partition.AcksAll {
		return pending
	}
	l.appended.Add(1)
	return stalledProduce{pending, l.released}
}

type stalledProduce struct {
	partition.PendingProduce
	released <-chan struct{}
}

func (stalledProduce) Ready() bool { return false }

func (p stalledProduce) Wait(ctx context.Context) []partition.ProduceResult {
	select {
	case <-p.released:
	case <-ctx.Done():
	}
	return p.PendingProduce.Wait(ctx)
}

// serveStalledLogs starts a node with one partition of the topic orders.
func serveStalledLogs(t *testing.T) (logs *stalledLogs, address string) {
	w := apitest.New(t, 1)
	logs = &stalledLogs{Logs: apitest.NewLogs(t, w), released: make(chan struct{})}
	deps := w.Handlers.Deps
	deps.Replicas = logs
	w.Handlers = api.New(deps, api.Options{})
	address = apitest.Serve(t, w, func(o *transport.Options) { o.ReplicaLagMax = time.Hour }).Addr("external").String()
	created(t, w, "orders", 1, 1)
	return logs, address
}

func TestUnacknowledgedBytesHoldBackOnlyTheirOwnConnection(t *testing.T) {
	logs, address := serveStalledLogs(t)
	request := func(acks int16) *kmsg.ProduceRequest {
		req := produceOf(acks, "orders", map[int32][]byte{0: batch(strings.Repeat("x", 300_000))})
		req.Version, req.TimeoutMillis = 9, int32(time.Hour.Milliseconds())
		return req
	}

	const requests = 8
	held, err := net.Dial("tcp", address)
	require.NoError(t, err)
	defer func() { _ = held.Close() }()
	var all []byte
	for i := range int32(requests) {
		all = append(all, framed(i, request(partition.AcksAll))...)
	}
	sent := make(chan error, 1)
	go func() {
		_, err := held.Write(all)
		sent <- err
	}()
	require.Eventually(t, func() bool { return logs.appended.Load() > 0 }, time.Minute, time.Millisecond)

	other, err := rpc.Dial(t.Context(), address, rpc.Options{})
	require.NoError(t, err)
	defer func() { _ = other.Close() }()
	for i := range 4 * requests {
		resp, err := other.Do(t.Context(), request(1))
		require.NoError(t, err)
		require.EqualValues(t, 1+i, resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].BaseOffset)
	}
	require.EqualValues(t, 1, logs.appended.Load(), "one request is allowed, although it exceeds the window")

	close(logs.released)
	require.Eventually(t, func() bool { return logs.appended.Load() == requests }, time.Minute, time.Millisecond)
	require.NoError(t, <-sent)
}

// librdkafka sends a request for each partition, and many at a time. After a leadership has moved, rejected and accepted ones alternate.
// If each accepted one had to wait for the acknowledgement of the previous one, the backlog would never end.
func TestRequestsThatEndAtOnceDoNotDelayLaterAppends(t *testing.T) {
	logs, address := serveStalledLogs(t)
	conn, err := net.Dial("tcp", address)
	require.NoError(t, err)
	defer func() { _ = conn.Close() }()

	type outcome struct {
		code   int16
		offset int64
	}
	steps := []struct {
		acks      int16
		partition int32
		records   []byte
		want      outcome
	}{
		{partition.AcksAll, 0, batch("a"), outcome{0, 0}},
		{partition.AcksAll, 7, batch("unknown"), outcome{kerr.UnknownTopicOrPartition.Code, -1}},
		{partition.AcksAll, 0, batch("b"), outcome{0, 1}},
		{1, 0, batch("c"), outcome{0, 2}},
		{partition.AcksAll, 0, batch("d"), outcome{0, 3}},
	}
	for i, step := range steps {
		req := produceOf(step.acks, "orders", map[int32][]byte{step.partition: step.records})
		req.Version, req.TimeoutMillis = 7, int32(time.Hour.Milliseconds())
		_, err := conn.Write(framed(int32(i), req))
		require.NoError(t, err)
	}
	require.Eventually(t, func() bool { return logs.appended.Load() == 3 }, 10*time.Second, time.Millisecond)

	close(logs.released)
	for i, step := range steps {
		var header struct{ Size, CorrelationID int32 }
		require.NoError(t, binary.Read(conn, binary.BigEndian, &header))
		require.EqualValues(t, i, header.CorrelationID)
		body := make([]byte, header.Size-4)
		_, err := io.ReadFull(conn, body)
		require.NoError(t, err)
		resp := kmsg.ProduceResponse{Version: 7}
		require.NoError(t, resp.ReadFrom(body))
		require.Equal(t, "orders", resp.Topics[0].Topic)
		got := resp.Topics[0].Partitions[0]
		require.Equal(t, step.want, outcome{got.ErrorCode, got.BaseOffset}, "request %d", i)
	}
}
