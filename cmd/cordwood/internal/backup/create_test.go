package backup

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/logstore/store"
	"cordwood/transport/client"
)

func TestIncrementalBackupCopiesOnlyNewRecords(t *testing.T) {
	w := newWorld(t)
	w.produce("t", "a", "b")
	require.NoError(t, w.conn.CommitGroup(t.Context(), "g", map[client.TopicPartition]int64{{Topic: "t"}: 1}))
	full := w.create(false)
	require.Equal(t, full.ID, full.Full)
	require.Len(t, w.manifest(full).Topics[0].Partitions, 2, "the empty partition is kept")
	require.Equal(t, []groupOffset{{Group: "g", Topic: "t", Offset: 1}}, w.manifest(full).Offsets)

	w.cluster.ShufflePartitionLeaders()
	w.produce("t", "c")
	require.NoError(t, w.cluster.CreateTopic("new", 1, nil))
	w.produce("new", "x")
	require.NoError(t, w.cluster.DeleteRecords("t", 0, 1))
	next := w.create(false)
	require.Equal(t, full.ID, next.Full)
	require.Empty(t, next.Warnings)
	require.Equal(t, full.Bytes, next.Bytes-next.NewBytes)
	require.Equal(t, []string{"1:b", "2:c"}, w.records(next, "t"))
	require.Equal(t, []string{"0:x"}, w.records(next, "new"))

	idle := w.create(false)
	require.Zero(t, idle.NewBytes)
	again := w.create(true)
	require.Equal(t, again.Bytes, again.NewBytes)
	require.Equal(t, again.ID, w.create(false).Full)
	require.Len(t, w.listed(), 5)
}

func TestPartitionIsCopiedAgainIfItsObjectsAreUnusable(t *testing.T) {
	for name, spoil := range map[string]func(w *world, full *Created){
		"source truncated and regrown": func(w *world, full *Created) {
			w.cluster.ControlKey(kmsg.OffsetForLeaderEpoch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
				resp := r.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
				resp.Topics = []kmsg.OffsetForLeaderEpochResponseTopic{
					{Topic: "t", Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{{EndOffset: 1}}},
				}
				return resp, nil, true
			})
		},
		"object missing": func(w *world, full *Created) {
			require.NoError(t, os.Remove(w.path(w.manifest(full).Topics[0].Partitions[0].Ranges[0].Key)))
		},
		"topic re-created": func(w *world, full *Created) {
			require.NoError(t, w.cluster.DeleteTopic("t"))
			require.NoError(t, w.cluster.CreateTopic("t", 2, nil))
			w.conn.PurgeTopicsFromClient("t")
			w.produce("t", "a", "b")
		},
		"topic was compacted": func(w *world, full *Created) {
			w.rewrite(full, func(m *manifest) { m.Topics[0].Configs["cleanup.policy"] = "compact" })
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.produce("t", "a", "b")
			spoil(w, w.create(false))
			w.produce("t", "c")
			next := w.create(false)
			require.Equal(t, next.Bytes, next.NewBytes)
			require.Equal(t, []string{"0:a", "1:b", "2:c"}, w.records(next, "t"))
		})
	}
}

func TestRetentionOvertakesTheBackup(t *testing.T) {
	w := newWorld(t)
	w.produce("t", large("a"), large("b"), large("c"), "d")
	w.atFetch(1, func() { assert.NoError(t, w.cluster.DeleteRecords("t", 0, 3)) })
	b := w.create(false)
	require.Equal(t, []string{"t/0: offsets 0 to 2, because retention overtook the backup"}, b.Omitted)
	require.Equal(t, []string{"3:d"}, w.records(b, "t"))
	require.Len(t, w.listed(), 1)
}

func TestSourceLosesRecordsDuringTheBackup(t *testing.T) {
	w := newWorld(t)
	w.produce("t", large("a"), large("b"), large("c"))
	w.atFetch(1, func() { assert.NoError(t, w.cluster.MoveTopicPartition("t", 0, 1-w.cluster.LeaderFor("t", 0))) })
	w.cluster.ControlKey(kmsg.OffsetForLeaderEpoch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		resp := r.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
		resp.Topics = []kmsg.OffsetForLeaderEpochResponseTopic{
			{Topic: "t", Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{{EndOffset: 1}}},
		}
		return resp, nil, true
	})
	_, err := w.try(false)
	require.ErrorIs(t, err, logcopy.ErrDiverged)
	require.Empty(t, w.listed())
}

func TestTopicDeletedDuringTheBackupIsOmitted(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	require.NoError(t, w.cluster.CreateTopic("u", 1, nil))
	w.produce("t", "a")
	w.produce("u", "b")
	w.atFetch(0, func() { assert.NoError(t, w.cluster.DeleteTopic("t")) })
	b := w.create(false)
	require.Equal(t, []string{"topic t: it was deleted during the backup"}, b.Omitted)
	require.Equal(t, 1, b.Topics)
	require.Equal(t, []string{"0:b"}, w.records(b, "u"))
}

// Compaction removes a key's value for one that lies beyond the high watermark of the start.
func TestCompactionDuringTheBackup(t *testing.T) {
	run := func(deleteRetention string) (*world, *Created, error) {
		w := newWorld(t)
		require.NoError(t, w.cluster.CreateTopic("c", 1, map[string]string{"cleanup.policy": "compact", "delete.retention.ms": deleteRetention}))
		w.produce("c", large("a=1"), large("b=1"), large("k=1"), large("c=1"), large("d=1"))
		w.atFetch(1, func() {
			time.Sleep(2 * time.Millisecond) // longer than the short delete.retention.ms
			w.produce("c", large("k=2"), "z=1")
			w.cluster.Compact()
		})
		b, err := w.try(false)
		return w, b, err
	}
	w, b, err := run("3600000")
	require.NoError(t, err)
	require.Equal(t, []string{"0:a=1", "1:b=1", "3:c=1", "4:d=1", "5:k=2", "6:z=1"}, w.records(b, "c"))

	w, b, err = run("1") // the batches before the gap are unchanged, so no tombstone of theirs is missing
	require.NoError(t, err)
	require.Equal(t, []string{"0:a=1", "1:b=1", "3:c=1", "4:d=1", "5:k=2", "6:z=1"}, w.records(b, "c"))
}

func TestBackupWaitsForOpenTransactions(t *testing.T) {
	w := newWorld(t)
	p, err := kgo.NewClient(kgo.SeedBrokers(w.cluster.ListenAddrs()...), kgo.TransactionalID("x"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	require.NoError(t, err)
	defer p.Close()
	require.NoError(t, p.BeginTransaction())
	require.NoError(t, p.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("a")}).FirstErr())
	const txn = `the transaction that began at offset 0 of t/0 (transactional id "x")`
	_, err = w.Create(t.Context(), w.conn, CreateOptions{TxnWait: time.Millisecond})
	require.ErrorContains(t, err, txn+" is still open")

	var committer sync.WaitGroup
	defer committer.Wait()
	committer.Go(func() {
		for w.Meter.Progress().Phase != "waiting for "+txn && client.Pause(t.Context(), time.Millisecond) {
		}
		assert.NoError(t, p.EndTransaction(t.Context(), kgo.TryCommit))
	})
	w.Meter.Begin("", 0)
	require.EqualValues(t, 2, w.manifest(w.create(false)).Topics[0].Partitions[0].End, "the marker is included")
}

func TestKilledBackupOrPruneLeavesOnlyCompleteBackups(t *testing.T) {
	w := newWorld(t)
	killed := errors.New("killed")
	var steps atomic.Int64
	w.Store = hooked{w.disk, func(string) error {
		if steps.Add(-1) < 0 {
			return killed
		}
		return nil
	}}
	// untilDone kills a run after each number of changes to the store.
	untilDone := func(run func() error) {
		for n := int64(0); ; n++ {
			steps.Store(n)
			err := run()
			if w.listed(); err == nil {
				return
			}
			require.ErrorIs(t, err, killed)
		}
	}
	for _, full := range []bool{true, false, true} {
		w.produce("t", "a")
		untilDone(func() error { _, err := w.try(full); return err })
	}
	all := w.listed()
	require.Len(t, all, 3)
	untilDone(func() error {
		_, err := w.Prune(t.Context(), PruneOptions{KeepFull: 1, IncompleteAfter: time.Nanosecond})
		return err
	})
	require.Equal(t, all[2:], w.listed())
	dirs, err := w.disk.Dirs(t.Context())
	require.NoError(t, err)
	require.Equal(t, all[2:], dirs)
}

func TestConcurrentBackups(t *testing.T) {
	w := newWorld(t)
	w.produce("t", "a")
	w.create(true)
	w.produce("t", "b")
	var backups sync.WaitGroup
	for i := range 4 {
		backups.Go(func() {
			_, err := w.try(i == 0)
			assert.NoError(t, err)
		})
	}
	backups.Wait()
	require.Len(t, w.listed(), 5)
}

func TestIncrementalBackupRacesWithPrune(t *testing.T) {
	for _, during := range []string{"/data/", "/manifests/"} {
		w := newWorld(t)
		w.produce("t", "a")
		w.create(true)
		w.produce("t", "b")
		var newer *Created
		w.Store = hooked{w.disk, func(key string) (err error) {
			if newer == nil && strings.Contains(key, during) {
				other := storeWorld(t, w.dir)
				if newer, err = other.Create(t.Context(), w.conn, CreateOptions{Full: true}); err == nil {
					_, err = other.Prune(t.Context(), PruneOptions{KeepFull: 1})
				}
			}
			return err
		}}
		_, err := w.try(false)
		require.ErrorContains(t, err, "was pruned during this incremental backup")
		require.Equal(t, []string{newer.ID}, w.listed())
	}
}

func TestFullDiskLeavesNothingBehind(t *testing.T) {
	w := newWorld(t)
	require.NoError(t, w.cluster.CreateTopic("u", 1, nil))
	w.produce("t", slices.Repeat([]string{large("a")}, 10)...) // more than one object
	w.produce("u", "b")
	w.Store = hooked{w.disk, func(key string) error {
		if strings.HasSuffix(key, "/1") {
			return syscall.ENOSPC
		}
		return nil
	}}
	_, err := w.try(false)
	require.ErrorIs(t, err, syscall.ENOSPC)
	left, err := os.ReadDir(w.dir)
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestHungStore(t *testing.T) {
	w := newWorld(t)
	w.produce("t", "a")
	w.Store = hooked{w.disk, func(key string) error {
		hung := hooked{before: func(string) error { <-t.Context().Done(); return context.Canceled }}
		return store.WithTimeout(hung, time.Millisecond).Put(t.Context(), key, nil)
	}}
	_, err := w.try(false)
	require.ErrorIs(t, err, store.ErrUnavailable)
	require.Empty(t, w.listed())
}

func TestPruneCountsEachSeriesAndChecksWhatItKeeps(t *testing.T) {
	w := newWorld(t)
	w.produce("t", "a")
	only, err := logcopy.NewSelection("t")
	require.NoError(t, err)
	other, err := w.Create(t.Context(), w.conn, CreateOptions{Topics: only})
	require.NoError(t, err)
	old, oldIncrement, newest := w.create(true), w.create(false), w.create(true)
	all := w.listed()
	catalog, err := List(t.Context(), w.disk)
	require.NoError(t, err)
	_, err = catalog.find("")
	require.ErrorIs(t, err, ErrRefused, "a restore must not guess the series")

	r, err := w.Prune(t.Context(), PruneOptions{KeepFull: 1, DryRun: true})
	require.NoError(t, err)
	require.Equal(t, []string{old.ID, oldIncrement.ID}, r.Deleted)
	require.Equal(t, all, w.listed())

	name := w.path(slices.Collect(ranges(w.manifest(newest).Topics))[0].Key)
	require.NoError(t, os.Rename(name, name+".away"))
	_, err = w.Prune(t.Context(), PruneOptions{KeepFull: 1})
	require.ErrorIs(t, err, ErrDamaged)
	require.NoError(t, os.Rename(name+".away", name))
	require.Equal(t, all, w.listed())

	_, err = w.Prune(t.Context(), PruneOptions{KeepFull: 1})
	require.NoError(t, err)
	require.Equal(t, []string{other.ID, newest.ID}, w.listed())
}

func TestTopicDeletedBeforeTheCopyIsLeftOut(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	require.NoError(t, w.cluster.CreateTopic("u", 1, nil))
	w.cluster.ControlKey(kmsg.DescribeConfigs.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		w.cluster.DropControl()
		w.cluster.SleepControl(func() { assert.NoError(t, w.cluster.DeleteTopic("u")) })
		return nil, nil, false
	})
	b, err := w.Create(t.Context(), logcopy.NewConn(w.conn.Client, time.Second), CreateOptions{TxnWait: time.Minute})
	require.NoError(t, err)
	require.Equal(t, 1, b.Topics)
}

// unanswered fails a write after it has taken effect.
type unanswered struct{ store.Store }

func (u unanswered) Put(ctx context.Context, key string, parts ...[]byte) error {
	if err := u.Store.Put(ctx, key, parts...); err != nil || !strings.Contains(key, "/manifests/") {
		return err
	}
	return syscall.ECONNRESET
}

// Another backup may already build on the manifest, and would vanish with it.
func TestManifestWithALostResponseIsKept(t *testing.T) {
	w := newWorld(t)
	w.produce("t", "a")
	w.Store = unanswered{w.disk}
	_, err := w.try(true)
	require.ErrorContains(t, err, "is listed, it is complete")
	require.Len(t, w.listed(), 1)
}

func TestBackupWhoseObjectsVanishIsNotListed(t *testing.T) {
	w := newWorld(t)
	w.produce("t", "a")
	w.Store = hooked{w.disk, func(key string) error {
		if full, _, isManifest := strings.Cut(key, "/manifests/"); isManifest {
			return os.RemoveAll(w.path(full + "/data"))
		}
		return nil
	}}
	_, err := w.try(true)
	require.ErrorIs(t, err, ErrDamaged)
	require.Empty(t, w.listed())
}

func TestOnlyTheNeededManifestsAreRead(t *testing.T) {
	w := newWorld(t)
	full := w.create(true)
	ids := []string{full.ID}
	for _, id := range []string{"29990101T000001Z-zzzzzzzz", "29990101T000002Z-bbbbbbbb", "29990101T000002Z-aaaaaaaa"} {
		m := w.manifest(full)
		m.ID, m.Started = id, m.Started.Add(time.Duration(len(ids)))
		data, err := m.encode()
		require.NoError(t, err)
		require.NoError(t, w.disk.Put(t.Context(), manifestKey(full.ID, id), data...))
		ids = append(ids, id)
	}
	for id, want := range map[string][]string{"": {ids[0], ids[2], ids[3]}, ids[1]: ids} {
		catalog, err := listNewest(t.Context(), w.disk, id)
		require.NoError(t, err)
		var got []string
		for _, b := range catalog.Backups {
			got = append(got, b.ID)
		}
		require.Equal(t, want, got)
	}
}

func TestPruneRemovesWhatAKilledIncrementalBackupHasLeft(t *testing.T) {
	w := newWorld(t)
	w.produce("t", "a")
	full := w.create(true)
	w.produce("t", "b")
	lost := w.create(false)
	w.create(false) // it uses the objects of a backup whose manifest is gone
	require.NoError(t, w.disk.Delete(t.Context(), manifestKey(full.ID, lost.ID)))
	left := full.ID + "/data/" + newID(time.Now())
	require.NoError(t, w.disk.Put(t.Context(), left+"/0", []byte("left")))

	r, err := w.Prune(t.Context(), PruneOptions{KeepFull: 1, IncompleteAfter: time.Hour})
	require.NoError(t, err)
	require.Equal(t, []string{left}, r.Incomplete, "it may still be running")
	r, err = w.Prune(t.Context(), PruneOptions{KeepFull: 1, IncompleteAfter: time.Nanosecond})
	require.NoError(t, err)
	require.Equal(t, []string{left}, r.Deleted)
	require.NoDirExists(t, w.path(left))
	require.Len(t, w.listed(), 2)
}

func TestLostManifestOfAFullBackupIsReported(t *testing.T) {
	w := newWorld(t)
	old := w.create(true)
	const newer = "29990101T000000Z-aaaaaaaa"
	require.NoError(t, w.disk.Put(t.Context(), newer+"/data/"+newer+"/0", nil))
	v, err := w.Verify(t.Context(), "")
	require.NoError(t, err)
	require.Equal(t, []string{newer}, v.Incomplete)
	r := restoration{Job: w.Job}
	require.NoError(t, r.load(t.Context()))
	require.Equal(t, old.ID, r.result.ID)
	require.Equal(t, []string{"the newer directory " + newer + " is ignored, because it has no complete backup"}, r.result.Warnings)
}
