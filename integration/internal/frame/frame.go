// Package frame reads the frames of the Kafka protocol: a big-endian size, then that many bytes.
package frame

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// SizeBytes is the length of the size at the start of a frame.
const SizeBytes = 4

// Read returns the next frame, including its size, which must not exceed limit. It allocates only for bytes that have arrived.
//
// With an error it returns the bytes that it has read. The error is io.EOF only if r ends between two frames.
func Read(r io.Reader, limit uint32) ([]byte, error) { return ReadInto(nil, r, limit) }

// ReadInto is like Read, but overwrites buf instead of allocating, as far as its capacity allows.
func ReadInto(buf []byte, r io.Reader, limit uint32) ([]byte, error) {
	frame := bytes.NewBuffer(buf[:0])
	_, err := io.CopyN(frame, r, SizeBytes)
	if err == nil {
		size := binary.BigEndian.Uint32(frame.Bytes())
		if size > limit {
			return frame.Bytes(), fmt.Errorf("a frame of %d bytes exceeds the limit of %d", size, limit)
		}
		_, err = io.CopyN(frame, r, int64(size))
	}
	if errors.Is(err, io.EOF) && frame.Len() > 0 {
		err = io.ErrUnexpectedEOF
	}
	return frame.Bytes(), err
}
