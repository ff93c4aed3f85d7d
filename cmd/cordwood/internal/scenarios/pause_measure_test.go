package scenarios

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

var isrStream = Stream{Client: Franz, Subject: "isr"}

func TestCellHasTheLongestWaitsThatOverlapTheWindow(t *testing.T) {
	acked := func(due, at time.Duration) write { return write{due: due, acked: true, ackedAt: at} }
	type deliveries = map[int]time.Duration
	tests := []struct {
		name      string
		writes    []write
		delivered deliveries
		want      Cell
	}{
		{"each wait has its own record", []write{acked(110*ms, 150*ms), acked(120*ms, 150*ms)}, deliveries{0: 150 * ms, 1: 190 * ms},
			Cell{Ack: 40 * ms, AckDue: 10 * ms, Delivery: 70 * ms, DeliveryDue: 20 * ms}},
		{"waits before and after are ignored", []write{acked(0, 90*ms), {due: 200 * ms}}, deliveries{0: 90 * ms}, Cell{}},
		{"a wait counts in full", []write{acked(50*ms, 900*ms)}, deliveries{0: 950 * ms},
			Cell{Ack: 850 * ms, AckDue: -50 * ms, Delivery: 900 * ms, DeliveryDue: -50 * ms}},
		{"never acknowledged", []write{{due: 100 * ms}, acked(110*ms, 120*ms)}, deliveries{0: 130 * ms, 1: 130 * ms},
			Cell{Ack: Never, Delivery: 30 * ms}},
		{"never delivered", []write{acked(100*ms, 120*ms)}, nil, Cell{Ack: 20 * ms, Delivery: Never}},
		{"failed", []write{{due: 100 * ms, err: errors.New("refused")}}, nil,
			Cell{Ack: Never, Delivery: Never, Errors: 1, FirstError: "refused"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			tt.want.Stream = isrStream
			o := observation{Stream: isrStream, writes: tt.writes, delivered: tt.delivered}
			require.Equal(t, tt.want, o.cell(span{100 * ms, 200 * ms}))
		})
	}
}

func TestLossIsCountedPerPartition(t *testing.T) {
	writes := []write{{acked: true, partition: 0}, {acked: true, partition: 1}, {acked: true, partition: 1, offset: 1}}
	read := readBack{partition: 1, found: map[int]bool{1: true}, readEnd: 1, logEnd: 1}
	require.Equal(t, loss{lost: []int{2}}, compare(writes, read))
}

func TestFailedCommitsAreCountedAndRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStream(Stream{Client: Franz, Subject: OffsetCommits}, time.Now())
		commit := func(context.Context, []*kgo.Record) error {
			if time.Since(s.origin) < 3*pollInterval {
				return errors.New("no coordinator")
			}
			return nil
		}
		s.start(t.Context(), startCommitter(commit, func() {}, s.consumption), probeRate)
		defer s.producer.close()
		time.Sleep(2 * pollInterval)
		require.EqualError(t, s.checkComplete(pollInterval), "franz-go, offset commits: record 0 is not acknowledged")
		time.Sleep(time.Second)
		require.NoError(t, s.checkComplete(time.Second))
		want := Cell{Stream: s.Stream, Ack: 3 * pollInterval, Errors: 3, FirstError: "no coordinator"}
		require.Equal(t, want, s.observe(time.Second).cell(span{0, time.Second}))
	})
}

func TestRelayReportsOutcomesAndDeliveries(t *testing.T) {
	const script = `read key; echo "acked $key 3 7"; echo "read $key"
		read key; echo "error gone"; echo "failed $key too late"; cat >/dev/null`
	s := newStream(isrStream, time.Now())
	c, err := Relay{Client: "sh", Command: []string{"sh", "-c", script}}.connect(nil, "orders", s.consumption)
	require.NoError(t, err)
	s.start(t.Context(), c, fullRate)
	defer s.producer.close()
	end := s.producer.due(2)
	require.NoError(t, poll(t.Context(), time.Minute, func(context.Context) error { return s.checkComplete(end) }))
	o := s.observe(end)
	require.Equal(t, write{due: s.producer.due(0), acked: true, ackedAt: o.writes[0].ackedAt, partition: 3, offset: 7}, o.writes[0])
	require.EqualError(t, o.writes[1].err, "too late")
	require.Equal(t, []error{errors.New("gone")}, o.errs)
	require.Len(t, o.delivered, 1)
}
