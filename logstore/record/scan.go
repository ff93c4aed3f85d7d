package record

import (
	"bytes"
	"errors"
	"io"
)

// scanChunk is the least that the scanner reads at a time, in bytes.
const scanChunk = 256 << 10

// Scanner reads one batch after another from a file or another source with offsets. Not safe for concurrent use.
type Scanner struct {
	Header Header // of the current batch
	Pos    int64  // byte at which the current batch starts; after Next returned false, the first byte that was not accepted

	src   io.ReaderAt
	end   int64
	next  int64
	batch []byte
	buf   []byte // bytes from bufAt on
	bufAt int64
	err   error
}

// Scan returns a Scanner over the bytes [from, end) of src.
func Scan(src io.ReaderAt, from, end int64) *Scanner {
	return &Scanner{src: src, Pos: from, next: from, end: end}
}

// Next reads the next whole batch and checks its length, magic and checksum. It returns false at the end, and at the first byte that
// does not start a valid batch: see Err.
func (s *Scanner) Next() bool {
	s.Pos = s.next
	if s.err != nil || s.next == s.end {
		return false
	}
	head, err := s.read(HeaderSize)
	if err == nil {
		s.Header, err = ParseHeader(head)
	}
	if err == nil {
		s.batch, err = s.read(s.Header.Size())
	}
	if err == nil {
		err = Verify(&s.Header, s.batch)
	}
	if s.err = err; err != nil {
		return false
	}
	s.next += s.Header.Size()
	return true
}

// SkipDamage continues, after Next has failed, at the next batch with a valid checksum, and reports whether there is one. It is only for
// inspection: that batch may be part of a record's value.
func (s *Scanner) SkipDamage() bool {
	const sector = 512
	for s.end-s.next > HeaderSize {
		if errors.Is(s.err, ErrCorruptBatch) || errors.Is(s.err, ErrShortBatch) {
			s.next++
		} else {
			s.next = min(s.end, s.next+sector-s.next%sector)
		}
		s.err = nil
		if head, err := s.read(HeaderSize); err == nil && !isPlausible(head) {
			s.err = ErrCorruptBatch
		} else if s.Next() {
			s.next = s.Pos
			return true
		}
	}
	return false
}

// isPlausible rejects nearly all random bytes, whose length field could make a search read a whole segment.
func isPlausible(head []byte) bool {
	const knownAttributes = AttrCodecMask | AttrLogAppendTime | AttrTransactional | AttrControl | AttrDeleteHorizon
	h, err := ParseHeader(head)
	return err == nil && h.Attributes&^knownAttributes == 0 && h.Count >= 0 && h.Count-1 <= h.LastOffsetDelta
}

// Batch returns the whole current batch. It is valid until the next call of Next.
func (s *Scanner) Batch() []byte { return s.batch }

// Err returns nil at the end of the bytes, ErrShortBatch if they end inside a batch, ErrCorruptBatch, or the error of
// the read.
func (s *Scanner) Err() error { return s.err }

// read returns n bytes from next on. It never allocates more than there are bytes, whatever length a batch claims.
func (s *Scanner) read(n int64) ([]byte, error) {
	if n > s.end-s.next {
		return nil, ErrShortBatch
	}
	had := s.buf[min(s.next-s.bufAt, int64(len(s.buf))):]
	if int64(len(had)) >= n {
		return had[:n], nil
	}
	want := min(max(n, scanChunk), s.end-s.next)
	if int64(cap(s.buf)) < want {
		s.buf = make([]byte, want)
	}
	s.buf, s.bufAt = s.buf[:want], s.next
	got := copy(s.buf, had)
	more, err := s.src.ReadAt(s.buf[got:], s.next+int64(got))
	got += more
	s.buf = s.buf[:got]
	switch {
	case int64(got) >= n:
		return s.buf[:n], nil
	case err == nil || errors.Is(err, io.EOF):
		return nil, ErrShortBatch
	}
	return nil, err
}

// ZeroTail reports, after Next returned false, whether all bytes from Pos to the end are zero: space that was
// preallocated and never written. It returns false if nothing is left.
func (s *Scanner) ZeroTail() (bool, error) {
	var b, zeros [4096]byte
	for at := s.Pos; at < s.end; {
		n, err := s.src.ReadAt(b[:min(int64(len(b)), s.end-at)], at)
		if !bytes.Equal(b[:n], zeros[:n]) {
			return false, nil
		}
		if n == 0 {
			return false, err
		}
		at += int64(n)
	}
	return s.Pos < s.end, nil
}
