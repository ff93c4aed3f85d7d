package vfs

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBadSectorsFailReadsUntilOverwritten(t *testing.T) {
	data := strings.Repeat("x", 4*sector+100)
	onEach(t, func(t *testing.T, inner FS, dir string) {
		fsys := NewFault(inner, FaultOptions{})
		require.NoError(t, fsys.SetRules(Rule{BadSectors: true, Path: "*.log"}))
		f := make1(t, fsys, dir+"/a.log", data)
		require.NoError(t, MarkBadSectors(f, sector+1, 2*sector+1))
		require.NoError(t, MarkBadSectors(f, 4*sector, 9*sector))
		require.Error(t, MarkBadSectors(f, int64(len(data)), 9*sector))
		read := func(off int64, length, wantN int, want error) {
			t.Helper()
			n, err := f.ReadAt(make([]byte, length), off)
			require.ErrorIs(t, err, want)
			require.Equal(t, wantN, n)
		}
		read(0, sector, sector, nil)
		read(10, sector, sector-10, syscall.EIO)
		read(3*sector-1, 1, 0, syscall.EIO)
		read(3*sector, sector, sector, nil)
		read(4*sector+99, 1, 0, syscall.EIO)

		_, err := f.WriteAt([]byte(data[:sector]), sector)
		require.NoError(t, err)
		read(0, len(data), 2*sector, syscall.EIO)
		require.NoError(t, f.Close())

		require.NoError(t, fsys.Rename(dir+"/a.log", dir+"/b.log"))
		f, err = OpenUncached(fsys, dir+"/b.log")
		require.NoError(t, err)
		read(0, len(data), 2*sector, syscall.ENODATA)
		require.NoError(t, f.Close())
		require.NoError(t, WriteFile(fsys, dir+"/b.log", []byte(data)))
		require.Equal(t, data, content(t, fsys, dir+"/b.log"))
	})
}

func TestBadSectorsTurnSendfileOff(t *testing.T) {
	fsys := NewFault(OS{}, FaultOptions{})
	f := make1(t, fsys, t.TempDir()+"/a.log", "x")
	for path, want := range map[string]error{"a.log": errors.ErrUnsupported, "b.log": nil} {
		require.NoError(t, fsys.SetRules(Rule{BadSectors: true, Path: path}))
		_, err := f.(syscall.Conn).SyscallConn()
		require.ErrorIs(t, err, want)
	}
	require.NoError(t, f.Close())
	require.Error(t, fsys.SetRules(Rule{BadSectors: true, Times: 1}))
}
