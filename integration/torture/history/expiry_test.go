package history

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// expiringLog is a history in which value n is sent to offset n-1 at time 10n, for n up to 10. Retention keeps four offsets. Client 2 reads
// each record at once, except for those in unread. The replica begins at start.
func expiringLog(start int64, unread []int64, more ...Op) *History {
	h := handMade(more...)
	h.Header.Topics[0].Retains, h.Header.Transactions = 4, false
	replica := Copy{Node: 1, Start: start, End: 10, High: 10}
	for offset := range int64(10) {
		value, sent := offset+1, 10*int(offset+1)
		h.Ops = append(h.Ops, op(1, sent, sent+1, send(0, value, offset)))
		if !slices.Contains(unread, offset) {
			h.Ops = append(h.Ops, op(2, sent+2, sent+3, poll(at{0, value, offset})))
		}
		if offset >= start {
			replica.Batches = append(replica.Batches, Batch{Base: offset, Last: offset, Values: []int64{value}})
		}
	}
	slices.SortStableFunc(h.Ops, byEnd)
	h.Copies = []Copy{replica}
	return h
}

func TestExpiryExcusesOnlyWhatRetentionMayHaveDeleted(t *testing.T) {
	// jump is a consumer that reads one offset, and another one at some later time.
	jump := func(from, to int64, when int) []Op {
		return []Op{op(3, when-2, when-1, poll(at{0, from + 1, from})), op(3, when, when+1, poll(at{0, to + 1, to}))}
	}
	otherTopicExpires := expiringLog(1, nil)
	otherTopicExpires.Header.Topics[0].Retains, otherTopicExpires.Header.Topics[1].Retains = 0, 4
	for name, c := range map[string]struct {
		h    *History
		want string
	}{
		"all that may expire has":              {expiringLog(6, nil), ""},
		"one offset too many has expired":      {expiringLog(7, nil), "lost-on-node"},
		"a topic without retention expired":    {otherTopicExpires, "lost-on-node"},
		"a record was lost, and then expired":  {expiringLog(6, []int64{2}), "lost-write unseen poll-skip"},
		"the first records were lost":          {expiringLog(6, []int64{0, 1}), "lost-write unseen"},
		"a consumer skips what has expired":    {expiringLog(6, nil, jump(0, 6, 200)...), ""},
		"a consumer skips one more":            {expiringLog(6, nil, jump(0, 7, 200)...), "poll-skip"},
		"a consumer skips before the expiry":   {expiringLog(6, nil, jump(0, 6, 95)...), "poll-skip"},
		"a consumer is reset to an older log":  {expiringLog(6, nil, jump(4, 2, 200)...), ""},
		"a consumer goes back without a cause": {expiringLog(6, nil, jump(8, 6, 200)...), "nonmonotonic-poll"},
	} {
		require.NoError(t, c.h.Validate(), name)
		got := Check(c.h)
		require.Equal(t, c.want, kinds(got), "%s:\n%s", name, said(got))
	}
}

// Value 9 replaces value 1, so compaction may remove that. But here the epoch marker of a new leader has taken its offset.
func TestCompactionHidesNoOverwrittenRecord(t *testing.T) {
	ops := []Op{op(1, 0, 1, send(0, 1, 0)), op(1, 2, 3, send(0, 2, 1)), op(1, 4, 5, send(0, 9, 2)), op(1, 6, 7, send(0, 3, 3)),
		op(2, 8, 9, poll(at{0, 2, 1}, at{0, 9, 2}, at{0, 3, 3}))}
	replica := left(1, map[int64]int64{1: 2, 2: 9, 3: 3})
	compacted := Check(compactedOf(ops, replica))
	require.Equal(t, "ok 0", said(compacted))
	require.Equal(t, 1, compacted.CompactedUnread)

	replica.Batches[0].Control = true
	lost := Check(compactedOf(ops, replica))
	require.Equal(t, "lost-write unseen lost-on-node", kinds(lost))
	require.Zero(t, lost.CompactedUnread)
}

// One poll passes value 1, which value 9 has replaced, and value 2, which the cluster reported as lost.
func TestPollMaySkipCompactedAndLostRecordsTogether(t *testing.T) {
	h := compactedOf([]Op{op(1, 0, 1, send(0, 4, 0)), op(1, 2, 3, send(0, 1, 1)), op(1, 4, 5, send(0, 2, 2)), op(1, 6, 7, send(0, 9, 3)),
		op(2, 8, 9, poll(at{0, 4, 0}, at{0, 9, 3}))})
	require.Equal(t, "lost-write unseen int-poll-skip", kinds(Check(h)))
	h.Losses = []Loss{{From: 2, To: 3, At: 5}}
	require.Empty(t, kinds(Check(h)))
}

func TestCoverageAndRetentionSurviveTheFile(t *testing.T) {
	h := expiringLog(6, nil)
	h.Coverage = &Coverage{Requested: 2, Ran: map[string]int{"kill": 3}, NotRun: []NotRun{{"pause", "no time"}}, CoveringSeconds: 40}
	var file bytes.Buffer
	require.NoError(t, Write(&file, h))
	read, err := Read(&file)
	require.NoError(t, err)
	require.Equal(t, h.Coverage, read.Coverage)
	require.Equal(t, h.Header.Topics, read.Header.Topics)
}

func TestEveryKindHasAMeaning(t *testing.T) {
	for _, k := range Kinds {
		require.True(t, strings.HasSuffix(k.Meaning(), "."), k)
	}
}
