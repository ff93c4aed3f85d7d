package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/cmd/cordwood/internal/store"
	"cordwood/logstore/record"
)

const objectMagic = "cordwood"

// footer follows an object's batches. It identifies an object whose manifest is lost.
func (o objectRef) footer() []byte {
	b := fmt.Appendf(nil, `{"format":%d,"topic":%q,"topicId":"%s","partition":%d,"from":%d,"end":%d}`,
		format, o.topic.Name, o.topic.ID, o.partition, o.From, o.End)
	sum := crc32.Checksum(b, record.Castagnoli)
	b = binary.BigEndian.AppendUint32(b, uint32(len(b)))
	return append(binary.BigEndian.AppendUint32(b, sum), objectMagic...)
}

// seal returns an object's batches followed by its footer, and records its size and checksum.
func (o objectRef) seal(batches [][]byte) [][]byte {
	parts, sum := append(batches, o.footer()), sha256.New()
	o.Size = 0
	for _, part := range parts {
		_, _ = sum.Write(part) // a hash never fails
		o.Size += int64(len(part))
	}
	o.SHA256 = hex.EncodeToString(sum.Sum(nil))
	return parts
}

func checksum(data []byte) string { return fmt.Sprintf("%x", sha256.Sum256(data)) }

func (o objectRef) damaged(format string, args ...any) error {
	return fmt.Errorf("%w: object %s (%s/%d, offsets %d to %d) %s", ErrDamaged, o.Key, o.topic.Name, o.partition, o.From, o.End-1,
		fmt.Sprintf(format, args...))
}

// read returns the content of an object. The error is ErrDamaged unless the store has failed.
func (o objectRef) read(ctx context.Context, s store.Store) (logcopy.Chunk, error) {
	data, err := s.Get(ctx, o.Key, o.Size)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return logcopy.Chunk{}, o.damaged("is missing")
	case errors.Is(err, store.ErrTooLarge):
		return logcopy.Chunk{}, o.damaged("has more than %d bytes", o.Size)
	case err != nil:
		return logcopy.Chunk{}, err
	}
	return o.decode(data)
}

func (o objectRef) decode(data []byte) (logcopy.Chunk, error) {
	batches, hasFooter := bytes.CutSuffix(data, o.footer())
	chunk := logcopy.Chunk{From: o.From, End: o.End, Batches: batches}
	switch {
	case int64(len(data)) != o.Size:
		return chunk, o.damaged("has %d of %d bytes", len(data), o.Size)
	case checksum(data) != o.SHA256:
		return chunk, o.damaged("does not match its checksum")
	case !hasFooter:
		return chunk, o.damaged("has the footer of another object")
	}
	size, end := 0, o.From
	for h, batch := range chunk.All() {
		if h.BaseOffset < end && size > 0 || h.EndOffset() <= end || h.EndOffset() > o.End {
			return chunk, o.damaged("has a misplaced batch at offset %d", h.BaseOffset)
		}
		size, end = size+len(batch), h.EndOffset()
	}
	if size != len(batches) {
		return chunk, o.damaged("has a malformed batch at byte %d", size)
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

// check returns ErrDamaged if an object of the topics is missing or has the wrong size.
func (v inventory) check(topics []topic) error {
	for o := range objects(topics) {
		if size, ok := v[o.Key]; !ok {
			return o.damaged("is missing")
		} else if size != o.Size {
			return o.damaged("has %d of %d bytes", size, o.Size)
		}
	}
	return nil
}
