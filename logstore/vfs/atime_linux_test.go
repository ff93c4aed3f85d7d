package vfs

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestReadOfWritableFileKeepsAccessTime(t *testing.T) {
	name := filepath.Join(t.TempDir(), "segment")
	f, err := OS{}.Create(name)
	require.NoError(t, err)
	defer func() { require.NoError(t, f.Close()) }()
	accessed := time.Unix(1_700_000_000, 0)
	require.NoError(t, os.Chtimes(name, accessed, time.Time{}))
	_, err = f.WriteAt([]byte("batch"), 0)
	require.NoError(t, err)
	_, err = f.ReadAt(make([]byte, 5), 0)
	require.NoError(t, err)
	var st unix.Stat_t
	require.NoError(t, unix.Stat(name, &st))
	require.Equal(t, accessed.UnixNano(), st.Atim.Nano())
}
