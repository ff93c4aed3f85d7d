package group

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// importOffset commits as an importer, with a leader epoch of the source.
func (w *world) importOffset(importEpoch int32, offset int64) int16 {
	w.importer = importEpoch
	defer func() { w.importer = metadata.NoImport }()
	req := commitRequest("", -1, offset)
	req.Topics[0].Partitions[0].LeaderEpoch = 9
	return response[*kmsg.OffsetCommitResponse](w, w.send(req)).Topics[0].Partitions[0].ErrorCode
}

func TestImportedOffsetNeverRewindsAGroup(t *testing.T) {
	w := newWorld(t)
	require.Zero(t, w.importOffset(1, 5))
	require.Zero(t, w.importOffset(2, 7))
	require.Equal(t, record.NoEpoch, w.shard.groups["g"].offsets.get("t", 0).epoch)
	w.restart()
	require.Equal(t, kerr.ProducerFenced.Code, w.importOffset(1, 6), "a paused importer wakes after a takeover")
	require.EqualValues(t, 7, w.offset())

	require.Zero(t, w.commit("", -1, 9))
	w.restart()
	require.Equal(t, kerr.PolicyViolation.Code, w.importOffset(2, 8), "a consumer has moved early")
	require.EqualValues(t, 9, w.offset())
}

func TestImportSkipsGroupsInUse(t *testing.T) {
	w := newWorld(t)
	w.stable(1)
	require.Equal(t, kerr.UnknownMemberID.Code, w.importOffset(1, 5))

	w = newWorld(t)
	require.NoError(t, w.txnCommit(txnCommitRequest(1, 9)))
	require.Equal(t, kerr.PolicyViolation.Code, w.importOffset(1, 5))
}

func TestRetentionOfImportedOffsetBeginsAtPromotion(t *testing.T) {
	const day = 24 * time.Hour
	w, id := newWorld(t), record.TopicID{1}
	w.apply(&metadata.CreateTopics{Topics: []metadata.NewTopic{
		{ID: id, Name: "t", Assignment: [][]int32{{1}}, Import: &metadata.Import{Owner: "test"}},
	}})
	after := func(d time.Duration) int64 {
		w.move(d)
		w.shard.Expire(w.now, func(record.TopicID, int64) bool { return false })
		w.settle()
		return w.offset()
	}
	require.Zero(t, w.importOffset(1, 5))
	require.EqualValues(t, 5, after(30*day))
	w.apply(&metadata.PromoteImports{Topics: []metadata.ImportRef{{Topic: id, Epoch: 1}}, Time: w.now.Wall})
	require.EqualValues(t, 5, after(6*day))
	require.EqualValues(t, -1, after(2*day))
}
