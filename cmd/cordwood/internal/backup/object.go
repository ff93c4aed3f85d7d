package backup

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"

	"github.com/minio/crc64nvme"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/logstore/record"
	"cordwood/logstore/store"
)

const footerMagic = "cordwood"

// footer follows size bytes of batches. If the manifests are lost, the footers identify an object's ranges, from the last to the first.
func (r rangeRef) footer(size int) []byte {
	b := fmt.Appendf(nil, `{"format":%d,"topic":%q,"topicId":"%s","partition":%d,"from":%d,"end":%d}`,
		format, r.topic.Name, r.topic.ID, r.partition, r.From, r.End)
	b = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(b, uint32(len(b))), uint32(size))
	return append(binary.BigEndian.AppendUint32(b, crc32.Checksum(b, record.Castagnoli)), footerMagic...)
}

// seal returns a range's batches followed by its footer, and records its size and checksum.
func (r rangeRef) seal(batches [][]byte) [][]byte {
	size := 0
	for _, b := range batches {
		size += len(b)
	}
	footer := r.footer(size)
	parts := append(batches, footer)
	r.Size, r.CRC = int64(size+len(footer)), checksum(parts...)
	return parts
}

// checksum returns the CRC-64/NVME of the concatenation of parts. Unlike the CRCs of batches, it covers their offsets. SHA-256 would cost
// about as much as the rest of a backup, and prove no more while manifests are unsigned.
func checksum(parts ...[]byte) string {
	var sum uint64
	for _, part := range parts {
		sum = crc64nvme.Update(sum, part)
	}
	return fmt.Sprintf("%016x", sum)
}

func (r rangeRef) damaged(format string, args ...any) error {
	return fmt.Errorf("%w: object %s (%s/%d, offsets %d to %d) %s", ErrDamaged, r.Key, r.topic.Name, r.partition, r.From, r.End-1,
		fmt.Sprintf(format, args...))
}

// read returns the content of a range. The error is ErrDamaged unless the store has failed.
func (r rangeRef) read(ctx context.Context, s store.Store) (logcopy.Chunk, error) {
	data, err := s.GetRange(ctx, r.Key, r.Position, r.Size)
	if errors.Is(err, fs.ErrNotExist) {
		err = r.damaged("is missing")
	}
	if err != nil {
		return logcopy.Chunk{}, err
	}
	return r.decode(data)
}

func (r rangeRef) decode(data []byte) (logcopy.Chunk, error) {
	batches, hasFooter := bytes.CutSuffix(data, r.footer(len(data)-len(r.footer(0))))
	chunk := logcopy.Chunk{From: r.From, End: r.End, Batches: batches}
	switch {
	case int64(len(data)) != r.Size:
		return chunk, r.damaged("is truncated")
	case checksum(data) != r.CRC:
		return chunk, r.damaged("does not match its checksum")
	case !hasFooter:
		return chunk, r.damaged("has the footer of another range")
	}
	size, end := 0, r.From
	for h, batch := range chunk.All() {
		if h.BaseOffset < end && size > 0 || h.EndOffset() <= end || h.EndOffset() > r.End {
			return chunk, r.damaged("has a misplaced batch at offset %d", h.BaseOffset)
		}
		size, end = size+len(batch), h.EndOffset()
	}
	if size != len(batches) {
		return chunk, r.damaged("has a malformed batch at byte %d", size)
	}
	return chunk, nil
}

// inventory holds the sizes of the objects in a backup directory, by key.
type inventory map[string]int64

func takeInventory(ctx context.Context, s store.Store, dir string) (inventory, error) {
	entries, err := s.List(ctx, dir)
	sizes := make(inventory, len(entries))
	for _, e := range entries {
		sizes[e.Key] = e.Size
	}
	return sizes, err
}

// check returns ErrDamaged if an object of m's topics is missing or has the wrong size.
func (v inventory) check(m *manifest) error {
	for r := range ranges(m.Topics) {
		if size, ok := v[r.Key]; !ok {
			return r.damaged("is missing")
		} else if want := m.Objects[r.Key].Size; size != want {
			return r.damaged("has %d of %d bytes", size, want)
		}
	}
	return nil
}
