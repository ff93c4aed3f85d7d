package history

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLateEndTxnExcusesOnlyWhatItCanCause(t *testing.T) {
	both := op(1, 0, 1, send(0, 1, 0), send(0, 2, 2))
	first, second := op(2, 2, 3, poll(at{0, 1, 0})), op(2, 2, 3, poll(at{0, 2, 2}))
	for _, c := range []struct {
		name      string
		txn, read Op
		excusedBy string
	}{
		{"aborted read", failed(both), first, LateCommit},
		{"read of an own record", op(1, 0, 1, send(0, 1, 0), poll(at{0, 1, 0})), first, LateCommit},
		{"lost write", both, second, LateAbort},
		{"duplicate", op(1, 0, 1, send(0, 1, 0)), op(2, 2, 3, poll(at{0, 1, 0}, at{0, 1, 1})), "nothing"},
	} {
		for _, version := range []int{1, 2} {
			for _, late := range []string{"", LateCommit, LateAbort} {
				c.txn.Transaction = &Transaction{Version: version, LateEnd: late}
				r := Check(handMade(c.txn, c.read))
				require.NotEmpty(t, r.Anomalies, c.name)
				require.Equal(t, version == 1 && late == c.excusedBy, r.Exit == ExitOK, "%s, v%d, late %q: %s", c.name, version, late, said(r))
			}
		}
	}
}

func TestAbortedRecordReplacesNothingInCompactedTopic(t *testing.T) {
	const newer = 1 + RecordKeys
	h := handMade(op(1, 0, 1, send(0, 1, 0)), failed(op(1, 2, 3, send(0, newer, 1))), op(2, 4, 5, poll(at{0, 1, 0})))
	h.Header.Topics[0].Compact = true
	kept, aborted := Batch{Values: []int64{1}}, Batch{Base: 1, Last: 1, Values: []int64{newer}, Aborted: true}
	h.Copies = []Copy{{Node: 1, End: 2, High: 2, Batches: []Batch{kept, aborted}},
		{Node: 2, End: 2, High: 2, Batches: []Batch{kept, {Base: 1, Last: 1}}}}
	require.Equal(t, "ok 0", said(Check(h)))

	h.Copies = []Copy{{Node: 1, End: 2, High: 2, Batches: []Batch{{}, aborted}}}
	require.Contains(t, said(Check(h)), "lost-on-node 0 1/0")
}

// Offset 1 is a marker when client 2 passes it, and holds a record after the loss.
func TestPollBeforeLossNeedNotSeeReusedOffset(t *testing.T) {
	h := handMade(op(1, 0, 1, send(0, 1, 0)), op(1, 2, 3, send(0, 2, 2)), op(2, 4, 5, poll(at{0, 1, 0}, at{0, 2, 2})),
		op(3, 7, 8, send(0, 3, 1)), op(4, 9, 10, poll(at{0, 1, 0}, at{0, 3, 1})))
	h.Losses = []Loss{{From: 1, To: 100, At: 6}}
	require.Equal(t, ExitOK, Check(h).Exit)
	h.Losses[0].At = 1
	require.Equal(t, ExitOrder, Check(h).Exit)
}

// Client 2 fetched value 2 before the loss, but first polls it when its offset holds value 3.
func TestPrefetchedRecordMayBePolledAfterItsOffsetWasReused(t *testing.T) {
	h := handMade(op(1, 0, 1, send(0, 1, 0)), op(1, 2, 3, send(0, 2, 1)), op(3, 7, 8, send(0, 3, 1)),
		op(2, 9, 10, poll(at{0, 1, 0}, at{0, 2, 1})), op(4, 11, 12, poll(at{0, 1, 0}, at{0, 3, 1})))
	h.Copies = []Copy{copyOf(1, 1, 3)}
	h.Losses = []Loss{{From: 1, To: 100, At: 6}}
	require.Equal(t, ExitOK, Check(h).Exit, said(Check(h)))
	h.Losses[0].At = 1
	require.Equal(t, ExitLost, Check(h).Exit, "a record that was sent after the report")
}

// Client 2 fetched before the loss, but polls its buffer afterwards and then rewinds.
func TestPrefetchedRecordsMayBePolledAfterTheirLoss(t *testing.T) {
	h := handMade(op(1, 0, 1, send(0, 1, 0)), op(1, 2, 3, send(0, 2, 2)), op(3, 7, 8, send(0, 3, 1)),
		op(2, 9, 10, poll(at{0, 1, 0}, at{0, 2, 2}), poll(at{0, 3, 1})))
	h.Losses = []Loss{{From: 1, To: 100, At: 6}}
	require.Equal(t, ExitOK, Check(h).Exit)
	h.Losses[0].At = 1
	require.Equal(t, ExitOrder, Check(h).Exit)
}
