package logstore

import (
	"encoding/binary"
	"io"
)

// The time index of a segment (`.timeindex`): 12 bytes per entry, big-endian: a timestamp that no earlier batch of the segment
// exceeds and the last offset of the first batch that has it. Both increase strictly. A tail of zeros may follow.
const (
	timeEntrySize = 12
	timeEntryMax  = indexBytesMax/timeEntrySize - 1 // one slot stays for the last entry, made when the segment is sealed
)

// timeEntry is one entry; rel is relative to the segment's base offset.
type timeEntry struct {
	ts  int64 // milliseconds
	rel uint32
}

// decodeTimeIndex reads the entries up to the tail of zeros. ok is false if they do not increase or the file has a fraction of an
// entry.
func decodeTimeIndex(b []byte) (entries []timeEntry, ok bool) {
	for len(b) >= timeEntrySize {
		e := decodeTimeEntry(b)
		if e == (timeEntry{}) && len(entries) > 0 || isZero(b) {
			return entries, true
		}
		if n := len(entries); n > 0 && (e.ts <= entries[n-1].ts || e.rel <= entries[n-1].rel) {
			return entries, false
		}
		entries = append(entries, e)
		b = b[timeEntrySize:]
	}
	return entries, len(b) == 0
}

func encodeTimeIndex(entries []timeEntry) []byte {
	b := make([]byte, 0, len(entries)*timeEntrySize)
	for _, e := range entries {
		b = binary.BigEndian.AppendUint64(b, uint64(e.ts))
		b = binary.BigEndian.AppendUint32(b, e.rel)
	}
	return b
}

func decodeTimeEntry(b []byte) timeEntry {
	return timeEntry{ts: int64(binary.BigEndian.Uint64(b)), rel: binary.BigEndian.Uint32(b[8:])}
}

// searchTimeFile is searchIndex for a time index of size bytes.
func searchTimeFile(r io.ReaderAt, size int64, above func(timeEntry) bool) (e timeEntry, ok bool, err error) {
	return searchEntries(r, size, timeEntrySize, decodeTimeEntry, above)
}

func isZero(b []byte) bool {
	for _, c := range b {
		if c != 0 {
			return false
		}
	}
	return true
}
