package vfs

import (
	"os"
	"path/filepath"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// cachedPages counts the pages of a file that are in the page cache.
func cachedPages(t *testing.T, f *os.File, size int) (cached int) {
	mapped, err := unix.Mmap(int(f.Fd()), 0, size, unix.PROT_READ, unix.MAP_SHARED)
	require.NoError(t, err)
	pages := make([]byte, size/os.Getpagesize())
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&mapped[0])), uintptr(size), uintptr(unsafe.Pointer(&pages[0])))
	require.Zero(t, errno)
	require.NoError(t, unix.Munmap(mapped))
	for _, p := range pages {
		cached += int(p & 1)
	}
	return cached
}

func TestUncachedReadsLeaveThePageCacheEmpty(t *testing.T) {
	const size = 1 << 20
	name := filepath.Join(t.TempDir(), "segment")
	require.NoError(t, WriteFile(OS{}, name, make([]byte, size)))
	plain, err := os.Open(name)
	require.NoError(t, err)
	defer func() { require.NoError(t, plain.Close()) }()
	require.NoError(t, unix.Fadvise(int(plain.Fd()), 0, 0, unix.FADV_DONTNEED))
	if cachedPages(t, plain, size) > 0 {
		t.Skip("the file system of the temporary directory keeps its files in memory")
	}
	f, err := OpenUncached(NewFault(OS{}, FaultOptions{}), name)
	require.NoError(t, err)
	_, err = f.ReadAt(make([]byte, size-2), 1)
	require.NoError(t, err)
	require.NoError(t, f.Close())
	require.Zero(t, cachedPages(t, plain, size))
	_, err = plain.ReadAt(make([]byte, size), 0)
	require.NoError(t, err)
	require.Positive(t, cachedPages(t, plain, size), "an ordinary read fills it")
}
