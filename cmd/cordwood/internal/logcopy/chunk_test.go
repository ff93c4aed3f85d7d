package logcopy

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/record"
)

// at sets the offset of a batch, in leader epoch 3.
func at(offset int64, batch []byte) []byte {
	record.SetOffset(batch, offset, 3)
	return batch
}

func batch(offset int64, records int) []byte {
	return at(offset, record.NewBatch(0, make([]record.NewRecord, records)...))
}

func TestAdvance(t *testing.T) {
	compacted := record.NewHeader(0, make([]record.NewRecord, 1))
	compacted.LastOffsetDelta = 4
	tail := at(10, record.AppendBatch(nil, compacted, record.AppendRecord(nil, &record.NewRecord{}, 0, 0)))
	for name, c := range map[string]struct {
		from    Position
		records [][]byte
		want    Chunk
	}{
		"partial last batch": {Position{10, 3}, [][]byte{batch(10, 2), batch(12, 1)[:65]},
			Chunk{10, 12, batch(10, 2), false, false, false}},
		"log starts inside a batch": {Position{11, -1}, [][]byte{batch(10, 3)}, Chunk{11, 13, batch(10, 3), false, false, false}},
		"gap":                       {Position{5, 3}, [][]byte{batch(10, 1)}, Chunk{5, 11, batch(10, 1), true, true, false}},
		"compacted tail":            {Position{10, 3}, [][]byte{tail}, Chunk{10, 15, tail, true, true, false}},
		"empty batch and epoch marker": {Position{10, 3}, [][]byte{record.NewFiller(8, 11, 3), batch(12, 1), at(13, record.NewEpochMarker(1))},
			Chunk{10, 14, batch(12, 1), true, true, false}},
		"one-offset filler and epoch marker": {Position{10, 3}, [][]byte{record.NewFiller(10, 10, 3), at(11, record.NewEpochMarker(1))},
			Chunk{10, 12, []byte{}, true, false, false}},
	} {
		chunk, err := c.from.advance(slices.Concat(c.records...))
		require.NoError(t, err, name)
		require.Equal(t, c.want, chunk, name)
		require.Equal(t, Position{c.want.End, 3}, c.from, name)
	}
}

func TestAdvanceStopsAtWhatItCannotCopy(t *testing.T) {
	corrupt, old := batch(11, 1), batch(11, 1)
	corrupt[len(corrupt)-1] ^= 1
	old[magicOffset] = 1
	for want, second := range map[string][]byte{
		"offset 11: batch is corrupt": corrupt, "offset 11, in format v1": old, ErrDiverged.Error(): batch(10, 2),
	} {
		p := Position{10, 3}
		_, err := p.advance(slices.Concat(batch(10, 1), second))
		require.ErrorContains(t, err, want)
		require.Equal(t, Position{10, 3}, p)
	}
}

func FuzzAdvance(f *testing.F) {
	f.Add(slices.Concat(batch(10, 2), record.NewFiller(12, 20, 3)))
	f.Fuzz(func(t *testing.T, records []byte) {
		p := Position{10, 3}
		if chunk, err := p.advance(records); err == nil {
			for h := range chunk.All() {
				require.True(t, h.BaseOffset >= chunk.From && h.EndOffset() <= chunk.End)
			}
		}
	})
}

func TestContiguousFillsEveryGap(t *testing.T) {
	const far = 3*importOffsets + 5
	chunk := Chunk{From: 0, End: far + 10, Batches: slices.Concat(batch(2, 2), batch(far, 1))}
	var kept []byte
	for offset := int64(0); offset < chunk.End; {
		batches, end := chunk.contiguous(offset)
		require.NoError(t, record.ValidateImport(batches, nil))
		require.Less(t, end-offset, int64(2*importOffsets))
		for h, b := range (&Chunk{Batches: batches}).All() {
			require.Equal(t, offset, h.BaseOffset)
			if offset = h.EndOffset(); !h.IsFiller() {
				kept = append(kept, b...)
			}
		}
		require.Equal(t, end, offset)
	}
	require.Equal(t, chunk.Batches, kept)
	inside, _ := chunk.contiguous(3)
	first, err := record.ParseHeader(inside)
	require.NoError(t, err)
	require.EqualValues(t, 2, first.BaseOffset)
}

func TestMeterLimitsTheRateAndEstimatesTheRest(t *testing.T) {
	m, began := Meter{Rate: 1000}, time.Now()
	m.Begin("copying", 4)
	require.NoError(t, m.Add(t.Context(), 1, 150))
	require.GreaterOrEqual(t, time.Since(began), 50*time.Millisecond)
	p := m.Progress()
	require.Equal(t, Progress{"copying", 0.25, 150, p.Left}, p)
	require.GreaterOrEqual(t, p.Left, 140*time.Millisecond)
}
