package servercmd

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNodeTakesTheAccountOfItsDataDirectory(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root to give directories away")
	}
	for _, c := range []struct {
		owner, want account
		mode        os.FileMode
	}{
		{owner: account{1001, 0}, mode: 0o700, want: account{1001, 0}},
		{owner: account{1234, 99}, mode: 0o777, want: account{1234, 99}},
		{owner: account{0, 0}, mode: 0o755, want: account{0, 0}},
		{owner: account{0, 0}, mode: 0o777, want: imageAccount},
	} {
		mount := t.TempDir()
		require.NoError(t, os.Chown(mount, c.owner.uid, c.owner.gid))
		require.NoError(t, os.Chmod(mount, c.mode))
		for _, dir := range []string{mount, filepath.Join(mount, "not", "created")} {
			got, err := accountFor(dir)
			require.NoError(t, err)
			require.Equal(t, c.want, got, dir)
		}
	}
}
