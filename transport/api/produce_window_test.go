package api_test

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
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

func TestUnacknowledgedBytesHoldBackOnlyTheirOwnConnection(t *testing.T) {
	w := apitest.New(t, 1)
	logs := &stalledLogs{Logs: apitest.NewLogs(t, w), released: make(chan struct{})}
	deps := w.Handlers.Deps
	deps.Replicas = logs
	w.Handlers = api.New(deps, api.Options{})
	address := apitest.Serve(t, w, func(o *transport.Options) { o.ReplicaLagMax = time.Hour }).Addr("external").String()
	created(t, w, "orders", 1, 1)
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
