package logstore

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"

	"cordwood/logstore/record"
	"cordwood/logstore/vfs"
)

// walker reads batch headers one after another from a range of a file. It skips the records and does not verify
// checksums. It reads ahead only if batches are small. Not safe for concurrent use; close returns its buffer.
type walker struct {
	r     io.ReaderAt
	pos   int64 // of the next batch
	limit int64 // byte after the range
	buf   *[]byte
	at    int64 // file position of the buffer's first byte
	n     int   // bytes in the buffer
}

// crcStart is the first byte of a batch that its checksum covers: the attributes.
const crcStart = 21

const (
	walkSmall = 512     // read size for large batches
	walkLarge = 4 << 10 // read size for small batches
)

func newWalker(r io.ReaderAt, pos, limit int64) *walker {
	return &walker{r: r, pos: pos, limit: limit, buf: getBuf(walkLarge)}
}

func (w *walker) close() {
	if w.buf != nil {
		putBuf(w.buf)
		w.buf = nil
	}
}

// next decodes the header at pos and moves past its batch. It returns io.EOF at the limit, ErrShortBatch if the batch exceeds it,
// and ErrCorruptBatch if there is none.
func (w *walker) next() (h record.Header, pos int64, err error) {
	if w.pos >= w.limit {
		return h, w.pos, io.EOF
	}
	if w.limit-w.pos < record.HeaderSize {
		return h, w.pos, record.ErrShortBatch
	}
	b, err := w.bytes(w.pos, record.HeaderSize)
	if err != nil {
		return h, w.pos, err
	}
	if h, err = record.ParseHeader(b); err != nil {
		return h, w.pos, err
	}
	if h.Size() > w.limit-w.pos {
		return h, w.pos, record.ErrShortBatch
	}
	pos = w.pos
	w.pos += h.Size()
	return h, pos, nil
}

// bytes returns n bytes from off, from the buffer if it holds them. n is at most walkLarge. The result is valid until
// the next call.
func (w *walker) bytes(off int64, n int) ([]byte, error) {
	if off >= w.at && off+int64(n) <= w.at+int64(w.n) {
		return (*w.buf)[off-w.at:][:n], nil
	}
	want := walkSmall
	if w.n == 0 || off < w.at+int64(w.n)+walkLarge {
		want = walkLarge
	}
	want = int(min(int64(want), w.limit-off))
	w.n = 0
	if err := readFull(w.r, (*w.buf)[:want], off); err != nil {
		return nil, err
	}
	w.at, w.n = off, want
	return (*w.buf)[:n], nil
}

// corruption is the reason why a scan stopped before the end of a segment.
type corruption uint8

const (
	corruptNone       corruption = iota
	corruptTornWrite             // the last batch runs past the end of the file and nothing valid follows
	corruptZeroTail              // zeros up to the end of the file
	corruptBatch                 // invalid header or checksum
	corruptLength                // like corruptTornWrite, but valid batches follow, so the length field is corrupt
	corruptOrder                 // offsets or epochs out of order
	corruptGap                   // the segment does not begin where the one before ended
	corruptUnreadable            // I/O error
)

var corruptionNames = [...]string{"", "a partial batch at the end", "zeros at the end", "a corrupt batch",
	"a corrupt batch before valid ones", "offsets or epochs out of order", "a gap before the segment", "a failed read"}

func (k corruption) String() string { return corruptionNames[k] }

type scanResult struct {
	pos       int64 // bytes that hold valid batches
	end       int64 // offset after the last valid batch
	last      int32 // epoch of the last valid batch; the given one if there is none
	kind      corruption
	lastBatch boundary // before the last valid batch
	err       error    // for corruptUnreadable
	epochs    epochs   // of the batches: the first one's, and where each later one begins
}

// rejectLast ends the scan before its last batch.
func (s *scanResult) rejectLast() {
	s.pos, s.end = s.lastBatch.pos, s.lastBatch.offset
	s.epochs, _ = s.epochs.truncateFromEnd(s.end)
	s.kind = corruptOrder
}

// scanSegment checks every batch of r after a boundary: length, checksum, order. Offsets must continue without a gap, except
// below gapsBelow, where compaction may have removed some. No batch may have an epoch older than epoch.
func scanSegment(r io.ReaderAt, seg foundSegment, from boundary, gapsBelow int64, epoch int32) scanResult {
	s := scanResult{pos: from.pos, end: from.offset, last: epoch}
	buf := getBuf(chunkSize)
	defer putBuf(buf)
	win := window{r: r, buf: (*buf)[:chunkSize], size: seg.size}
	for s.pos < seg.size {
		h, kind, err := checkBatch(&win, s.pos)
		outOfOrder := h.BaseOffset < s.end || h.LeaderEpoch < s.last
		leavesGap := h.BaseOffset > s.end && s.end >= gapsBelow
		if kind == corruptNone && (outOfOrder || leavesGap || !fitsSegment(&h, seg.base)) {
			kind = corruptOrder
		}
		if kind != corruptNone {
			s.kind, s.err = kind, err
			if kind == corruptTornWrite && hasBatchAfter(&win, s.pos, s.end) {
				s.kind = corruptLength
			}
			return s
		}
		if s.epochs.last() != h.LeaderEpoch {
			s.epochs = append(s.epochs, epochEntry{h.LeaderEpoch, h.BaseOffset})
		}
		s.last = h.LeaderEpoch
		s.lastBatch = boundary{s.pos, s.end}
		s.pos += h.Size()
		s.end = h.EndOffset()
	}
	return s
}

// checkBatch checks the batch at pos against the file's size, the format and its checksum.
func checkBatch(w *window, pos int64) (record.Header, corruption, error) {
	if w.size-pos < record.HeaderSize {
		return record.Header{}, tornOrZero(w, pos), nil
	}
	b, err := w.at(pos, record.HeaderSize)
	if err != nil {
		return record.Header{}, corruptUnreadable, err
	}
	h, err := record.ParseHeader(b)
	if err != nil {
		if zero, zerr := w.zeros(pos); zerr != nil {
			return h, corruptUnreadable, zerr
		} else if zero {
			return h, corruptZeroTail, nil
		}
		return h, corruptBatch, nil
	}
	if h.Size() > w.size-pos {
		return h, corruptTornWrite, nil
	}
	sum, err := w.checksum(pos+crcStart, pos+h.Size())
	if err != nil {
		return h, corruptUnreadable, err
	}
	if sum != h.CRC {
		if zero, zerr := w.zeros(pos); zerr == nil && zero {
			return h, corruptZeroTail, nil
		}
		return h, corruptBatch, nil
	}
	return h, corruptNone, nil
}

func tornOrZero(w *window, pos int64) corruption {
	if zero, err := w.zeros(pos); err == nil && zero {
		return corruptZeroTail
	}
	return corruptTornWrite
}

// hasBatchAfter searches after pos for a valid batch that continues the offsets from end. This distinguishes a corrupt length from a
// torn write.
func hasBatchAfter(w *window, pos, end int64) bool {
	for pos++; w.size-pos >= record.HeaderSize; pos++ {
		b, err := w.at(pos, record.HeaderSize)
		if err != nil {
			return false
		}
		h, err := record.ParseHeader(b)
		if err != nil || h.BaseOffset < end || h.BaseOffset-end > math.MaxInt32 || h.Size() > w.size-pos {
			continue
		}
		if sum, err := w.checksum(pos+crcStart, pos+h.Size()); err == nil && sum == h.CRC {
			return true
		}
	}
	return false
}

// window reads a file through one buffer.
type window struct {
	r     io.ReaderAt
	buf   []byte
	start int64
	n     int
	size  int64

	ahead      int64 // bytes of the last read; it doubles, so that a short scan reads little
	stop       int64 // reads ahead no further than this position, once it is set
	unreadable bool  // a read has returned a disk error
}

// expect announces that the bytes up to a position will be read, and probably no others.
func (w *window) expect(stop int64) {
	w.stop = stop
	w.ahead = int64(len(w.buf))
}

// at returns n bytes from off; n is at most the buffer's size. The result is valid until the next call.
func (w *window) at(off int64, n int) ([]byte, error) {
	if off < w.start || off+int64(n) > w.start+int64(w.n) {
		if err := w.fill(off, n); err != nil {
			return nil, err
		}
	}
	return w.buf[off-w.start:][:n], nil
}

// fill reads at least n bytes from off. A bad sector after them does not fail it.
func (w *window) fill(off int64, n int) error {
	if int64(n) > w.size-off {
		return io.ErrUnexpectedEOF
	}
	w.ahead = min(max(2*w.ahead, walkLarge), int64(len(w.buf)))
	want := min(w.ahead, w.size-off)
	if w.stop > off {
		want = min(want, w.stop-off)
	}
	w.start = off
	w.n = 0
	if want > int64(n) {
		w.n, _ = w.r.ReadAt(w.buf[:want], off) // an error that concerns the n bytes recurs below
		if w.n >= n {
			return nil
		}
		w.n = 0
		w.ahead = 0
	}
	if err := readFull(w.r, w.buf[:n], off); err != nil {
		w.unreadable = w.unreadable || vfs.IsUnreadable(err)
		return err
	}
	w.n = n
	return nil
}

func (w *window) checksum(from, to int64) (sum uint32, err error) {
	err = w.each(from, to, func(part []byte) { sum = crc32.Update(sum, record.Castagnoli, part) })
	return sum, err
}

// each calls f with consecutive parts of the bytes [from, to).
func (w *window) each(from, to int64, f func(part []byte)) error {
	for from < to {
		n := min(to-from, int64(len(w.buf)))
		if have := w.start + int64(w.n) - from; from >= w.start && have > 0 {
			n = min(n, have)
		}
		b, err := w.at(from, int(n))
		if err != nil {
			return err
		}
		f(b)
		from += n
	}
	return nil
}

// zeros reports whether every byte from off to the end of the file is zero.
func (w *window) zeros(off int64) (bool, error) {
	for off < w.size {
		n := min(w.size-off, int64(len(w.buf)))
		b, err := w.at(off, int(n))
		if err != nil {
			return false, err
		}
		if !isZero(b) {
			return false, nil
		}
		off += n
	}
	return true, nil
}

var errCorrupt = fmt.Errorf("stored bytes are damaged: %w", record.ErrCorruptBatch)

// isCorrupt distinguishes corrupt data from I/O errors.
func isCorrupt(err error) bool {
	return errors.Is(err, record.ErrCorruptBatch) || errors.Is(err, record.ErrShortBatch)
}
