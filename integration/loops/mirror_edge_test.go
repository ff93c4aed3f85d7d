//go:build integration

package loops

import (
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/logstore/record"
)

// A deposed leader knows nothing of later epochs. Its response must not count as divergence, which cannot be resumed.
func TestMirrorIgnoresDeposedSourceLeader(t *testing.T) {
	e2e.Parallel(t)
	source := startMirrorNodes(t, 1, harness.Options{})
	m := mirrorOf(t, source.Bootstrap()[0])
	m.source.CreateUnreplicated("t", 1)
	require.NoError(t, source.Kill(source.Nodes...))
	source.StartAll(e2e.LongWait)
	m.source.Send("t", 0, "a")
	c := m.start("")
	m.awaitCaughtUp("t")
	require.Positive(t, m.partition("t", 0).SourceEpoch)
	c.stop()

	m.from.intercept(func(_ kmsg.Request, forward func() kmsg.Response) kmsg.Response {
		resp := forward()
		switch resp := resp.(type) {
		case *kmsg.MetadataResponse:
			for _, topic := range resp.Topics {
				for i := range topic.Partitions {
					topic.Partitions[i].LeaderEpoch = 0
				}
			}
		case *kmsg.OffsetForLeaderEpochResponse:
			resp.Topics[0].Partitions[0] = kmsg.OffsetForLeaderEpochResponseTopicPartition{LeaderEpoch: -1, EndOffset: -1}
		case *kmsg.ListOffsetsResponse:
			resp.Topics[0].Partitions[0] = kmsg.ListOffsetsResponseTopicPartition{}
		}
		return resp
	})
	c = m.run("")
	for range 3 {
		m.awaitRound()
	}
	require.True(t, m.partition("t", 0).Behind)
	m.from.interceptor.Store(nil)
	m.source.Send("t", 0, "b")
	m.awaitCaughtUp("t")
	m.awaitStops(stopReasons{})
	c.stop()
}

// Kafka 3.6 and 3.7 return nothing if a read from tiered storage takes longer than the fetch may wait.
func TestMirrorWaitsForTieredStorage(t *testing.T) {
	e2e.Parallel(t)
	m := newMirrorTest(t)
	m.source.CreateUnreplicated("t", 1)
	m.source.Send("t", 0, "a")
	m.from.intercept(func(req kmsg.Request, forward func() kmsg.Response) kmsg.Response {
		resp := forward()
		if fetched, ok := resp.(*kmsg.FetchResponse); ok && req.(*kmsg.FetchRequest).MaxWaitMillis < 2000 {
			fetched.Topics[0].Partitions[0].RecordBatches = nil
		}
		return resp
	})
	c := m.start("")
	m.awaitCaughtUp("t")
	m.exits(0, "verify", "")
	e2e.At(t, m.from.address.String()).CLIf("backup create %s", t.TempDir()).RequireExit(0)
	c.stop()
}

func TestMirrorFirstCopyFollowsRetention(t *testing.T) {
	e2e.Parallel(t)
	m := newMirrorTest(t)
	m.source.CreateUnreplicated("t", 1)
	for _, value := range []string{"a", "b", "c", "d"} {
		m.source.Send("t", 0, value)
	}
	var deleted atomic.Bool
	m.from.intercept(func(req kmsg.Request, forward func() kmsg.Response) kmsg.Response {
		fetch, ok := req.(*kmsg.FetchRequest)
		if !ok || deleted.Load() {
			return forward()
		}
		if fetch.Topics[0].Partitions[0].FetchOffset > 0 {
			return nil
		}
		resp := forward()
		if fetched, ok := resp.(*kmsg.FetchResponse); ok { // the four batches have one size
			p := &fetched.Topics[0].Partitions[0]
			p.RecordBatches = p.RecordBatches[:len(p.RecordBatches)/4]
		}
		return resp
	})
	c := m.start("")
	e2e.AwaitEqual(t, 1, func() int {
		if logs := logsOf(t, m.target, "t"); len(logs) == 0 {
			return 0
		}
		return int(m.target.EndOffset("t", 0))
	})
	m.source.DeleteRecords("t", 0, 3)
	deleted.Store(true)
	m.awaitCaughtUp("t")
	require.Equal(t, []string{"3:d"}, m.target.CommittedValues("t"))
	m.awaitStops(stopReasons{})
	require.Contains(t, c.log(), "the source deleted offsets 1 to 2 before they were copied")
	c.stop()
}

// All that would surprise after a promotion or a failover shows in their dry runs.
// No first copy can meet a delete.retention.ms of 0, so a comparison decides.
func TestMirrorComparesFirstCopyWithShortDeleteRetention(t *testing.T) {
	e2e.Parallel(t)
	m := mirrorOf(t, startMirrorNodes(t, 1, harness.Options{Settings: fastCompaction}).Bootstrap()[0])
	for _, topic := range []string{"intact", "lost"} {
		m.source.CreateUnreplicated(topic, 1, "cleanup.policy=compact", "segment.ms=100", "min.cleanable.dirty.ratio=0", "delete.retention.ms=0")
		for _, value := range []string{"key=value", "other=1", "other=2"} {
			m.source.Send(topic, 0, value)
		}
	}
	var released atomic.Bool
	m.from.intercept(func(_ kmsg.Request, forward func() kmsg.Response) kmsg.Response {
		resp := forward()
		if fetched, ok := resp.(*kmsg.FetchResponse); ok && !released.Load() {
			for _, topic := range fetched.Topics {
				topic.Partitions[0].RecordBatches = batchAtZero(topic.Partitions[0].RecordBatches)
			}
		}
		return resp
	})
	c := m.start("")
	m.awaitRound()
	for _, topic := range []string{"intact", "lost"} {
		e2e.AwaitEqual(t, 1, func() int64 { return m.target.EndOffset(topic, 0) })
	}
	require.NoError(t, m.source.SharedClient().ProduceSync(t.Context(), &kgo.Record{Topic: "lost", Key: []byte("key")}).FirstErr())
	awaitCompactionOf(t, m.source, "intact", 1)
	awaitCompactionOf(t, m.source, "lost", 3)
	c.stop()
	m.source.AlterConfig("lost", "delete.retention.ms", "86400000") // which hides that the copy was too slow
	released.Store(true)
	m.run("")
	m.awaitStops(stopReasons{"lost/0": metadata.StopStale})
	require.Contains(t, m.partition("lost", 0).Stop.Detail, `key "key" has no record in the source`)
	m.promote("intact")
}

// batchAtZero returns the first of some batches if its offset is 0.
func batchAtZero(batches []byte) []byte {
	h, err := record.NextBatch(batches)
	if err != nil || h.BaseOffset != 0 {
		return []byte{}
	}
	return batches[:h.Size()]
}

func TestMirrorDryRunsWarn(t *testing.T) {
	e2e.Parallel(t)
	m := newMirrorTest(t)
	m.source.CreateUnreplicated("t", 1, "unclean.leader.election.enable=true")
	m.source.Send("t", 0, "a", "b", "c")
	m.source.CommitOffset("early", "t", 1)
	c := m.start("--acls none")
	m.awaitCaughtUp("t")
	m.target.AwaitOffsets("early", e2e.Offsets{"t/0": 1})
	m.target.AwaitConfig("t", "unclean.leader.election.enable", "true")
	m.source.CLIf("topic alter t --delete-config unclean.leader.election.enable --timeout 1m").RequireExit(0)
	m.target.AwaitConfig("t", "unclean.leader.election.enable", "false")

	m.target.CommitOffset("early", "t", 3)
	m.target.CommitOffset("removed", "t", 2)
	m.from.intercept(func(_ kmsg.Request, forward func() kmsg.Response) kmsg.Response {
		resp := forward()
		if acls, ok := resp.(*kmsg.DescribeACLsResponse); ok {
			acls.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		}
		return resp
	})
	out := m.exits(0, "promote", "--dry-run")
	require.Contains(t, out, "group early has other offsets in t than on the source")
	require.Contains(t, out, "group removed has offsets in t that the source does not have")
	require.Contains(t, out, "the groups that this user cannot describe are invisible")
	m.from.interceptor.Store(nil)

	m.target.CreateUnreplicated("taken", 1)
	m.source.CreateUnreplicated("taken", 1)
	m.awaitOffsetsHeldBy("taken")
	require.Contains(t, m.exits(0, "failover", "--dry-run"), "the copier reported: topic taken: it already exists")
	c.stop()
}
