package backup

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/logstore/store"
	"cordwood/transport/client"
)

// fill adds more than two objects to t/0. It returns the new records as world.records does.
func (w *world) fill(offset int) (records []string) {
	for i := range 20 {
		w.produce("t", large(fmt.Sprintf("%03d", offset+i)))
		records = append(records, fmt.Sprintf("%d:%03d", offset+i, offset+i))
	}
	return records
}

// interrupt runs a backup until it has written one object.
func (w *world) interrupt(opt CreateOptions) {
	ctx, cancel := context.WithCancel(w.t.Context())
	defer cancel()
	job := storeWorld(w.t, w.dir)
	job.Store = hooked{w.disk, func(key string) error {
		if strings.Contains(key, "/data/") && !strings.HasSuffix(key, "/0") {
			cancel()
			return ctx.Err()
		}
		return nil
	}}
	opt.TxnWait = time.Minute
	_, err := job.Create(ctx, w.conn, opt)
	require.ErrorIs(w.t, err, context.Canceled)
	require.ErrorContains(w.t, err, "the next backup continues")
}

func (w *world) files(pattern string) []string {
	names, err := filepath.Glob(w.path(pattern))
	require.NoError(w.t, err)
	return names
}

func TestInterruptedBackupIsResumed(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	want := w.fill(0)
	w.interrupt(CreateOptions{})
	w.interrupt(CreateOptions{})
	require.Empty(t, w.listed())
	_, err := w.Verify(t.Context(), "")
	require.ErrorIs(t, err, ErrNoBackup)
	uploaded := w.files("*/data/*/*")
	require.Len(t, uploaded, 2)

	w.produce("t", "new")
	want = append(want, "20:new")
	full := w.create(true)
	require.Equal(t, full.ID, full.Full)
	require.Empty(t, full.Warnings)
	require.Equal(t, want, w.records(full, "t"))
	require.Equal(t, []string{full.ID}, w.listed())
	var reused int64
	for _, name := range uploaded {
		reused += w.manifest(full).Objects[strings.TrimPrefix(name, w.dir+"/")].Size
	}
	require.Greater(t, reused, full.Bytes/2)
	require.Equal(t, reused, full.ResumedBytes)

	want = append(want, w.fill(21)...)
	w.interrupt(CreateOptions{})
	require.Equal(t, []string{full.ID}, w.listed())
	next := w.create(false)
	require.Equal(t, want, w.records(next, "t"))
	require.Positive(t, next.ResumedBytes)
	require.Equal(t, next.Bytes, full.Bytes+next.ResumedBytes+next.NewBytes)
	require.Empty(t, w.files("*/checkpoints/*"))

	pruned, err := w.Prune(t.Context(), PruneOptions{KeepFull: 1, IncompleteAfter: time.Nanosecond})
	require.NoError(t, err)
	require.Empty(t, pruned.Deleted)
	require.Equal(t, []string{full.ID, next.ID}, w.listed())
}

func TestUnsafeCheckpointIsNotResumed(t *testing.T) {
	t.Parallel()
	edit := func(w *world, change func(*manifest)) {
		key := strings.TrimPrefix(w.files("*/checkpoints/*")[0], w.dir+"/")
		m, err := loadCheckpoint(w.t.Context(), w.disk, key)
		require.NoError(w.t, err)
		change(m)
		require.NoError(w.t, m.write(w.t.Context(), w.disk))
	}
	cases := map[string]struct {
		spoil   func(w *world)
		warning string
	}{
		"truncated source": {warning: "the source has lost records", spoil: func(w *world) {
			w.cluster.ControlKey(kmsg.OffsetForLeaderEpoch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
				resp := r.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
				resp.Topics = []kmsg.OffsetForLeaderEpochResponseTopic{
					{Topic: "t", Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{{EndOffset: 1}}},
				}
				return resp, nil, true
			})
		}},
		"other records in the same epoch": {warning: "the source has lost records", spoil: func(w *world) {
			edit(w, func(m *manifest) { m.Topics[0].Partitions[0].LastBatch.CRC++ })
		}},
		"re-created topic": {spoil: func(w *world) { edit(w, func(m *manifest) { m.Topics[0].ID[0]++ }) }},
		"compacted topic": {spoil: func(w *world) {
			edit(w, func(m *manifest) { m.Topics[0].Configs["cleanup.policy"] = "compact" })
		}},
		"other cluster":   {spoil: func(w *world) { edit(w, func(m *manifest) { m.ClusterID = "other" }) }},
		"other selection": {spoil: func(w *world) { edit(w, func(m *manifest) { m.Selection = "t" }) }},
		"other encryption": {warning: "other encryption settings", spoil: func(w *world) {
			edit(w, func(m *manifest) { m.Checkpoint.Encryption = "AES256" })
		}},
		"missing object": {warning: "is missing or truncated", spoil: func(w *world) {
			require.NoError(w.t, os.Remove(w.files("*/data/*/0")[0]))
		}},
		"damaged checkpoint": {warning: "its checksum does not match", spoil: func(w *world) {
			require.NoError(w.t, os.Truncate(w.files("*/checkpoints/*")[0], 100))
		}},
		"pruned at the same time": {warning: "has just been", spoil: func(w *world) {
			old := w.files("*/checkpoints/*")[0]
			w.Store = hooked{w.disk, func(string) error { return os.RemoveAll(old) }}
		}},
	}
	source := newWorld(t)
	want := source.fill(0)
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			w := storeWorld(t, t.TempDir())
			w.cluster, w.conn = source.cluster, source.conn
			w.interrupt(CreateOptions{})
			c.spoil(w)
			b := w.create(false)
			require.Zero(t, b.ResumedBytes)
			require.Equal(t, want, w.records(b, "t"))
			require.Contains(t, strings.Join(b.Warnings, "\n"), c.warning)
		})
	}
}

// A checkpoint does not tell whether its run has ended.
func TestBackupThatIsResumedWhileItRuns(t *testing.T) {
	t.Parallel()
	diskFull := func(key string) error {
		if strings.HasSuffix(key, "/1") {
			return syscall.ENOSPC
		}
		return nil
	}
	for name, c := range map[string]struct {
		pauseAt func(key string) bool
		fault   func(key string) error
	}{
		"while copying":    {pauseAt: func(key string) bool { return strings.HasSuffix(key, "/1") }},
		"while publishing": {pauseAt: func(key string) bool { return strings.HasPrefix(key, filepath.Base(key)+"/manifests/") }},
		"before it fails":  {pauseAt: func(key string) bool { return strings.HasSuffix(key, "/1") }, fault: diskFull},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			want := w.fill(0)
			var second *Created
			var secondErr error
			var once sync.Once
			var checkpoints atomic.Int64
			var secondDone atomic.Bool
			w.CheckpointInterval = time.Millisecond
			w.Store = hooked{w.disk, func(key string) error {
				if strings.Contains(key, "/checkpoints/") && checkpoints.Add(1) > 1 && !secondDone.Load() {
					return syscall.EIO // the first checkpoint is complete, and stays as it is
				}
				for strings.HasSuffix(key, "/1") && checkpoints.Load() < 2 && client.Pause(t.Context(), time.Millisecond) {
				}
				if c.pauseAt(key) {
					once.Do(func() {
						w.produce("t", "new")
						second, secondErr = storeWorld(t, w.dir).Create(t.Context(), w.conn, CreateOptions{TxnWait: time.Minute})
						secondDone.Store(true)
					})
				}
				if c.fault != nil {
					return c.fault(key)
				}
				return nil
			}}
			first, err := w.try(true)
			require.NoError(t, secondErr)
			require.Positive(t, second.ResumedBytes)
			require.Equal(t, append(want, "20:new"), w.records(second, "t"))
			require.Contains(t, w.listed(), second.ID)
			if c.fault != nil {
				require.ErrorIs(t, err, syscall.ENOSPC)
				return
			}
			require.NoError(t, err)
			require.Equal(t, want, w.records(first, "t"))
			require.Contains(t, w.listed(), first.ID)
		})
	}
}

// failedListing fails the listing of a whole directory, which is the last step before the manifest.
type failedListing struct{ store.Store }

func (s failedListing) List(ctx context.Context, dir string) ([]store.Entry, error) {
	if validID.MatchString(dir) {
		return nil, syscall.EIO
	}
	return s.Store.List(ctx, dir)
}

func TestCheckpointAfterATopicWasDeleted(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	require.NoError(t, w.cluster.CreateTopic("u", 1, nil))
	w.produce("t", "a")
	w.produce("u", "b")
	w.atFetch(0, func() { assert.NoError(t, w.cluster.DeleteTopic("t")) })
	w.Store = failedListing{w.disk}
	_, err := w.try(false)
	require.ErrorIs(t, err, syscall.EIO)
	w.Store = w.disk
	b := w.create(false)
	require.Equal(t, b.Bytes, b.ResumedBytes)
	require.Equal(t, []string{"0:b"}, w.records(b, "u"))
}

func TestManifestThatTheStoreDropsFailsTheBackup(t *testing.T) {
	w := newWorld(t)
	w.Store = sizes{w.disk, new([]int)}
	_, err := w.try(false)
	require.ErrorIs(t, err, ErrDamaged)
}

func TestPruneOfResumableBackups(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	full := w.create(true)
	w.fill(0)
	age := func(pattern string) {
		for _, name := range w.files(pattern) {
			require.NoError(t, os.Chtimes(name, time.Time{}, time.Now().Add(-2*time.Hour)))
		}
	}
	prune := func(s store.Store) *Pruned {
		w.Store = s
		r, err := w.Prune(t.Context(), PruneOptions{KeepFull: 1, IncompleteAfter: time.Hour})
		require.NoError(t, err)
		return r
	}
	w.interrupt(CreateOptions{})
	w.interrupt(CreateOptions{Full: true})
	age("*/data/*/*")
	require.Len(t, prune(w.disk).Incomplete, 2, "a recent checkpoint keeps old objects")

	age("*/checkpoints/*")
	resumed := false
	r := prune(hooked{w.disk, func(key string) error {
		if strings.HasPrefix(key, full.ID+"/checkpoints/") && !resumed {
			resumed = true
			w.interrupt(CreateOptions{})
		}
		return nil
	}})
	require.Len(t, r.Deleted, 1)
	require.Len(t, r.Incomplete, 1, "it was resumed at the last moment")
	require.Len(t, w.files("*/data/*/*"), 2)

	age("*/data/*/*")
	age("*/checkpoints/*")
	require.Len(t, prune(w.disk).Deleted, 2)
	require.Equal(t, []string{w.path(full.ID + "/manifests")}, w.files("*/*"))
}
