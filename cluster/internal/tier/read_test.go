package tier

import (
	"context"
	"io/fs"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"cordwood/fsm/partition"
	"cordwood/logstore"
	"cordwood/logstore/record"
)

const wholeChunk = logstore.ChunkBytes/2 + 1 // two such records do not fit in one

func withLatency(d time.Duration) func(context.Context, string, string) error {
	return func(context.Context, string, string) error {
		time.Sleep(d)
		return nil
	}
}

func TestSuppliesBatchesForRepair(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		p := f.createTopic("t", 1)
		p.addObject(100, 1, 2, 3)
		batches, err := f.tier.Batches(t.Context(), p.id, f.tier.image().RemoteLog(p.id), 1)
		require.NoError(t, err)
		var bases []int64
		for len(batches) > 0 {
			h, err := record.NextBatch(batches)
			require.NoError(t, err)
			bases = append(bases, h.BaseOffset)
			batches = batches[h.Size():]
		}
		require.Equal(t, []int64{1, 2}, bases)
	})
}

func TestFailedReadNamesTheObjectAndNothingElse(t *testing.T) {
	damages := map[string]func(objects map[string][]byte, key, other string){
		"missing":   func(objects map[string][]byte, key, _ string) { delete(objects, key) },
		"changed":   func(objects map[string][]byte, key, _ string) { objects[key][90] ^= 1 },
		"cut off":   func(objects map[string][]byte, key, _ string) { objects[key] = objects[key][:100] },
		"misplaced": func(objects map[string][]byte, key, other string) { objects[key] = objects[other] },
	}
	for name, damage := range damages {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(t *testing.T, f *fixture) {
				p := f.createTopic("t", 1)
				for range 3 {
					p.addObject(100, 1)
				}
				keys := f.store.keys(objectKind)
				var intact []byte
				f.store.edit(func(objects map[string][]byte) {
					intact = slices.Clone(objects[keys[1]])
					damage(objects, keys[1], keys[2])
				})
				require.NoError(t, p.consume(0, 1, 1<<20))
				require.NoError(t, p.consume(2, 3, 1<<20))
				err := p.consume(1, 2, 1<<20)
				require.ErrorIs(t, err, partition.ErrRemoteRead)
				require.ErrorContains(t, err, keys[1])
				require.NotErrorIs(t, err, fs.ErrNotExist)
				require.ErrorContains(t, p.status().ReadErr, keys[1])

				f.store.edit(func(objects map[string][]byte) { objects[keys[1]] = intact })
				time.Sleep(3 * failureTTL)
				p.requireReadable()
				require.NoError(t, p.status().ReadErr)
			})
		})
	}
}

func TestManyConsumersAdvanceWithinASmallCache(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		const objects, cacheBytes = 200, 256 << 10 // room for 13 chunks
		p := f.createTopic("t", 1)
		for range objects {
			p.addObject(10, 1, 2)
		}
		f.start(cacheBytes)
		var peak atomic.Int64
		f.store.setHook(func(context.Context, string, string) error {
			if n := f.tier.Counters().CacheBytes; n > peak.Load() {
				peak.Store(n)
			}
			time.Sleep(50 * time.Millisecond)
			return nil
		})
		var consumers sync.WaitGroup
		for i := range int64(1000) {
			from := i % (2*objects - 4)
			consumers.Go(func() { assert.NoError(t, p.consume(from, from+4, 1)) })
		}
		consumers.Wait()
		require.LessOrEqual(t, peak.Load(), int64(cacheBytes))
	})
}

func TestStalledResponseNeitherBlocksOthersNorLosesItsBytes(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		p := f.createTopic("t", 1)
		p.addObject(wholeChunk, 1, 2, 3)
		f.start(1 << 20) // one chunk
		stalled, err := p.fetch(0, 1)
		require.NoError(t, err)
		began := time.Now()
		require.NoError(t, p.consume(1, 3, 1))
		require.Less(t, time.Since(began), holdTime+time.Second)
		require.LessOrEqual(t, f.tier.Counters().CacheBytes, int64(1<<20))

		offsets, err := baseOffsets(stalled)
		require.NoError(t, err)
		require.Equal(t, []int64{0}, offsets)
	})
}

func TestReadAheadHidesLatencyWithoutWaste(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		const objects, latency = 200, 50 * time.Millisecond
		p := f.createTopic("t", 1)
		for range objects {
			p.addObject(10, 1)
		}
		f.store.setHook(withLatency(latency))
		f.store.takeCalls()
		require.NoError(t, p.consume(0, 1, 1))
		settle()
		require.Len(t, f.store.takeCalls(), 6, "a single fetch reads the footer and the chunk of its object, and of the next two")

		began := time.Now()
		require.NoError(t, p.consume(1, objects, 1))
		require.Less(t, time.Since(began), objects*latency/5)
		require.Len(t, f.store.takeCalls(), 2*objects-6)
	})
}

func TestReadJoinsCachedChunksOfOneObject(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		p := f.createTopic("t", 1)
		p.addObject(wholeChunk, 1, 2)
		p.addObject(10, 3)
		p.requireReadable()
		info, err := p.fetch(0, 10<<20)
		require.NoError(t, err)
		offsets, err := baseOffsets(info)
		require.NoError(t, err)
		require.Equal(t, []int64{0, 1}, offsets)
		require.EqualValues(t, 2, p.log.RecordsInRead(0, info))
	})
}

func TestTimeLookupsAgreeWithAScan(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		const seed = 1
		t.Log("seed", seed)
		rng := rand.New(rand.NewPCG(seed, 0))
		p := f.createTopic("t", 1)
		var times []int64
		for i := range 6 {
			segment := []int64{rng.Int64N(30), rng.Int64N(30), rng.Int64N(30), rng.Int64N(30), rng.Int64N(30)}
			size := 10
			if i == 2 {
				size = wholeChunk
			}
			p.addObject(size, segment...)
			times = append(times, segment...)
		}
		for range 200 {
			rec, ts := *p.remote(), rng.Int64N(32)
			rec.Start = rng.Int64N(rec.End)
			bound := rec.Start + 1 + rng.Int64N(rec.End-rec.Start)
			window := times[rec.Start:bound]

			at, found, err := f.tier.OffsetForTime(t.Context(), p.id, &rec, ts, bound)
			require.NoError(t, err)
			want := slices.IndexFunc(window, func(other int64) bool { return other >= ts })
			require.Equal(t, want >= 0, found)
			if found {
				require.Equal(t, rec.Start+int64(want), at.Offset)
			}

			at, found, err = f.tier.MaxTime(t.Context(), p.id, &rec, record.NoTimestamp, bound)
			require.NoError(t, err)
			require.True(t, found)
			require.Equal(t, rec.Start+int64(slices.Index(window, slices.Max(window))), at.Offset)
		}
	})
}

func TestHungStoreDelaysLookupsOnce(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		p := f.createTopic("t", 1)
		p.addObject(10, 5)
		f.start(64 << 20)
		f.store.setHook(func(_ context.Context, _, key string) error {
			if !strings.HasSuffix(key, identityName) {
				time.Sleep(5 * time.Second)
			}
			return nil
		})
		began := time.Now()
		for range 100 {
			_, _, err := f.tier.OffsetForTime(t.Context(), p.id, p.remote(), 1, 1)
			require.ErrorIs(t, err, partition.ErrRemoteRead)
			left, _ := f.tier.NextRecord(p.id, p.remote(), 0, true)
			require.Equal(t, partition.Left{Next: 0, Time: record.NoTimestamp}, left)
		}
		require.Equal(t, lookupTimeout+lagWait, time.Since(began))

		settle()
		_, found, err := f.tier.OffsetForTime(t.Context(), p.id, p.remote(), 1, 1)
		require.NoError(t, err)
		require.True(t, found)
		left, _ := f.tier.NextRecord(p.id, p.remote(), 0, true)
		require.Equal(t, partition.Left{Next: 0, Time: 5}, left)
	})
}
