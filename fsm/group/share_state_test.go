package group

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// newShareWorld has the topic t with one partition, and the empty share group g.
func newShareWorld(t testing.TB) (*world, record.PartitionID) {
	w := newWorld(t)
	id := record.PartitionID{Topic: w.topic("t", 1)}
	w.shareBeat("a", 0, "t")
	w.shareBeat("a", -1)
	return w, id
}

func (w *world) readShare(r ShareRead) ShareReadResult {
	return ShareReadResults(response[*kmsg.ReadShareGroupStateResponse](w, w.send(NewShareReadRequest("g", []ShareRead{r}))))[0]
}

// writeShare writes as the leader that got the result of a read.
func (w *world) writeShare(read ShareReadResult, leaderEpoch int32, sequence int64, s ShareSnapshot) *kerr.Error {
	req := NewShareWriteRequest("g", []ShareWrite{{read.ID, leaderEpoch, read.StateEpoch, read.Token, sequence, s}})
	return ShareWriteResults(response[*kmsg.WriteShareGroupStateResponse](w, w.send(req)))[0].Err
}

func (w *world) resetShare(offset int64) int16 {
	resp := response[*kmsg.AlterShareGroupOffsetsResponse](w, w.send(&kmsg.AlterShareGroupOffsetsRequest{
		GroupID: "g", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
			{Topic: "t", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}}},
		},
	}))
	if resp.ErrorCode != 0 {
		return resp.ErrorCode
	}
	return resp.Topics[0].Partitions[0].ErrorCode
}

func (w *world) deleteShareOffsets() {
	w.send(&kmsg.DeleteShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "t"}}})
}

var sampleSnapshot = ShareSnapshot{
	StartOffset: 10, LossEpoch: 2, Epochs: []ShareEpochEnd{{1, 7}},
	Ranges: []ShareRange{{10, 10, ShareAvailable, 2}, {11, 20, ShareAcknowledged, 0}, {25, 26, ShareArchiving, 5}},
}

func TestShareStateSurvivesAFailover(t *testing.T) {
	w, id := newShareWorld(t)
	first := w.readShare(ShareRead{ID: id, LeaderEpoch: 3})
	require.Nil(t, first.Err)
	require.Equal(t, ShareSnapshot{StartOffset: record.NoOffset}, first.ShareSnapshot)
	require.EqualValues(t, record.NoEpoch, first.WriteEpoch)
	w.restart()
	require.Nil(t, w.writeShare(first, 3, 1, sampleSnapshot), "the token is still valid")
	w.restart()

	second := w.readShare(ShareRead{ID: id, LeaderEpoch: 4})
	require.Greater(t, second.Token, first.Token)
	require.Equal(t, ShareReadResult{id, nil, second.Token, first.StateEpoch, 3, sampleSnapshot}, second)
	status, _ := w.shard.Standing("g")
	want := Position{Topic: "t", ID: id.Topic, Offset: 10, Finished: 10, Moved: w.now.Wall, Unsubscribed: true}
	require.Equal(t, []Position{want}, status.Positions)
}

func TestLateShareWritesChangeNothing(t *testing.T) {
	for name, c := range map[string]struct {
		between func(w *world, read ShareReadResult)
		want    *kerr.Error
	}{
		"a later leader": {func(w *world, r ShareReadResult) { w.readShare(ShareRead{ID: r.ID, LeaderEpoch: 4}) }, kerr.FencedLeaderEpoch},
		"another read":   {func(w *world, r ShareReadResult) { w.readShare(ShareRead{ID: r.ID, LeaderEpoch: 3}) }, kerr.FencedStateEpoch},
		"a later write": {func(w *world, r ShareReadResult) {
			require.Nil(t, w.writeShare(r, 3, 2, sampleSnapshot))
		}, kerr.DuplicateSequenceNumber},
		"itself": {func(w *world, r ShareReadResult) {
			require.Nil(t, w.writeShare(r, 3, 1, ShareSnapshot{StartOffset: 1}))
		}, nil},
		"a reset":    {func(w *world, _ ShareReadResult) { w.resetShare(0) }, kerr.FencedStateEpoch},
		"a deletion": {func(w *world, _ ShareReadResult) { w.deleteShareOffsets() }, kerr.FencedStateEpoch},
		"a new group of that name": {func(w *world, r ShareReadResult) {
			w.deleteShareGroup()
			w.log = compact(w.log, len(w.log), false)
			w.restart()
			w.shareBeat("a", 0, "t")
			again := w.readShare(ShareRead{ID: r.ID, LeaderEpoch: 3})
			require.Greater(w.t, again.Token, r.Token)
			require.Greater(w.t, again.StateEpoch, r.StateEpoch)
		}, kerr.FencedStateEpoch},
	} {
		t.Run(name, func(t *testing.T) {
			w, id := newShareWorld(t)
			read := w.readShare(ShareRead{ID: id, LeaderEpoch: 3})
			c.between(w, read)
			for range 2 {
				written := len(w.log)
				require.Equal(t, c.want, w.writeShare(read, 3, 1, ShareSnapshot{StartOffset: 1}))
				require.Len(t, w.log, written)
				w.restart()
			}
		})
	}
}

func TestRejectedShareReadsAndPeeksWriteNothing(t *testing.T) {
	w, id := newShareWorld(t)
	read := w.readShare(ShareRead{ID: id, LeaderEpoch: 3})
	written := len(w.log)
	require.Equal(t, read.Token, w.readShare(ShareRead{ID: id, Peek: true}).Token)
	require.Equal(t, kerr.FencedLeaderEpoch, w.readShare(ShareRead{ID: id, LeaderEpoch: 2}).Err)
	require.Equal(t, kerr.UnknownTopicOrPartition, w.readShare(ShareRead{ID: record.PartitionID{Topic: id.Topic, Partition: 1}}).Err)
	require.Len(t, w.log, written)

	require.Zero(t, w.deleteShareGroup())
	written = len(w.log)
	require.Equal(t, ShareReadResult{ID: id}, w.readShare(ShareRead{ID: id, Peek: true}))
	require.Equal(t, kerr.GroupIDNotFound, w.readShare(ShareRead{ID: id, LeaderEpoch: 3}).Err)
	require.Len(t, w.log, written)
}

func TestMalformedShareSnapshotsAreRejected(t *testing.T) {
	w, id := newShareWorld(t)
	read := w.readShare(ShareRead{ID: id})
	for name, s := range map[string]ShareSnapshot{
		"no start offset":         {StartOffset: record.NoOffset},
		"a range below the start": {StartOffset: 5, Ranges: []ShareRange{{First: 4, Last: 6}}},
		"a descending range":      {Ranges: []ShareRange{{First: 4, Last: 3}}},
		"overlapping ranges":      {Ranges: []ShareRange{{First: 0, Last: 3}, {First: 3, Last: 4}}},
		"too many epochs":         {Epochs: make([]ShareEpochEnd, MaxShareEpochs+1)},
	} {
		require.Equal(t, kerr.InvalidRequest, w.writeShare(read, 0, 1, s), name)
	}
}

func TestShareResetNeedsAnEmptyGroup(t *testing.T) {
	w, id := newShareWorld(t)
	old := w.readShare(ShareRead{ID: id})
	require.Nil(t, w.writeShare(old, 0, 1, sampleSnapshot))
	w.shareBeat("a", 0, "t")
	require.Equal(t, kerr.NonEmptyGroup.Code, w.resetShare(3))
	w.shareBeat("a", -1)
	require.Equal(t, kerr.InvalidRequest.Code, w.resetShare(-2))
	require.Zero(t, w.resetShare(3))
	read := w.readShare(ShareRead{ID: id})
	require.Equal(t, ShareSnapshot{StartOffset: 3}, read.ShareSnapshot)
	require.Greater(t, read.StateEpoch, old.StateEpoch)
}

func TestAnImporterNeverReplacesAClientsShareState(t *testing.T) {
	w := newWorld(t)
	id := record.PartitionID{Topic: w.topic("t", 1)}
	w.importer = 2
	require.Zero(t, w.resetShare(1), "it creates the group")
	w.readShare(ShareRead{ID: id})
	require.Zero(t, w.resetShare(2), "a read changes no position")
	w.restart()
	w.importer = 1
	require.Equal(t, kerr.ProducerFenced.Code, w.resetShare(3))

	require.Nil(t, w.writeShare(w.readShare(ShareRead{ID: id}), 0, 1, sampleSnapshot))
	w.restart()
	w.importer = 3
	require.Equal(t, kerr.PolicyViolation.Code, w.resetShare(4))
	w.importer = metadata.NoImport
	require.Zero(t, w.resetShare(5))
	w.importer = 3
	require.Equal(t, kerr.PolicyViolation.Code, w.resetShare(6))
}

func TestShareStateLastsAsLongAsItsTopic(t *testing.T) {
	for name, remove := range map[string]func(*world, record.TopicID){
		"reported deletion": func(w *world, topic record.TopicID) { w.shard.TopicsDeleted([]record.TopicID{topic}) },
		"missed deletion": func(w *world, _ record.TopicID) {
			w.shard.Expire(w.now, func(record.TopicID, int64) bool { return true })
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, id := newShareWorld(t)
			read := w.readShare(ShareRead{ID: id})
			w.pass(365 * 24 * time.Hour)
			w.shard.Expire(w.now, func(record.TopicID, int64) bool { return false })
			w.settle()
			require.Equal(t, read.Token, w.readShare(ShareRead{ID: id, Peek: true}).Token)
			remove(w, id.Topic)
			w.settle()
			w.restart()
			require.Zero(t, w.readShare(ShareRead{ID: id, Peek: true}).Token)
		})
	}
}

// shareHistory changes the group g at random, and also replaces it with groups of the other types.
func shareHistory(w *world, id record.PartitionID, r *rand.Rand) {
	member := fmt.Sprint("m", r.IntN(2))
	switch r.IntN(12) {
	case 0, 1:
		w.shareBeat(member, 0, "t")
	case 2:
		w.shareBeat(member, -1)
	case 3, 4:
		_ = w.writeShare(w.readShare(ShareRead{ID: id}), 0, 1, sampleSnapshot) // rejected if an earlier step deleted the group
	case 5:
		w.resetShare(r.Int64N(10))
	case 6:
		w.deleteShareOffsets()
	case 7:
		w.send(&kmsg.ConsumerGroupHeartbeatRequest{
			Group: "g", MemberID: member, SubscribedTopicNames: []string{"t"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
		})
	case 8:
		w.commit("", -1, 1)
	default:
		w.pass(time.Minute)
		w.deleteShareGroup()
	}
}

func sharePicture(s *Shard) string {
	out := fmt.Sprint(picture(s), s.shareFence, s.groups["g"].isShare())
	for _, p := range s.sharePartitions("g") {
		out += fmt.Sprint(*p)
	}
	return out
}

func TestCompactionKeepsShareGroups(t *testing.T) {
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 0))
		w, id := newShareWorld(t)
		for range 25 {
			shareHistory(w, id, r)
		}
		whole := replayed(w, w.log)
		require.Equal(t, w.shard.sharePartitions("g"), whole.sharePartitions("g"), "seed %d", seed)
		for range 5 {
			compacted := compact(w.log, r.IntN(len(w.log)+1), r.IntN(2) == 0)
			require.Equal(t, sharePicture(whole), sharePicture(replayed(w, compacted)), "seed %d", seed)
		}
	}
}

func FuzzReplayShareRecord(f *testing.F) {
	w, id := newShareWorld(f)
	require.Nil(f, w.writeShare(w.readShare(ShareRead{ID: id}), 0, 1, sampleSnapshot))
	for _, r := range w.log {
		f.Add(r.Key, r.Value)
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		w, id := newShareWorld(t)
		w.shareBeat("a", 0, "t")
		w.shard = replayed(w, w.log)
		before := sharePicture(w.shard)
		if w.shard.Replay(key, value) != nil {
			require.Equal(t, before, sharePicture(w.shard))
		}
		w.shard.Loaded(w.now)
		w.shareBeat("a", 0, "t")
		w.shareGroup()
		require.NotEqual(t, kerr.CorruptMessage, w.readShare(ShareRead{ID: id}).Err)
		w.pass(time.Minute)
	})
}

func FuzzShareStateField(f *testing.F) {
	f.Add(int64(10), sampleSnapshot.appendEpochs([]byte{15: 1}))
	f.Fuzz(func(t *testing.T, start int64, field []byte) {
		write := kmsg.WriteShareGroupStateRequestTopicPartition{StartOffset: start}
		write.UnknownTags.Set(TagShareState, field)
		if w, ok := parseShareWrite(record.TopicID{}, &write); ok {
			again, _ := parseShareWrite(record.TopicID{}, &NewShareWriteRequest("g", []ShareWrite{w}).Topics[0].Partitions[0])
			require.Equal(t, w, again)
		}
		read := kmsg.ReadShareGroupStateResponseTopicPartition{StartOffset: start, UnknownTags: write.UnknownTags}
		result := ShareReadResults(&kmsg.ReadShareGroupStateResponse{Topics: []kmsg.ReadShareGroupStateResponseTopic{
			{Partitions: []kmsg.ReadShareGroupStateResponseTopicPartition{read}},
		}})[0]
		require.True(t, result.valid())
	})
}

func TestPartitionAddedToASharedTopicStartsAtItsFirstRecord(t *testing.T) {
	w := newWorld(t)
	topic := w.topic("t", 2)
	startOf := func(n int32) int64 {
		return w.readShare(ShareRead{ID: record.PartitionID{Topic: topic, Partition: n}}).StartOffset
	}
	require.Zero(t, w.resetShare(5))
	w.apply(&metadata.CreatePartitions{Topics: []metadata.MorePartitions{{Topic: topic, First: 2, Assignment: [][]int32{{1}, {2}}}}})
	w.restart()
	require.Equal(t, []int64{0, record.NoOffset, 0}, []int64{startOf(3), startOf(1), startOf(2)})

	w.deleteShareOffsets()
	require.EqualValues(t, record.NoOffset, startOf(3), "the topic is new to the group again")
}

func TestDeadLetterQueryListsTheWaitingSharePartitions(t *testing.T) {
	w := newWorld(t)
	topic := w.topic("t", 4)
	w.shareBeat("a", 0, "t")
	for n, state := range []int8{ShareAvailable, ShareArchiving, ShareArchived, ShareArchived + 1} {
		read := w.readShare(ShareRead{ID: record.PartitionID{Topic: topic, Partition: int32(n)}})
		require.Nil(t, w.writeShare(read, 0, 1, ShareSnapshot{Ranges: []ShareRange{{1, 2, state, 1}}}))
	}
	waiting := func(group string) (partitions []int32) {
		for _, r := range ShareReadResults(response[*kmsg.ReadShareGroupStateResponse](w, w.send(NewDeadLetterQuery(group)))) {
			partitions = append(partitions, r.ID.Partition)
		}
		return partitions
	}
	written := len(w.log)
	require.Equal(t, []int32{1, 3}, waiting("g"))
	require.Empty(t, waiting("unknown"))
	require.Len(t, w.log, written)
}
