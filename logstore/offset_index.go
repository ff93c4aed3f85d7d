package logstore

import (
	"encoding/binary"
	"io"
	"sort"
)

// The offset index of a segment (`.index`): 8 bytes per entry, big-endian, strictly increasing. An entry says where the batch that
// ends with an offset starts. Files of a segment that was never closed may have a tail of zeros (Kafka maps them at full size);
// position 0 never occurs in an entry, because an entry is made only after other bytes.
const (
	indexEntrySize = 8
	indexBytesMax  = 10 << 20 // as Kafka's segment.index.bytes
	indexEntryMax  = indexBytesMax / indexEntrySize
)

// indexEntry is one entry: the last offset of a batch, relative to the segment's base, and the byte it starts at.
type indexEntry struct {
	rel uint32
	pos uint32
}

// decodeIndex reads the entries of an index file up to its tail of zeros. ok is false if they do not increase strictly or the file
// has a fraction of an entry; entries then holds what came before.
func decodeIndex(b []byte) (entries []indexEntry, ok bool) {
	for len(b) >= indexEntrySize {
		e := decodeIndexEntry(b)
		if e == (indexEntry{}) {
			return entries, true
		}
		if n := len(entries); e.pos == 0 || n > 0 && (e.rel <= entries[n-1].rel || e.pos <= entries[n-1].pos) {
			return entries, false
		}
		entries = append(entries, e)
		b = b[indexEntrySize:]
	}
	return entries, len(b) == 0
}

// encodeIndex returns entries as the file holds them.
func encodeIndex(entries []indexEntry) []byte {
	b := make([]byte, 0, len(entries)*indexEntrySize)
	for _, e := range entries {
		b = binary.BigEndian.AppendUint32(b, e.rel)
		b = binary.BigEndian.AppendUint32(b, e.pos)
	}
	return b
}

// searchIndex returns the last entry that is not above the target; ok is false if there is none.
func searchIndex[E any](entries []E, above func(E) bool) (e E, ok bool) {
	i := sort.Search(len(entries), func(i int) bool { return above(entries[i]) })
	if i == 0 {
		return e, false
	}
	return entries[i-1], true
}

// searchIndexFile is searchIndex for a file of size bytes.
func searchIndexFile(r io.ReaderAt, size int64, above func(indexEntry) bool) (e indexEntry, ok bool, err error) {
	return searchEntries(r, size, indexEntrySize, decodeIndexEntry, above)
}

// searchEntries is a binary search that reads single entries. A tail of zeros counts as above everything.
func searchEntries[E any](r io.ReaderAt, size, entrySize int64, decode func([]byte) E, above func(E) bool) (e E, ok bool, err error) {
	buf := getBuf(int(entrySize))
	defer putBuf(buf)
	b := (*buf)[:entrySize]
	for low, high := int64(0), size/entrySize; low < high; {
		middle := (low + high) / 2
		if err := readFull(r, b, middle*entrySize); err != nil {
			return e, ok, err
		}
		if isZero(b) || above(decode(b)) {
			high = middle
			continue
		}
		e, ok = decode(b), true
		low = middle + 1
	}
	return e, ok, nil
}

func decodeIndexEntry(b []byte) indexEntry {
	return indexEntry{rel: binary.BigEndian.Uint32(b), pos: binary.BigEndian.Uint32(b[4:])}
}

func readIndexEntry(r io.ReaderAt, i int, buf []byte) (indexEntry, error) {
	if err := readFull(r, buf[:indexEntrySize], int64(i)*indexEntrySize); err != nil {
		return indexEntry{}, err
	}
	return decodeIndexEntry(buf), nil
}
