package coordinator_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/group"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
	"cordwood/transport/api/apitest"
)

// newShareFixture has a share group with one share-partition, and returns a write that its leader could send.
func newShareFixture(t *testing.T) (*fixture, group.ShareWrite) {
	cluster := apitest.New(t, 1)
	create := &kmsg.CreateTopicsRequest{TimeoutMillis: 10_000, Topics: []kmsg.CreateTopicsRequestTopic{
		{Topic: "jobs", NumPartitions: 1, ReplicationFactor: 1},
	}}
	jobs := record.PartitionID{Topic: cluster.Call(7, create).(*kmsg.CreateTopicsResponse).Topics[0].TopicID}
	b := newFixture(t)
	b.opt.Image = cluster.Image
	b.post(&kmsg.ShareGroupHeartbeatRequest{GroupID: "workers", MemberID: "a", SubscribedTopicNames: []string{"jobs"}})
	read := b.readShare(jobs)
	require.Nil(t, read.Err)
	return b, group.ShareWrite{ID: jobs, StateEpoch: read.StateEpoch, Token: read.Token}
}

func (b *fixture) readShare(id record.PartitionID) group.ShareReadResult {
	r := b.post(group.NewShareReadRequest("workers", []group.ShareRead{{ID: id}}))
	b.step()
	return group.ShareReadResults(response[*kmsg.ReadShareGroupStateResponse](b.t, r))[0]
}

// postShareWrite uses the start offset as the sequence number too.
func (b *fixture) postShareWrite(w group.ShareWrite, start int64) *request {
	w.Sequence, w.StartOffset = start, start
	return b.post(group.NewShareWriteRequest("workers", []group.ShareWrite{w}))
}

func shareWriteError(t *testing.T, r *request) *kerr.Error {
	t.Helper()
	return group.ShareWriteResults(response[*kmsg.WriteShareGroupStateResponse](t, r))[0].Err
}

func TestOffsetCommitsShareOneAppendWithABusyShareGroup(t *testing.T) {
	b, w := newShareFixture(t)
	appends := b.log.appends
	var commits []*request
	for i := range int64(100) {
		b.postShareWrite(w, i+1)
		commits = append(commits, b.post(commitOf(i)))
	}
	b.step()
	require.Equal(t, appends+1, b.log.appends)
	for _, r := range commits {
		require.Zero(t, response[*kmsg.OffsetCommitResponse](t, r).Topics[0].Partitions[0].ErrorCode)
	}
}

func TestShareWriteAndItsRetryWaitForTheCommit(t *testing.T) {
	b, w := newShareFixture(t)
	b.log.set(func() { b.log.stalled = true })
	first := b.postShareWrite(w, 1)
	b.step()
	retry := b.postShareWrite(w, 1)
	b.step()
	require.Empty(t, first.responses)
	require.Empty(t, retry.responses)
	b.log.commit(nil)
	require.Nil(t, shareWriteError(t, first))
	require.Nil(t, shareWriteError(t, retry))
}

func TestFailedShareWriteLeavesNoTrace(t *testing.T) {
	b, w := newShareFixture(t)
	b.log.set(func() { b.log.appendErr, b.log.failLate = partition.ErrNotEnoughReplicas, true })
	first, retry := b.postShareWrite(w, 1), b.postShareWrite(w, 1)
	b.step()
	require.Equal(t, kerr.CoordinatorNotAvailable, shareWriteError(t, first))
	require.Equal(t, kerr.CoordinatorNotAvailable, shareWriteError(t, retry))
	b.log.set(func() { b.log.appendErr = nil })
	b.step()
	require.EqualValues(t, record.NoOffset, b.readShare(w.ID).StartOffset)
}

func TestUncommittedWriteDelaysOnlyReadsOfItsOwnGroup(t *testing.T) {
	b, w := newShareFixture(t)
	b.post(commitOf(5))
	b.step()
	b.log.set(func() { b.log.stalled = true })
	b.postShareWrite(w, 1)
	other := commitOf(9)
	other.Group = "other"
	b.post(other)
	waiting := []*request{
		b.post(&kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "workers"}}}),
		b.post(&kmsg.OffsetFetchRequest{Version: 9, Groups: []kmsg.OffsetFetchRequestGroup{{Group: "other"}}}),
	}
	describe := b.post(&kmsg.DescribeGroupsRequest{Groups: []string{"g"}})
	require.Equal(t, []int64{5}, b.offsets("g"))
	require.Len(t, describe.responses, 1)
	for _, r := range waiting {
		require.Empty(t, r.responses)
	}
	b.log.commit(nil)
	for _, r := range waiting {
		require.Len(t, r.responses, 1)
	}
}
