package scenarios

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const ms = time.Millisecond

// steady returns n records, one every 10 ms. ack maps the time a record was due to its acknowledgement; negative: none.
func steady(n int, ack func(due time.Duration) time.Duration) (writes []write) {
	for i := range n {
		w := write{due: time.Duration(i) * 10 * ms}
		if at := ack(w.due); at >= 0 {
			w.acked, w.ackedAt, w.offset = true, at, int64(i)
		}
		writes = append(writes, w)
	}
	return writes
}

func prompt(due time.Duration) time.Duration { return due + ms }

// stalled acknowledges promptly, except that records due in the span wait for its end.
func stalled(s span) func(time.Duration) time.Duration {
	return func(due time.Duration) time.Duration {
		if s.contains(due) {
			return s.to
		}
		return prompt(due)
	}
}

// stopped acknowledges nothing from a time on.
func stopped(from time.Duration) func(time.Duration) time.Duration {
	return func(due time.Duration) time.Duration {
		if due >= from {
			return -1
		}
		return prompt(due)
	}
}

func TestLatencyAndOutage(t *testing.T) {
	fault := span{1000 * ms, 7000 * ms}
	oneFails := func(due time.Duration) time.Duration {
		if due == 2000*ms {
			return -1
		}
		return prompt(due)
	}
	tests := []struct {
		name    string
		ack     func(time.Duration) time.Duration
		want    []string // p50, p99, max, no acks for
		outages []Outage
	}{
		{"idle time is no outage", prompt, []string{"1.0ms", "1.0ms", "1.0ms", "1.0ms"}, []Outage{}},
		{"a stall delays every record that is due in it", stalled(span{1000 * ms, 5000 * ms}),
			[]string{"1.0s", "3.9s", "4.0s", "4.0s"}, []Outage{{1000, 4000, true}}},
		{"a stall that outlasts the fault counts in full", stalled(span{6000 * ms, 7900 * ms}),
			[]string{"1.0ms", "1.8s", "1.9s", "1.9s"}, []Outage{{6000, 1900, true}}},
		{"a stall after the fault is only listed", stalled(span{7000 * ms, 7500 * ms}),
			[]string{"1.0ms", "1.0ms", "1.0ms", "1.0ms"}, []Outage{{7000, 500, true}}},
		{"unacknowledged records rank last", stopped(5000 * ms),
			[]string{"1.0ms", "never", "never", ">4.0s"}, []Outage{{5000, 4000, false}}},
		{"no acknowledgement at all", stopped(0), []string{"never", "never", "never", ">9.0s"}, []Outage{{0, 9000, false}}},
		{"the next acknowledgement ends the wait of a failed record", oneFails, []string{"1.0ms", "1.0ms", "never", "11ms"}, []Outage{}},
		{"a slow but steady partition has short outages", func(due time.Duration) time.Duration { return due + 500*ms },
			[]string{"500ms", "500ms", "500ms", "10ms"}, []Outage{{0, 500, true}}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			row := measure(isrOf3, steady(800, tt.ack), loss{}, fault, 9000*ms)
			require.Equal(t, tt.want, row.Cells()[3:7])
			require.Equal(t, tt.outages, row.Outages)
		})
	}
}

func TestLoss(t *testing.T) {
	writes := steady(10, stopped(80*ms)) // records 0 to 7 are acknowledged, at these offsets
	found := func(sequences ...int) map[int]bool {
		set := map[int]bool{}
		for _, s := range sequences {
			set[s] = true
		}
		return set
	}
	tests := []struct {
		name       string
		read       readBack
		lost       []int
		unreadable int
		cell       string
	}{
		{"unacknowledged records may be missing", readBack{found: found(0, 1, 2, 3, 4, 5, 6, 7), readEnd: 8, logEnd: 8}, nil, 0, "0"},
		{"or present", readBack{found: found(0, 1, 2, 3, 4, 5, 6, 7, 9), readEnd: 9, logEnd: 9}, nil, 0, "0"},
		{"overwritten records are lost", readBack{found: found(0, 1, 2, 5, 6, 7, 8, 9), readEnd: 20, logEnd: 20}, []int{3, 4}, 0, "2"},
		{"records beyond the leader's log are lost", readBack{found: found(0, 1, 2, 3, 4), readEnd: 5, logEnd: 5}, []int{5, 6, 7}, 0, "3"},
		{"records above the high watermark are unknown", readBack{found: found(0, 1, 2, 3, 4, 5), readEnd: 6, logEnd: 8}, nil, 2, "unknown"},
		{"a partial count is not a total", readBack{found: found(0, 1, 2, 3, 4), readEnd: 5, logEnd: 7}, []int{7}, 2, "unknown"},
		{"an uncommitted tail hides nothing", readBack{found: found(0, 1, 2, 3, 4, 5, 6, 7), readEnd: 8, logEnd: 10}, nil, 0, "0"},
		{"no leader", readBack{err: errors.New("no leader")}, nil, 8, "unknown"},
		{"an interrupted read", readBack{found: found(0, 1), readEnd: 8, logEnd: 8, err: errors.New("timeout")}, nil, 6, "unknown"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			l := compare(writes, tt.read)
			require.Equal(t, tt.lost, l.lost)
			row := measure(isrOf3, writes, l, span{0, 100 * ms}, 100*ms)
			require.Equal(t, tt.unreadable, row.Unreadable)
			require.Equal(t, tt.cell, row.lostText())
			require.Equal(t, tt.cell == "unknown", row.UnknownReason != "")
		})
	}
}

func TestTimelineGroupsRecordsByDueTime(t *testing.T) {
	writes := steady(25, stalled(span{150 * ms, 400 * ms}))
	writes[24] = write{due: writes[24].due}
	require.Equal(t, []Step{
		{Records: 10, Acknowledged: 10, Lost: 1, MaxMillis: 1},
		{Records: 10, Acknowledged: 10, Lost: 2, MaxMillis: 250},
		{Records: 5, Acknowledged: 4, MaxMillis: 200},
	}, timeline(writes, []int{9, 10, 11}))
}
