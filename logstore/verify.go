package logstore

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"math"
	"slices"

	"cordwood/logstore/record"
	"cordwood/logstore/vfs"
)

// boundary is a position between two batches of a segment.
type boundary struct {
	pos    int64 // in the file
	offset int64 // the end offset of the batch before it
}

// boundaryAfter returns the boundary after the batch at pos.
func boundaryAfter(h *record.Header, pos int64) boundary {
	return boundary{pos + h.Size(), h.EndOffset()}
}

// verifier checks the batches of one segment file. A batch's checksum does not cover its base offset and leader epoch, so those are
// compared with the previous batch and the epoch cache. Not safe for concurrent use; close returns its buffer.
type verifier struct {
	win window
	buf *[]byte

	base, end  int64 // offsets of the segment; end is NoOffset if only the batches can tell
	gapsBelow  int64 // see logState
	epochs     epochs
	epochsFrom int64 // the epochs of earlier records are not checked
	maxBatch   int64 // bytes
	index      func() []indexEntry
}

func newVerifier(file io.ReaderAt, base, size int64) verifier {
	buf := getBuf(chunkSize)
	return verifier{
		win: window{r: file, buf: (*buf)[:chunkSize], size: size}, buf: buf, base: base, end: record.NoOffset,
		maxBatch: int64(DefaultLogConfig().MaxMessageBytes), index: func() []indexEntry { return nil },
	}
}

func (c *verifier) close() { putBuf(c.buf) }

// isDamage reports whether err means that stored bytes are wrong, unreadable or missing.
func isDamage(err error) bool {
	return isCorrupt(err) || vfs.IsUnreadable(err) || errors.Is(err, io.ErrUnexpectedEOF)
}

// continues reports whether a batch may follow one that ends at offset.
func continues(h *record.Header, offset, gapsBelow int64) bool {
	return h.BaseOffset == offset || h.BaseOffset > offset && h.BaseOffset <= gapsBelow
}

// fitsSegment reports whether a segment with that base offset can hold the batch. Its indexes store offsets in 32 bits.
func fitsSegment(h *record.Header, base int64) bool {
	return h.BaseOffset >= base && h.BaseOffset-base <= math.MaxInt32
}

// atEnd reports whether the segment has neither bytes nor offsets after a boundary.
func (c *verifier) atEnd(at boundary) bool {
	return at.pos >= c.win.size && (at.offset >= c.end || at.offset < c.gapsBelow)
}

// header returns the header at pos, if its offsets and epoch are possible in this segment.
func (c *verifier) header(pos int64) (record.Header, error) {
	b, err := c.win.at(pos, record.HeaderSize)
	if err != nil {
		return record.Header{}, err
	}
	h, err := record.ParseHeader(b)
	if err != nil {
		return h, err
	}
	inSegment := fitsSegment(&h, c.base) && (c.end == record.NoOffset || h.EndOffset() <= c.end)
	epoch := c.epochs.at(h.LastOffset())
	epochMatches := h.LeaderEpoch == epoch || epoch == record.NoEpoch || h.LastOffset() < c.epochsFrom
	if !inSegment || !epochMatches {
		return h, errCorrupt
	}
	return h, nil
}

// headerAt is header for the batch that must follow a boundary.
func (c *verifier) headerAt(at boundary) (record.Header, error) {
	h, err := c.header(at.pos)
	if err == nil && !continues(&h, at.offset, c.gapsBelow) {
		err = errCorrupt
	}
	return h, err
}

// checkCRC verifies the bytes [pos, limit) against the checksum in h.
func (c *verifier) checkCRC(h *record.Header, pos, limit int64) error {
	if limit > c.win.size {
		return record.ErrShortBatch
	}
	sum, err := c.win.checksum(pos+crcStart, limit)
	if err == nil && sum != h.CRC {
		return errCorrupt
	}
	return err
}

// batchAt verifies the batch that must follow a boundary.
func (c *verifier) batchAt(at boundary) (record.Header, error) {
	h, err := c.headerAt(at)
	if err != nil {
		return h, err
	}
	return h, c.checkCRC(&h, at.pos, at.pos+h.Size())
}

// indexed returns the boundary before the batch of an index entry, if that batch is intact and agrees.
func (c *verifier) indexed(e indexEntry) (at boundary, ok bool) {
	pos := int64(e.pos)
	h, err := c.header(pos)
	ok = pos > 0 && err == nil && h.LastOffset() == c.base+int64(e.rel) && c.checkCRC(&h, pos, pos+h.Size()) == nil
	return boundary{pos, h.BaseOffset}, ok
}

// appendBatch appends the batch at pos to dst. It checks the copy, because a failing disk may return other bytes in each read.
func (c *verifier) appendBatch(dst []byte, h *record.Header, pos int64) ([]byte, error) {
	out := dst
	if err := c.win.each(pos, pos+h.Size(), func(part []byte) { out = append(out, part...) }); err != nil {
		return dst, err
	}
	copied, err := record.NextBatch(out[len(dst):])
	if err != nil || copied != *h {
		return dst, errCorrupt
	}
	return out, nil
}

// resume returns the boundary at which intact batches resume after damage. ok is false if there is none and the segment's end offset is
// unknown.
//
// A valid checksum does not prove that a batch belongs where it is: a record's value may hold one, and a misdirected write copies one
// from elsewhere. So a batch is accepted only if it is tied to a known boundary, in one of two ways. Either the length fields lead to it
// from the damage, over contiguous offsets, or contiguous offsets lead from it to a later boundary: see chainFrom. Batches that are
// intact but tied to nothing stay hidden in the range, until the repair of those before them provides the boundary.
func (c *verifier) resume(damage boundary) (at boundary, ok bool) {
	if at, ok := c.resumeByLengths(damage); ok {
		return at, true
	}
	endKnown := c.end != record.NoOffset
	first, err := c.headerAt(damage)
	mayBeTorn := !endKnown && err == nil && damage.pos+first.Size() > c.win.size
	index := c.index()
	from := damage
	if !endKnown {
		from.pos++ // nothing would contradict a wrong base offset in the last batch
	}
	for {
		candidate, found := c.search(from)
		if !found {
			return boundary{c.win.size, c.end}, endKnown
		}
		intactUntil, tied := c.chainFrom(candidate, index)
		if mayBeTorn { // then all that follows is its content, unless the checksum shows that only its length is wrong
			tied = c.checkCRC(&first, damage.pos, candidate.pos) == nil
		}
		if tied && candidate != damage {
			return candidate, true
		}
		from.pos = max(intactUntil, candidate.pos+1)
	}
}

// resumeByLengths steps over damaged batches whose lengths are still right.
func (c *verifier) resumeByLengths(at boundary) (boundary, bool) {
	for {
		next, ok := c.stepOver(at)
		if !ok {
			return at, false
		}
		at = next
		if _, err := c.batchAt(at); err == nil {
			return at, true
		}
	}
}

// stepOver returns the boundary after the damaged batch that follows a boundary. A header has the number of its offsets twice, as the last
// offset delta and as the record count. If the length leads to the base offset that either predicts, both that number and the length are
// right, whatever else in the header is damaged. Otherwise only a valid header counts, because the next one may be the damaged one.
func (c *verifier) stepOver(at boundary) (next boundary, ok bool) {
	if h, ok := c.uncheckedHeader(at.pos); ok && h.Size() >= record.HeaderSize {
		following, ok := c.uncheckedHeader(at.pos + h.Size())
		offsets := following.BaseOffset - at.offset
		predicted := offsets == int64(h.LastOffsetDelta)+1 || offsets == int64(h.Count)
		if ok && offsets > 0 && predicted {
			return boundary{at.pos + h.Size(), following.BaseOffset}, true
		}
	}
	h, err := c.headerAt(at)
	return boundaryAfter(&h, at.pos), err == nil
}

// uncheckedHeader returns the fields of the header at pos, valid or not. ok is false if it cannot be read.
func (c *verifier) uncheckedHeader(pos int64) (h record.Header, ok bool) {
	b, err := c.win.at(pos, record.HeaderSize)
	if err != nil {
		return h, false
	}
	h, _ = record.ParseHeader(b)
	return h, true
}

const (
	sectorSize    = 512
	magicPos      = 16  // in a batch
	maxBadSectors = 256 // after so many in a row a search takes larger steps, because each failed read can take seconds
)

// search returns the start of the next batch with a valid checksum, at or above the position and the offset of from.
func (c *verifier) search(from boundary) (at boundary, found bool) {
	badSectors := 0
	for pos := from.pos; pos+record.HeaderSize <= c.win.size; {
		magic := pos + magicPos
		rest := min(sectorSize-magic%sectorSize, c.win.size-magic)
		b, err := c.win.at(magic, int(rest))
		if err != nil {
			badSectors++
			pos += rest
			if badSectors > maxBadSectors {
				pos += chunkSize
			}
			continue
		}
		badSectors = 0
		skip := bytes.IndexByte(b, record.CurrentMagic)
		if skip < 0 {
			pos += rest
			continue
		}
		pos += int64(skip)
		h, err := c.header(pos)
		if err == nil && h.BaseOffset >= from.offset && c.checkCRC(&h, pos, pos+h.Size()) == nil {
			return boundary{pos, h.BaseOffset}, true
		}
		pos++
	}
	return boundary{}, false
}

// chainFrom follows contiguous batches. tied reports that they reach an index entry or the end of the segment, or are too many to be the
// content of another batch. intactUntil is the position of the first one that is not intact.
func (c *verifier) chainFrom(first boundary, index []indexEntry) (intactUntil int64, tied bool) {
	intactUntil = first.pos
	for at := first; ; {
		if at.pos == c.win.size {
			return intactUntil, c.atEnd(at)
		}
		h, err := c.headerAt(at)
		if err != nil {
			return intactUntil, false
		}
		i, indexed := slices.BinarySearchFunc(index, at.pos, func(e indexEntry, pos int64) int { return cmp.Compare(int64(e.pos), pos) })
		if indexed && c.base+int64(index[i].rel) == h.LastOffset() {
			return intactUntil, true
		}
		next := boundaryAfter(&h, at.pos)
		endsInTornWrite := next.pos > c.win.size
		if endsInTornWrite || intactUntil-first.pos > c.maxBatch {
			return intactUntil, c.end == record.NoOffset || !endsInTornWrite
		}
		if at.pos == intactUntil && c.checkCRC(&h, at.pos, next.pos) == nil {
			intactUntil = next.pos
		}
		at = next
	}
}
