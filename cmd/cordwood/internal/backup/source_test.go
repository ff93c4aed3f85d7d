package backup

import (
	"context"
	"io/fs"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/logstore/store"
)

// The fake cleaner removes a tombstone at once, but the source claims to keep it for a day, as Kafka before 3.1 does.
func TestTombstoneThatVanishesBetweenTwoFetches(t *testing.T) {
	w := newWorld(t, kfake.MaxVersions(kversion.V2_8_0()))
	require.NoError(t, w.cluster.CreateTopic("c", 1, map[string]string{"cleanup.policy": "compact", "delete.retention.ms": "0"}))
	w.produce("c", large("a=1"), large("k=1"), large("b=1"))
	require.NoError(t, w.conn.ProduceSync(t.Context(), &kgo.Record{Topic: "c", Key: []byte("k")}).FirstErr())
	w.produce("c", "z=1")
	w.atFetch(1, w.cluster.Compact)
	b := w.create(false)
	require.Equal(t, []string{"0:a=1", "2:b=1", "4:z=1"}, w.records(b, "c"))
	require.Contains(t, b.Warnings, "c/0 is copied again: the source compacted it during the backup")

	// The gaps remain, but nothing changes during the next copy.
	w.produce("c", large("c=1"), large("d=1"), large("d=2"), "y=1")
	w.cluster.Compact()
	b = w.create(false)
	require.Equal(t, []string{"0:a=1", "2:b=1", "4:z=1", "5:c=1", "7:d=2", "8:y=1"}, w.records(b, "c"))
	require.NotContains(t, b.Warnings, "c/0 is copied again: the source compacted it during the backup")
}

func TestPartitionThatIsCompactedDuringEveryCopyFailsTheBackup(t *testing.T) {
	w := newWorld(t)
	require.NoError(t, w.cluster.CreateTopic("c", 1, map[string]string{"cleanup.policy": "compact", "delete.retention.ms": "0"}))
	w.produce("c", large("a=1"), large("k=1"), large("k=2"), "z=1")
	// Each copy reads a value of k in its first fetch, and finds a gap in its second.
	fetches := 0
	w.cluster.ControlKey(kmsg.Fetch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		if p := r.(*kmsg.FetchRequest).Topics[0].Partitions[0]; p.FetchOffset == 0 {
			fetches = 0
		}
		if fetches++; fetches == 2 {
			w.cluster.SleepControl(func() {
				w.produce("c", large("k=3"), large("k=4"), "z=2")
				w.cluster.Compact()
				w.produce("c", large("k=5"))
			})
		}
		return nil, nil, false
	})
	_, err := w.try(false)
	require.ErrorIs(t, err, errStale)
	require.Empty(t, w.listed())
}

func TestBusyCompactedPartitionBeforeKafka31(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		retention string
		failover  bool
		want      error
	}{
		"new tombstones are kept": {retention: "86400000"},
		"they may expire":         {retention: "1", want: errStale},
		"the leader changes":      {retention: "86400000", failover: true, want: errStale},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, kfake.MaxVersions(kversion.V2_8_0()))
			require.NoError(t, w.cluster.CreateTopic("c", 1, map[string]string{"cleanup.policy": "compact", "delete.retention.ms": c.retention}))
			w.produce("c", large("a=1"), large("k=1"), large("k=2"), "z=1")
			// Each read of the partition gets a value of k in its first fetch, which is compacted before its second.
			fetches := 0
			w.cluster.ControlKey(kmsg.Fetch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
				if r.(*kmsg.FetchRequest).Topics[0].Partitions[0].FetchOffset == 0 {
					fetches = 0
				}
				if fetches++; fetches == 2 {
					w.cluster.SleepControl(func() {
						w.produce("c", large("k=3"), large("k=4"), "z=2")
						w.cluster.Compact()
						w.produce("c", large("k=5"))
						if c.failover {
							assert.NoError(t, w.cluster.MoveTopicPartition("c", 0, 1-w.cluster.LeaderFor("c", 0)))
						}
					})
				}
				return nil, nil, false
			})
			w.cluster.ControlKey(kmsg.OffsetForLeaderEpoch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
				w.cluster.KeepControl() // no failover loses records
				req := r.(*kmsg.OffsetForLeaderEpochRequest)
				resp := req.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
				resp.Topics = []kmsg.OffsetForLeaderEpochResponseTopic{{Topic: "c", Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{
					{LeaderEpoch: req.Topics[0].Partitions[0].LeaderEpoch, EndOffset: maxOffset},
				}}}
				return resp, nil, true
			})
			b, err := w.try(false)
			require.ErrorIs(t, err, c.want)
			if err == nil {
				require.Equal(t, []string{"0:a=1", "3:z=1", "5:k=4", "6:z=2", "9:k=4", "10:z=2", "11:k=5"}, w.records(b, "c"))
			}
		})
	}
}

func TestRetentionDuringTheComparisonIsNoCompaction(t *testing.T) {
	w := newWorld(t, kfake.MaxVersions(kversion.V2_8_0()))
	require.NoError(t, w.cluster.CreateTopic("c", 1, map[string]string{"cleanup.policy": "compact,delete"}))
	w.produce("c", large("a=1"), large("b=1"), large("c=1"), large("k=1"), large("k=2"), "z=1")
	w.cluster.Compact()
	reads := 0
	w.cluster.ControlKey(kmsg.Fetch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		if r.(*kmsg.FetchRequest).Topics[0].Partitions[0].FetchOffset == 0 {
			reads++
		}
		if reads == 2 {
			w.cluster.DropControl()
			w.cluster.SleepControl(func() { assert.NoError(t, w.cluster.DeleteRecords("c", 0, 1)) })
		}
		return nil, nil, false
	})
	b := w.create(false)
	require.Equal(t, []string{"1:b=1", "2:c=1", "4:k=2", "5:z=1"}, w.records(b, "c"))
	require.Equal(t, []string{"c/0: offsets 0 to 0, because retention overtook the backup"}, b.Omitted)
	require.NotContains(t, b.Warnings, "c/0 is copied again: the source compacted it during the backup")
}

func TestSourceWithoutAQuotaAPI(t *testing.T) {
	w := newWorld(t, kfake.MaxVersions(kversion.V2_3_0()))
	w.produce("t", "a")
	b := w.create(false)
	require.Equal(t, []string{"0:a"}, w.records(b, "t"))
	require.Contains(t, b.Warnings, "the backup has no quotas: "+logcopy.ErrNoQuotaAPI.Error())
}

func TestDeposedLeaderIsNoDivergence(t *testing.T) {
	w := newWorld(t)
	names := []kmsg.MetadataRequestTopic{{Topic: new("t")}}
	stale, err := (&kmsg.MetadataRequest{Topics: names}).RequestWith(t.Context(), w.conn)
	require.NoError(t, err)
	leader := w.cluster.LeaderFor("t", 0)
	require.NoError(t, w.cluster.MoveTopicPartition("t", 0, leader))
	w.produce("t", "a")
	p := logcopy.Partition{Topic: "t", TopicID: stale.Topics[0].TopicID}

	w.cluster.ControlKey(kmsg.Metadata.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		asked := r.(*kmsg.MetadataRequest).Topics
		return stale, nil, len(asked) == 1
	})
	w.cluster.ControlKey(kmsg.OffsetForLeaderEpoch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		req := r.(*kmsg.OffsetForLeaderEpochRequest)
		denial := req.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
		denial.Topics = []kmsg.OffsetForLeaderEpochResponseTopic{{Topic: "t",
			Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{{LeaderEpoch: -1, EndOffset: -1}}}}
		return denial, nil, req.Topics[0].Partitions[0].CurrentLeaderEpoch == 0
	})
	require.NoError(t, w.conn.Cursor(p, logcopy.Position{Offset: 1, Epoch: 1}).Check(t.Context()))
}

// notFound reports one key as missing a number of times.
type notFound struct {
	store.Store
	key   string
	times int
}

func (s *notFound) Get(ctx context.Context, key string, limit int64) ([]byte, error) {
	if key == s.key && s.times > 0 {
		s.times--
		return nil, fs.ErrNotExist
	}
	return s.Store.Get(ctx, key, limit)
}

func TestListedManifestIsNeverTakenForAbsent(t *testing.T) {
	w := newWorld(t)
	w.produce("t", "a")
	w.create(false)
	w.produce("t", "b")
	newest := w.create(false)
	key := manifestKey(newest.Full, newest.ID)

	catalog, err := listNewest(t.Context(), &notFound{w.disk, key, 1}, "")
	require.NoError(t, err)
	found, err := catalog.find("")
	require.NoError(t, err)
	require.Equal(t, newest.ID, found.ID)

	_, err = listNewest(t.Context(), &notFound{w.disk, key, manifestReads}, "")
	require.ErrorIs(t, err, store.ErrUnavailable)
}
