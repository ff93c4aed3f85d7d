package vfs

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// The names are those of the block layer's statuses and of the file systems' errors.
func TestBadSectorsHaveTheirOwnErrorsOnlyWithoutThePageCache(t *testing.T) {
	for name, unreadable := range map[string]bool{
		"": true, "EIO": true, "ENODATA": true, "EILSEQ": true, "EREMOTEIO": true, "EBADMSG": true, "EUCLEAN": true,
		"ETIMEDOUT": false, "ETIME": false, "ENOLINK": false, "EBADE": false, "ENODEV": false, "ENOMEM": false, "ESTALE": false,
	} {
		fsys := NewFault(NewMem(nil), FaultOptions{})
		cached := make1(t, fsys, "/a.log", strings.Repeat("x", 2*sector))
		require.NoError(t, MarkBadSectors(cached, sector, sector+1))
		require.NoError(t, fsys.SetRules(Rule{BadSectors: true, Error: name}))
		uncached, err := OpenUncached(fsys, "/a.log")
		require.NoError(t, err)
		b := make([]byte, sector)
		_, err = uncached.ReadAt(b, 0)
		require.NoError(t, err)
		_, err = cached.ReadAt(b, sector)
		require.ErrorIs(t, err, syscall.EIO)
		_, err = uncached.ReadAt(b, sector)
		want := ruleErrors[name]
		if name == "" {
			want = syscall.ENODATA
		}
		require.ErrorIs(t, err, want)
		require.Equal(t, unreadable, IsUnreadable(err), name)
	}
}

func TestUsageCountsFragments(t *testing.T) {
	for name, c := range map[string]struct {
		st          unix.Statfs_t
		free, total int64
		err         error
	}{
		"ext4":             {unix.Statfs_t{Bsize: 4096, Frsize: 4096, Bavail: 10, Blocks: 20}, 10 << 12, 20 << 12, nil},
		"Docker Desktop":   {unix.Statfs_t{Bsize: 1 << 20, Frsize: 4096, Bavail: 43 << 18, Blocks: 460 << 18}, 43 << 30, 460 << 30, nil},
		"no fragment size": {unix.Statfs_t{Bsize: 512, Bavail: 2, Blocks: 4}, 1024, 2048, nil},
		"elastic":          {unix.Statfs_t{Frsize: 1 << 20, Bavail: 1 << 43, Blocks: math.MaxUint64}, maxUsageBytes, maxUsageBytes, nil},
		"no size":          {unix.Statfs_t{Bsize: 512, Frsize: 512}, 0, 0, errors.ErrUnsupported},
	} {
		free, total, err := usageOf(&c.st)
		require.Equal(t, []any{c.free, c.total, c.err}, []any{free, total, err}, name)
	}
}

func TestMountIDNeedsNoSysDevBlock(t *testing.T) {
	dir := t.TempDir()
	want, err := LookupMountID(dir)
	if err != nil {
		t.Skip("the temporary directory has no mount id:", err)
	}
	sysfs := t.TempDir()
	_, err = lookupMountID(sysfs, dir)
	require.Error(t, err)
	require.NotErrorIs(t, err, errors.ErrUnsupported, "a node warns of a missing sysfs")

	for _, name := range []string{"class", "fs"} {
		require.NoError(t, os.Symlink(filepath.Join("/sys", name), filepath.Join(sysfs, name)))
	}
	got, err := lookupMountID(sysfs, filepath.Join(dir, "not", "yet"))
	require.NoError(t, err)
	require.Equal(t, want, got)
}
