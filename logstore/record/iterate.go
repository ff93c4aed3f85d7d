package record

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
)

// Record is one record as a reader sees it. Its slices point into the batch, or into the reader's buffer if the batch is
// compressed. They are valid until the reader's next Reset.
type Record struct {
	Offset    int64
	Timestamp int64  // milliseconds; the append time if the batch has that type
	Key       []byte // nil: null
	Value     []byte // nil: null
	headers   []byte
	Headers   int32 // how many EachHeader yields
}

// EachHeader yields the headers in their order: for key, value := range r.EachHeader. A null value is nil.
func (r *Record) EachHeader(yield func(key, value []byte) bool) {
	f := fields{b: r.headers}
	for range r.Headers {
		if !yield(f.bytes(), f.bytes()) {
			return
		}
	}
}

// RecordReader reads the records of one batch after another. It copies nothing from uncompressed batches and reuses one
// buffer for the others. It is for one goroutine. The zero value is ready.
//
//	err := r.Reset(&h, batch)
//	for r.Next() { … r.Record … }
//	err = r.Err()
type RecordReader struct {
	Record       Record // valid after Next returned true
	Most         int    // limit on a batch's decompressed size; 0 means MaxDecompressed
	h            Header
	compressed   []byte // the records as stored
	all          []byte // the records, decompressed
	kept         []byte // see Rewrite
	rest         fields
	current      []byte // see Stored
	read         int32
	err          error
	decompressed []byte
}

// Reset starts on a batch; b starts at it and holds all of it, or it returns ErrShortBatch. It returns ErrInvalidRecord if the batch
// cannot be decompressed, and ErrBatchTooLarge if it decompresses to more than Most bytes. The caller verifies the checksum.
func (r *RecordReader) Reset(h *Header, b []byte) error {
	r.h, r.read, r.rest, r.all, r.Record = *h, 0, fields{}, nil, Record{}
	if int64(len(b)) < h.Size() || h.Size() < HeaderSize {
		r.err = ErrShortBatch
		return r.err
	}
	r.compressed = b[HeaderSize:h.Size()]
	r.rest.b, r.err = r.compressed, nil
	if h.Codec() != CodecNone && h.Count > 0 {
		r.decompressed, r.err = Decompress(r.decompressed[:0], h, b, cmp.Or(r.Most, MaxDecompressed))
		r.rest.b = r.decompressed
	}
	r.all = r.rest.b
	return r.err
}

// Next moves to the next record. It returns false at the end and after an error.
func (r *RecordReader) Next() bool {
	if r.err != nil || r.read >= r.h.Count {
		return false
	}
	r.read++
	from := r.rest.b
	body := fields{b: r.rest.take(int64(r.rest.varint()))}
	r.current = from[:len(from)-len(r.rest.b)]
	if !r.rest.bad && !body.record(&r.h, &r.Record) {
		r.rest.bad = true
	}
	if r.rest.bad {
		r.err = fmt.Errorf("record %d of the batch at offset %d is malformed: %w", r.read-1, r.h.BaseOffset, ErrInvalidRecord)
	}
	return r.err == nil
}

// Stored returns Record as AppendBatch takes it for an uncompressed batch with the same base offset and base timestamp.
func (r *RecordReader) Stored() []byte { return r.current }

// Err returns the error that ended the reading early.
func (r *RecordReader) Err() error { return r.err }

// fields reads the parts of a record from memory. Once bad is set every read returns zero.
type fields struct {
	b   []byte
	bad bool
}

func (f *fields) varlong() int64 {
	if len(f.b) > 0 && f.b[0] < 0x80 { // most have one byte
		zigzag := int64(f.b[0])
		f.b = f.b[1:]
		return zigzag>>1 ^ -(zigzag & 1)
	}
	v, n := binary.Varint(f.b)
	if n <= 0 {
		f.b, f.bad = nil, true
		return 0
	}
	f.b = f.b[n:]
	return v
}

func (f *fields) varint() int32 {
	v := f.varlong()
	if v < math.MinInt32 || v > math.MaxInt32 {
		f.b, f.bad = nil, true
		return 0
	}
	return int32(v)
}

func (f *fields) take(n int64) []byte {
	if n < 0 || n > int64(len(f.b)) {
		f.b, f.bad = nil, true
		return nil
	}
	b := f.b[:n:n]
	f.b = f.b[n:]
	return b
}

// bytes reads a length and as many bytes. The length -1 stands for null and returns nil; 0 returns an empty slice.
func (f *fields) bytes() []byte {
	n := f.varint()
	if n == -1 {
		return nil
	}
	return f.take(int64(n))
}

// record reads one whole record. It returns false if the parts do not fill it exactly.
func (f *fields) record(h *Header, r *Record) bool {
	f.take(1) // the record's own attributes, unused
	r.Timestamp = h.BaseTimestamp + f.varlong()
	if h.HasLogAppendTime() {
		r.Timestamp = h.MaxTimestamp
	}
	r.Offset = h.BaseOffset + int64(f.varint())
	r.Key, r.Value = f.bytes(), f.bytes()
	r.Headers = f.varint()
	r.headers = f.b
	for range r.Headers {
		if key := f.bytes(); f.bad || key == nil {
			return false
		}
		f.bytes()
	}
	return !f.bad && r.Headers >= 0 && len(f.b) == 0
}
