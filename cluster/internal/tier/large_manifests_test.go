package tier

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"cordwood/logstore"
	"cordwood/logstore/record"
)

// addHistory commits a manifest that lists n objects of one offset each, which do not exist.
func (p testPartition) addHistory(n int64) {
	p.t.Helper()
	m := &manifest{epochs: []logstore.EpochStart{{}}}
	for base := range n {
		m.objects = append(m.objects, object{name: newName(base, 0, objectKind), base: base, end: base + 1, size: 1, dataBytes: 1})
	}
	require.NoError(p.t, p.log.Restart(n, 0, nil))
	p.log.SetHighWatermark(n)
	leader := Leader{ID: p.id, Remote: p.remote(), Log: p.log}
	require.NoError(p.t, p.tier.commitManifest(p.t.Context(), leader, func() (*manifest, error) { return m, nil }))
}

func liveHeap() int64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// Ten years of daily objects, and ten times that. All partitions upload at once to a slow store, and then all are read.
func TestManyObjectsTakeBoundedMemoryAndFewManifestReads(t *testing.T) {
	const partitions, uploads, latency = 24, 2, 50 * time.Millisecond
	for _, objects := range []int64{3650, 36_500} {
		t.Run(fmt.Sprint(objects), func(t *testing.T) {
			withFixture(t, func(t *testing.T, f *fixture) {
				var all []testPartition
				for i := range byte(partitions) {
					p := f.createTopic(fmt.Sprint("t", i), i+1)
					p.addHistory(objects)
					all = append(all, p)
				}
				f.start(64 << 20)
				f.store.setHook(func(_ context.Context, op, key string) error {
					if op == "put" && strings.HasSuffix(key, manifestKind) {
						time.Sleep(10 * time.Second)
					}
					return nil
				})
				// The store is on the heap too.
				heap := func() int64 {
					n := liveHeap()
					f.store.edit(func(objects map[string][]byte) {
						for _, b := range objects {
							n -= int64(cap(b))
						}
					})
					return n
				}
				before, peak := heap(), int64(0)
				for _, p := range all {
					for i := range int64(uploads) {
						p.addSegment(100, []int64{record.NoTimestamp, 1}[i]) // so that they are not joined
					}
				}
				for range 3 {
					time.Sleep(time.Second)
					peak = max(peak, heap()-before)
				}
				t.Logf("the heap grew by at most %d MiB", peak>>20)
				assert.Less(t, peak, int64(64<<20))
				f.store.setHook(func(context.Context, string, string) error {
					time.Sleep(latency)
					return nil
				})
				settle()

				f.start(64 << 20)
				f.store.takeCalls()
				var consumers sync.WaitGroup
				for _, p := range all {
					require.Equal(t, objects+uploads, p.remote().End)
					consumers.Go(func() { assert.NoError(t, p.consume(objects, objects+uploads, 1)) })
				}
				consumers.Wait()
				reads := strings.Count(strings.Join(f.store.takeCalls(), " "), "."+manifestKind)
				require.Equal(t, partitions, reads, "each manifest is read once, although the cache cannot hold them all")
			})
		})
	}
}
