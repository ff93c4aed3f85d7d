// Package ondisk finds the batches in a replica's segment files and damages them, as a failing disk does. The node may be running.
package ondisk

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"cordwood/logstore/record"
)

// VerifiedAfter is the age from which a node must verify a batch before it serves it: the 5 s of docs/guarantees.md, and a margin.
const VerifiedAfter = 6 * time.Second

// ErrMoved means that a batch is no longer where it was found, because its segment was deleted, compacted or truncated.
var ErrMoved = errors.New("the batch has moved")

// Batch is a batch and its place.
type Batch struct {
	record.Header
	File string
	Pos  int64
}

// EndPos returns the position after the batch.
func (b Batch) EndPos() int64 { return b.Pos + b.Size() }

// Dir returns the directory of a replica.
func Dir(dataDir, topic string, partition int32) string {
	return filepath.Join(dataDir, fmt.Sprintf("%s-%d", topic, partition))
}

// Batches returns the batches of all segments in a replica's directory, as SegmentBatches does.
func Batches(dir string) (batches []Batch, err error) {
	files, err := filepath.Glob(filepath.Join(dir, "*.log"))
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		more, err := SegmentBatches(file)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		batches = append(batches, more...)
	}
	return batches, nil
}

// SegmentBatches returns the batches of a segment, up to the first that is damaged or incomplete.
func SegmentBatches(file string) (batches []Batch, err error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	scan := record.Scan(f, 0, info.Size())
	for scan.Next() {
		batches = append(batches, Batch{Header: scan.Header, File: file, Pos: scan.Pos})
	}
	var unreadable *fs.PathError
	if errors.As(scan.Err(), &unreadable) {
		return nil, unreadable
	}
	return batches, nil
}

// FlipValueBit flips a bit in the last byte but one. If the last record is uncompressed and has no headers, that is in its value.
func (b Batch) FlipValueBit() error {
	return Edit([]Batch{b}, b.EndPos()-2, b.EndPos()-1, func(bytes []byte) { bytes[0] ^= 1 })
}

// Edit changes the bytes [from, end) of a segment in place. They must lie within the given batches. If one of those has moved, it changes
// nothing and returns ErrMoved.
func Edit(batches []Batch, from, end int64, change func([]byte)) error {
	return withSegment(batches, func(f *os.File) error {
		bytes, err := read(f, from, end)
		if err != nil {
			return err
		}
		change(bytes)
		_, err = f.WriteAt(bytes, from)
		return err
	})
}

// Read returns the bytes that Edit would change.
func Read(batches []Batch, from, end int64) (bytes []byte, err error) {
	err = withSegment(batches, func(f *os.File) error {
		bytes, err = read(f, from, end)
		return err
	})
	return bytes, err
}

// withSegment checks the headers through the descriptor that use gets, because a running node may replace the file at any time.
func withSegment(batches []Batch, use func(*os.File) error) (err error) {
	f, err := os.OpenFile(batches[0].File, os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return ErrMoved
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	for _, b := range batches {
		head, err := read(f, b.Pos, b.Pos+record.HeaderSize)
		if err != nil {
			return err
		}
		header, err := record.ParseHeader(head)
		if err != nil || header != b.Header {
			return ErrMoved
		}
	}
	return use(f)
}

func read(f *os.File, from, end int64) ([]byte, error) {
	bytes := make([]byte, end-from)
	_, err := f.ReadAt(bytes, from)
	if errors.Is(err, io.EOF) {
		return nil, ErrMoved
	}
	return bytes, err
}
