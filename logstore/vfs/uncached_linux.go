package vfs

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	directAlign = 4096    // O_DIRECT needs offset, length and address to be multiples of the device's block size, which divides this
	directChunk = 1 << 20 // bytes of one read from the device
)

// directBuffers holds buffers of directChunk bytes at aligned addresses.
var directBuffers = sync.Pool{New: func() any {
	b := make([]byte, directChunk+directAlign)
	skip := -uintptr(unsafe.Pointer(&b[0])) % directAlign //nolint:gosec // only the address is used
	return (*[directChunk]byte)(b[skip:])
}}

// directFile is a file opened with O_DIRECT. It hides syscall.Conn, because sendfile cannot use it.
type directFile struct {
	File
	raw syscall.RawConn
}

// openUncached implements uncachedFS. File systems without direct I/O return EINVAL, some from open and some from the first read.
func (o OS) openUncached(name string) (File, error) {
	f, err := os.OpenFile(name, os.O_RDONLY|unix.O_DIRECT, 0)
	if errors.Is(err, unix.EINVAL) {
		return o.Open(name)
	}
	if err != nil {
		return nil, err
	}
	raw, err := f.SyscallConn()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	direct := directFile{File: osFile{f}, raw: raw}
	if _, err := direct.ReadAt(make([]byte, 1), 0); !errors.Is(err, unix.EINVAL) {
		return direct, nil // the caller meets any other error when it reads that block
	}
	if err := f.Close(); err != nil {
		return nil, err
	}
	return o.Open(name)
}

// ReadAt reads the aligned blocks that cover b.
func (f directFile) ReadAt(b []byte, off int64) (int, error) {
	if off < 0 {
		return 0, &fs.PathError{Op: "read", Path: f.Name(), Err: fs.ErrInvalid}
	}
	buf := directBuffers.Get().(*[directChunk]byte) //nolint:errcheck // the pool holds nothing else
	defer directBuffers.Put(buf)
	done := 0
	for done < len(b) {
		pos := off + int64(done)
		skip := int(pos % directAlign)
		blocks := (skip + len(b) - done + directAlign - 1) / directAlign
		n, err := f.pread(buf[:min(blocks*directAlign, directChunk)], pos-int64(skip))
		if err != nil {
			return done, &fs.PathError{Op: "read", Path: f.Name(), Err: err}
		}
		if n <= skip {
			return done, io.EOF
		}
		done += copy(b[done:], buf[skip:n])
	}
	return done, nil
}

// pread makes one read. os.File.ReadAt would continue a short one at an unaligned offset.
func (f directFile) pread(b []byte, off int64) (n int, err error) {
	closed := f.raw.Control(func(fd uintptr) {
		for {
			n, err = unix.Pread(int(fd), b, off)
			if !errors.Is(err, unix.EINTR) {
				return
			}
		}
	})
	if closed != nil {
		return 0, fs.ErrClosed
	}
	return n, err
}
