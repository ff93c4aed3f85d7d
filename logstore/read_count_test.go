package logstore

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

// requireCounted reads at offset and compares RecordsInRead with the headers of the complete batches. It reports whether the read was cut
// off at maxBytes.
func requireCounted(t *testing.T, l *Log, offset int64, maxBytes int32) (cut bool) {
	t.Helper()
	info, err := l.ReadVisible(offset, maxBytes, l.EndOffset(), true)
	require.NoError(t, err)
	var want int64
	for _, s := range info.Spans {
		defer s.Release()
		w := newWalker(s.Src, s.Off, s.Off+s.Len)
		for h, _, err := w.next(); err == nil; h, _, err = w.next() {
			if !h.IsControl() {
				want += int64(h.Count)
			}
		}
		w.close()
	}
	require.Equal(t, want, l.RecordsInRead(offset, info), "offset %d, %d bytes", offset, maxBytes)
	return info.End < 0
}

func TestRecordsInReadCountsCompleteBatches(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	cfg := testConfig()
	cfg.SegmentBytes = 64 << 10
	l := newTestDir(t).create(0, cfg)
	var bases []int64
	for range 300 {
		b, h := batchOf(1+r.IntN(9), 1<<r.IntN(10), 1_700_000_000_000)
		info, err := l.Append(b, &h, 1, false)
		require.NoError(t, err)
		bases = append(bases, info.Base)
	}
	require.Greater(t, l.Segments(), 2)
	cut := 0
	for _, offset := range append(bases, l.EndOffset()) {
		for _, maxBytes := range []int32{1, r.Int32N(maxCopiedSpan), r.Int32N(32 << 10), 1 << 20} {
			if requireCounted(t, l, offset, maxBytes) {
				cut++
			}
		}
	}
	require.Greater(t, cut, len(bases))
}

func TestRecordsInReadSkipsCompactedOffsets(t *testing.T) {
	w := newCompactWorld(t, 1)
	for range 300 {
		w.step()
	}
	w.log.SetHighWatermark(w.log.EndOffset())
	done, err := w.log.Clean(w.now, free)
	require.NoError(t, err)
	require.Less(t, done.After, done.Before)
	for offset := range done.To {
		requireCounted(t, w.log, offset, 1<<20)
	}
}
