package tier

import (
	"fmt"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"cordwood/fsm/metadata"
	"cordwood/logstore"
)

// commitEntries commits n manifests, each with one more object, which does not exist.
func (p testPartition) commitEntries(n int) {
	for range n {
		leader, err := p.TieredLeader(p.id)
		require.NoError(p.t, err)
		base := leader.Remote.End
		footer := &logstore.ObjectFooter{Base: base, End: base + 1, Epochs: []logstore.EpochStart{{Start: base}}}
		add := func(m *manifest) *manifest { return m.with(newName(base, 0, objectKind), 1, footer) }
		require.NoError(p.t, p.tier.changeManifest(p.t.Context(), leader, add))
	}
}

func TestManifestBytesGrowLinearly(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		p := f.createTopic("t", 1)
		p.commitEntries(50)
		require.Empty(t, f.store.keys(pageKind), "nodes of the last release must be able to read it")
		f.must(&metadata.SetLevel{Level: pagesLevel})
		written := func(objects int) int {
			p.commitEntries(objects - int(p.remote().Objects))
			return f.store.written["."+manifestKind] + f.store.written["."+pageKind]
		}
		half, all := written(1250), written(2500)
		t.Logf("%d bytes for 1,250 objects, %d for 2,500", half, all)
		require.Less(t, all, 5<<20)
		require.Less(t, float64(all), 2.2*float64(half))

		for _, start := range []int64{0, 7, 1000, 2499} {
			p.deleteRecords(start)
			settle()
			m, err := f.tier.remoteLog(p.remote().ID, 0).readManifest(t.Context(), path.Base(p.remote().Key))
			require.NoError(t, err)
			require.Len(t, m.objects, int(2500-start))
			require.Equal(t, f.tier.manifests.peek(p.remote().Key).(*manifest).objects, m.objects)
			require.Len(t, f.store.keys(pageKind), len(m.pages))
			require.Less(t, len(m.pages), 2*pageFanout)
		}
		require.Empty(t, f.store.keys(pageKind))
	})
}

func TestSmallFetchesOfManyPartitionsDownloadEachChunkOnce(t *testing.T) {
	const records, recordBytes, fetchBytes = 126, 16 << 10, 128 << 10 // two chunks
	partitions := 100
	if testing.Short() {
		partitions = 20
	}
	withFixture(t, func(t *testing.T, f *fixture) {
		var all []testPartition
		for i := range byte(partitions) {
			p := f.createTopic(fmt.Sprint("t", i), i+1)
			p.addObject(recordBytes, slices.Repeat([]int64{1}, records)...)
			all = append(all, p)
		}
		f.store.setHook(withLatency(20 * time.Millisecond))
		for _, pause := range []time.Duration{10 * time.Millisecond, 500 * time.Millisecond} {
			f.start(64 << 20 * int64(partitions) / 100)
			f.store.edit(func(map[string][]byte) { clear(f.store.read) })
			var consumed int64
			for offsets := make([]int64, partitions); slices.Min(offsets) < records; time.Sleep(pause) {
				for i, p := range all {
					if offsets[i] == records {
						continue
					}
					q := logstore.ChunkRead{Offset: offsets[i], MaxBytes: fetchBytes, Bound: records, MinOneBatch: true}
					info, _, _, err := f.tier.Read(p.id, p.remote(), q, nil)
					require.NoError(t, err)
					read, err := baseOffsets(info)
					require.NoError(t, err)
					offsets[i] += int64(len(read))
					consumed += info.Bytes
				}
			}
			settle()
			ratio := float64(f.store.read["."+objectKind]) / float64(consumed)
			t.Logf("with a fetch every %s, %.2f times the bytes were downloaded", pause, ratio)
			require.LessOrEqual(t, ratio, 1.2)
		}
	})
}

func TestColdTimeLookupsShareTheLatency(t *testing.T) {
	const atOnce, latency = 32, 100 * time.Millisecond // as many as one request runs
	withFixture(t, func(t *testing.T, f *fixture) {
		var all []testPartition
		for i := range byte(atOnce) {
			all = append(all, f.createTopic(fmt.Sprint("t", i), i+1))
			all[i].addObject(100, 5)
		}
		f.start(64 << 20)
		f.store.setHook(withLatency(latency))
		began := time.Now()
		var lookups errgroup.Group
		for _, p := range all {
			lookups.Go(func() error {
				_, _, err := f.tier.OffsetForTime(t.Context(), p.id, p.remote(), 1, 1)
				return err
			})
		}
		require.NoError(t, lookups.Wait())
		require.Equal(t, 3*latency, time.Since(began), "the manifests, the footers, the chunks")
	})
}
