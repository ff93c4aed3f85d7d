package backup

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/kfaketest"
	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/logstore/record"
	"cordwood/logstore/store"
	"cordwood/transport/client"
)

// world is a fake Kafka cluster with the topic t, and a directory store.
type world struct {
	*Job
	t       *testing.T
	cluster *kfake.Cluster
	conn    *logcopy.Conn
	dir     string
	disk    store.Store // without faults
}

func newWorld(t *testing.T, opts ...kfake.Opt) *world {
	cluster, err := kfake.NewCluster(append(opts, kfake.NumBrokers(2), kfake.ListenFn(kfaketest.Listen))...)
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	require.NoError(t, cluster.CreateTopic("t", 2, nil))
	c, err := client.Connect(t.Context(), client.Options{Seeds: cluster.ListenAddrs(), Timeout: time.Minute, Kafka: []kgo.Opt{
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()),
	}})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	w := storeWorld(t, t.TempDir())
	w.cluster, w.conn = cluster, logcopy.NewConn(c, time.Minute)
	return w
}

// storeWorld is a world without a cluster.
func storeWorld(t *testing.T, dir string) *world {
	s, err := store.Open(dir, store.Options{Timeout: time.Minute})
	require.NoError(t, err)
	return &world{Job: &Job{Store: s, Meter: new(logcopy.Meter), Parallel: 1}, t: t, dir: dir, disk: s}
}

// produce writes one batch for each value to partition 0. Its first byte is its key.
func (w *world) produce(topic string, values ...string) {
	for _, v := range values {
		key := v[:1]
		require.NoError(w.t, w.conn.ProduceSync(w.t.Context(), &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(v)}).FirstErr())
	}
}

func (w *world) try(full bool) (*Created, error) {
	return w.Create(w.t.Context(), w.conn, CreateOptions{Full: full, TxnWait: time.Minute})
}

func (w *world) create(full bool) *Created {
	w.t.Helper()
	b, err := w.try(full)
	require.NoError(w.t, err)
	return b
}

func (w *world) manifest(b *Created) *manifest {
	m, err := loadManifest(w.t.Context(), w.disk, b.Full, b.ID)
	require.NoError(w.t, err)
	return m
}

// records returns what a backup holds of partition 0 of a topic, as offset:value. Long values are cut.
func (w *world) records(b *Created, name string) (all []string) {
	for o := range ranges(w.manifest(b).Topics) {
		if o.topic.Name != name || o.partition != 0 {
			continue
		}
		chunk, err := o.read(w.t.Context(), w.disk)
		require.NoError(w.t, err)
		for h, batch := range chunk.All() {
			var r record.RecordReader
			for require.NoError(w.t, r.Reset(&h, batch)); r.Next(); {
				if r.Record.Offset >= o.topic.Partitions[0].Start && !h.IsControl() {
					all = append(all, fmt.Sprintf("%d:%.3s", r.Record.Offset, r.Record.Value))
				}
			}
		}
	}
	return all
}

// listed returns the ids of all backups, which must verify.
func (w *world) listed() (ids []string) {
	w.t.Helper()
	catalog, err := List(w.t.Context(), w.disk)
	require.NoError(w.t, err)
	require.NoError(w.t, catalog.Err())
	for _, b := range catalog.Backups {
		v, err := storeWorld(w.t, w.dir).Verify(w.t.Context(), b.ID)
		require.NoError(w.t, err)
		require.Empty(w.t, v.Problems)
		ids = append(ids, b.ID)
	}
	return ids
}

func (w *world) path(key string) string { return filepath.Join(w.dir, key) }

// rewrite replaces a manifest by a changed one with a valid checksum.
func (w *world) rewrite(b *Created, change func(*manifest)) {
	m := w.manifest(b)
	change(m)
	data, err := m.encode()
	require.NoError(w.t, err)
	require.NoError(w.t, os.WriteFile(w.path(manifestKey(b.Full, b.ID)), slices.Concat(data...), 0o600))
}

// hooked calls before ahead of each write or deletion, which its error prevents.
type hooked struct {
	store.Store
	before func(key string) error
}

func (h hooked) Put(ctx context.Context, key string, parts ...[]byte) error {
	if err := h.before(key); err != nil {
		return err
	}
	return h.Store.Put(ctx, key, parts...)
}

func (h hooked) Delete(ctx context.Context, key string) error {
	if err := h.before(key); err != nil {
		return err
	}
	return h.Store.Delete(ctx, key)
}

// atFetch runs f before the cluster serves the first fetch of partition 0 at or above an offset.
func (w *world) atFetch(offset int64, f func()) {
	w.cluster.ControlKey(kmsg.Fetch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		if p := r.(*kmsg.FetchRequest).Topics[0].Partitions[0]; p.Partition == 0 && p.FetchOffset >= offset {
			w.cluster.DropControl()
			w.cluster.SleepControl(f)
		}
		return nil, nil, false
	})
}

// large returns a value of which one fetch holds two.
func large(prefix string) string { return prefix + strings.Repeat(".", 900<<10) }
