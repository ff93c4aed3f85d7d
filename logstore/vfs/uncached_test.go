package vfs

import (
	"io"
	"io/fs"
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestUncachedReadsAnyRange(t *testing.T) {
	data := make([]byte, 2<<20+4097)
	_, err := rand.NewChaCha8([32]byte{}).Read(data)
	require.NoError(t, err)
	size := len(data)
	onEach(t, func(t *testing.T, fsys FS, dir string) {
		_, err := OpenUncached(fsys, dir+"/f")
		require.ErrorIs(t, err, fs.ErrNotExist)
		require.NoError(t, make1(t, fsys, dir+"/f", string(data)).Close()) // not synced
		f, err := OpenUncached(fsys, dir+"/f")
		require.NoError(t, err)
		for _, off := range []int{0, 1, 4095, 4096, 1<<20 - 1, size - 2, size - 1, size, size + 1, size + 8192} {
			for _, length := range []int{1, 61, 4096, 4097, 1 << 20, size} {
				want := data[min(off, size):min(off+length, size)]
				b := make([]byte, length)
				n, err := f.ReadAt(b, int64(off))
				require.Equal(t, want, b[:n], "%d bytes at %d", length, off)
				if n < length {
					require.ErrorIs(t, err, io.EOF)
				} else {
					require.NoError(t, err)
				}
			}
		}
		require.NoError(t, f.Close())
		_, err = f.ReadAt(make([]byte, 1), 0)
		require.ErrorIs(t, err, fs.ErrClosed)
	})
}

func TestUncachedReadsFollowRules(t *testing.T) {
	onEach(t, func(t *testing.T, inner FS, dir string) {
		fsys := NewFault(inner, FaultOptions{})
		require.NoError(t, WriteFile(fsys, dir+"/f", []byte("x")))
		require.NoError(t, fsys.SetRules(Rule{Op: OpOpen, Times: 1, Error: "EMFILE"}, Rule{Op: OpRead, Error: "EIO"}))
		_, err := OpenUncached(fsys, dir+"/f")
		require.ErrorIs(t, err, syscall.EMFILE)
		f, err := OpenUncached(fsys, dir+"/f")
		require.NoError(t, err)
		_, err = f.ReadAt(make([]byte, 1), 0)
		require.ErrorIs(t, err, syscall.EIO)
		require.NoError(t, f.Close())
	})
}
