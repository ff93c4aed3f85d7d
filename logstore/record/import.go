package record

import "fmt"

// maxMarkerSize bounds a transaction marker: a header and one small record.
const maxMarkerSize = HeaderSize + 256

// NextBatch returns the header of the first batch of b, which must be complete and pass its checksum.
func NextBatch(b []byte) (Header, error) {
	h, err := ParseHeader(b)
	if err != nil {
		return h, err
	}
	return h, Verify(&h, b)
}

// ValidateImport checks consecutive batches that were copied from another log. It applies none of a topic's rules, because the source has
// accepted them, and allows what compaction leaves: missing records and fillers. pause is ProduceRules.Pause, called between batches.
func ValidateImport(batches []byte, pause func() error) error {
	var r RecordReader
	for decompressed := 0; len(batches) > 0; {
		h, err := NextBatch(batches)
		if err == nil {
			err = r.validateImported(&h, batches)
		}
		if err != nil {
			return fmt.Errorf("batch at offset %d: %w", h.BaseOffset, err)
		}
		if decompressed += len(r.all); pause != nil && decompressed >= pauseInterval {
			if err := pause(); err != nil {
				return err
			}
			decompressed = 0
		}
		batches = batches[h.Size():]
	}
	return nil
}

func (r *RecordReader) validateImported(h *Header, batch []byte) error {
	switch {
	case h.BaseOffset < 0 || h.EndOffset() <= h.BaseOffset || h.Count < 0:
		return fmt.Errorf("%w: its offsets or its record count are out of range", ErrInvalidRecord)
	case h.IsTransactional() && !h.HasProducer():
		return fmt.Errorf("%w: it is transactional but has no producer", ErrInvalidRecord)
	case h.IsControl() && (!h.HasProducer() || h.Count != 1 || h.Size() > maxMarkerSize):
		return errNoTxnMarker
	}
	if err := r.Reset(h, batch); err != nil {
		return err
	}
	for next := h.BaseOffset; r.Next(); next = r.Record.Offset + 1 {
		if r.Record.Offset < next || r.Record.Offset > h.LastOffset() {
			return fmt.Errorf("%w: record offset %d is out of order", ErrInvalidRecord, r.Record.Offset)
		}
	}
	switch {
	case r.Err() != nil:
		return r.Err()
	case len(r.rest.b) > 0:
		return fmt.Errorf("%w: bytes follow the last of %d records", ErrInvalidRecord, h.Count)
	case !h.IsControl():
		return nil
	}
	if t, err := ParseControlKey(r.Record.Key); err != nil || t != ControlAbort && t != ControlCommit {
		return errNoTxnMarker
	}
	_, err := ParseEndMarker(r.Record.Value)
	return err
}

var errNoTxnMarker = fmt.Errorf("%w: a control batch must be a transaction marker", ErrInvalidRecord)
