package logstore

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/record"
)

func TestCompactionNeedsOnePassIfItsKeysFit(t *testing.T) {
	const keys, perBatch = 3000, 100
	for keyMapBytes, wantPasses := range map[int64]int{32 * keys: 1, 16 * keys: 4, 1: 1} { // 1: too small for a batch
		d := newTestDir(t)
		d.opt.KeyMapBytes = keyMapBytes
		cfg := DefaultLogConfig()
		cfg.Compact = true
		l := d.create(0, cfg)
		for first := 0; first < 2*keys; first += perBatch {
			records := make([]record.NewRecord, perBatch)
			for i := range records {
				records[i] = record.NewRecord{Key: fmt.Append(nil, (first+i)%keys), Value: []byte("v")}
			}
			b := record.NewBatch(0, records...)
			record.SetOffset(b, int64(first), 0)
			_, err := l.AppendReplica(b, 0)
			require.NoError(t, err)
		}
		require.NoError(t, l.roll(2*keys))
		l.SetHighWatermark(2 * keys)
		require.Equal(t, l.Size(), d.CleanBacklog())

		passes := 0
		for d.CleanNext(nil, func(int) error { return nil }) != nil {
			passes++
		}
		require.Equal(t, wantPasses, passes, "with %d bytes", keyMapBytes)
		require.Zero(t, d.CleanBacklog())
		first, _, _, err := l.NextRecord(0, 2*keys)
		require.NoError(t, err)
		require.EqualValues(t, keys, first)
	}
}
