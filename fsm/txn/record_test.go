package txn

import (
	"encoding/hex"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/record"
)

func TestStoredFormat(t *testing.T) {
	w := newWorld(t)
	w.loseData(0)
	w.reach(PrepareCommit, 3, 5)
	r := w.log[len(w.log)-1]
	want := strings.Join([]string{
		"0001 0000000000000001 0004 0000ea60 02",                                                       // version, producer, timeout, state
		"02 0274 02 00000000 01 904e 14", hex.EncodeToString(w.now.Image.Topic("t").ID[:]), "00000001", // partitions
		"00000000000f4240 00000000000f4240 03 0008 0000000000000001 0202 0002", // timestamps, Kafka's tags
		"904e 36 00000000000000010003 00000000000000010003 ffffffffffffffffffff 0000000000000001 0000000000000004 00000000 00000000",
	}, "")
	require.Equal(t, "0000000161", hex.EncodeToString(r.Key))
	require.Equal(t, strings.ReplaceAll(want, " ", ""), hex.EncodeToString(r.Value))
	for n := range len(r.Value) {
		require.Error(t, w.shard.Replay(r.Key, r.Value[:n]))
	}
	require.Error(t, w.shard.Replay([]byte{0, 1, 0, 1, 'a'}, nil))
	w.failover()
}

// Random requests, also stale ones, must leave a log that restores the live state, compacted or not, and never change an outcome.
func TestReplayEqualsLive(t *testing.T) {
	for seed := range uint64(20) {
		t.Log("seed", seed)
		rng, w := rand.New(rand.NewPCG(seed, 0)), newWorld(t)
		w.shard.opt.MaxWait, w.shard.opt.IDExpiration = time.Second, 2*testTimeout
		w.reach(Empty, maxClientEpoch-2, 5)
		compacted, taken := map[string]record.NewRecord{}, 0
		outcomes, epochs := map[[2]int64]bool{}, map[Producer]int64{}
		for range 400 {
			w.randomStep(rng)
			for ; taken < len(w.log); taken++ {
				compacted[string(w.log[taken].Key)] = w.log[taken]
			}
			for _, m := range w.replay(slices.Collect(maps.Values(compacted))).Take().Markers {
				id, writer := [2]int64{m.Marker.ProducerID, m.Sequence}, Producer{m.Marker.ProducerID, m.Marker.ProducerEpoch - int16(m.Version-1)}
				if commit, seen := outcomes[id]; seen {
					require.Equal(t, commit, m.Marker.Commit)
				}
				if sequence, seen := epochs[writer]; seen && w.shard.Lookup(writer.ID).Committed == writer {
					require.Equal(t, sequence, m.Sequence, "proof for a shared epoch")
				}
				outcomes[id], epochs[writer] = m.Marker.Commit, m.Sequence
			}
		}
		for range 4 {
			w.advance(2 * testTimeout)
			w.writeMarkers()
		}
		require.NotEmpty(t, outcomes)
		require.Equal(t, Stats{}, w.shard.Stats())
		require.Empty(t, w.shard.byProducer)
		require.Len(t, w.responses, int(w.ticket))
	}
}

func (w *world) randomStep(rng *rand.Rand) {
	w.id = []string{"a", "b"}[rng.IntN(2)]
	p := w.status().Producer
	p.Epoch += []int16{0, 0, 0, 0, -1, 1}[rng.IntN(6)]
	switch n := rng.IntN(24); {
	case n < 7:
		w.send(w.addRequest(int16(3+n%2), p, n == 1, rng.Int32N(3)))
	case n < 13:
		w.end(int16(4+n%2), p, rng.IntN(3) > 0)
	case n < 17:
		w.writeMarkers()
	case n < 19:
		w.init([]Producer{p, noProducer}[n%2])
	case n < 21:
		w.advance(time.Duration(rng.IntN(70)) * time.Second)
	case n == 21:
		w.loseData(rng.Int32N(3))
	case n == 22:
		w.shard.Fence(w.now, p)
		w.settle()
	case w.shard.parkedCount == 0:
		w.failover()
	}
}

func FuzzReplay(f *testing.F) {
	w := newWorld(f)
	w.reach(CompleteCommit, maxClientEpoch, 5)
	for _, r := range w.log {
		f.Add(r.Key, r.Value)
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		s := NewShard(DefaultOptions(), nil)
		if s.Replay(key, value) != nil {
			require.Equal(t, Stats{}, s.Stats())
		}
		s.Loaded(w.now, 0, 0)
		for _, e := range s.byID {
			decoded, err := decodeValue(encodeValue(&e.durable))
			require.NoError(t, err)
			require.Equal(t, e.durable, decoded)
		}
		later := w.now
		later.Now = later.Now.Add(time.Hour)
		s.Tick(later, later.Now)
	})
}
