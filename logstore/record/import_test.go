package record

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// sparseBatch builds a batch at offset 10 whose records have the given offset deltas.
func sparseBatch(change func(*Header), deltas ...int32) []byte {
	h := NewHeader(10, make([]NewRecord, len(deltas)))
	h.LastOffsetDelta = 5
	var body []byte
	for _, delta := range deltas {
		body = AppendRecord(body, &NewRecord{Value: []byte("v")}, delta, h.BaseTimestamp)
	}
	change(&h)
	return AppendBatch(nil, h, body)
}

func TestValidateImport(t *testing.T) {
	same := func(*Header) {}
	good := slices.Concat(NewFiller(0, 9, 0), sparseBatch(same, 1, 4), NewEndMarker(EndMarker{ProducerID: 1, Commit: true}))
	require.NoError(t, ValidateImport(good, nil))
	require.NoError(t, ValidateImport(nil, nil))

	flipped := sparseBatch(same, 0)
	flipped[len(flipped)-2] ^= 1
	for name, c := range map[string]struct {
		batches []byte
		want    error
	}{
		"truncated":            {good[:len(good)-1], ErrShortBatch},
		"flipped bit":          {flipped, ErrCorruptBatch},
		"old format":           {sparseBatch(func(h *Header) { h.Magic = 1 }, 0), ErrCorruptBatch},
		"repeated offset":      {sparseBatch(same, 1, 1), ErrInvalidRecord},
		"offset after the end": {sparseBatch(same, 6), ErrInvalidRecord},
		"negative offset":      {sparseBatch(func(h *Header) { h.BaseOffset = -1 }, 0), ErrInvalidRecord},
		"too few records":      {sparseBatch(func(h *Header) { h.Count++ }, 0), ErrInvalidRecord},
		"too many records":     {sparseBatch(func(h *Header) { h.Count-- }, 0, 1), ErrInvalidRecord},
		"not compressed":       {sparseBatch(func(h *Header) { h.Attributes = 1 }, 0), ErrInvalidRecord},
		"no producer":          {sparseBatch(func(h *Header) { h.Attributes = AttrTransactional }, 0), ErrInvalidRecord},
		"epoch marker":         {NewEpochMarker(1), ErrInvalidRecord},
		"control without key":  {sparseBatch(func(h *Header) { h.Attributes, h.ProducerID = AttrControl, 1 }, 0), ErrInvalidRecord},
	} {
		require.ErrorIs(t, ValidateImport(c.batches, nil), c.want, name)
	}
}

func FuzzValidateImport(f *testing.F) {
	f.Add(int16(0), int32(2), sparseBatch(func(*Header) {}, 1, 4)[HeaderSize:])
	f.Fuzz(func(t *testing.T, attributes int16, count int32, records []byte) {
		h := NewHeader(10, nil)
		h.Attributes, h.Count, h.LastOffsetDelta, h.ProducerID = attributes, count, 5, 1
		if ValidateImport(AppendBatch(nil, h, records), nil) == nil {
			require.LessOrEqual(t, count, int32(6))
		}
	})
}
