package faultcmd

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/integration/torture"
)

// emptyPlace is a cluster without nodes.
type emptyPlace struct {
	torture.Place
	closeErr error
}

func (emptyPlace) Start(context.Context) error { return nil }
func (p emptyPlace) Close() error              { return p.closeErr }

func TestTortureKeepsLogsOfFailedRuns(t *testing.T) {
	for name, tc := range map[string]struct {
		started, failed, kept bool
		closeErr              error
	}{
		"passed":          {started: true},
		"failed":          {started: true, failed: true, kept: true},
		"shutdown failed": {started: true, closeErr: errors.New("node 1 hangs"), kept: true},
		"never started":   {failed: true},
	} {
		t.Run(name, func(t *testing.T) {
			dir, remove, err := makeDemoDir(t.TempDir(), false)
			require.NoError(t, err)
			c := &tortureCluster{Place: emptyPlace{closeErr: tc.closeErr}, dir: dir, remove: remove}
			if tc.started {
				require.NoError(t, c.Start(t.Context()))
			}
			var stderr bytes.Buffer
			require.ErrorIs(t, c.close(tc.failed, &stderr), tc.closeErr)
			_, err = os.Stat(dir)
			require.Equal(t, tc.kept, err == nil)
			require.Equal(t, tc.kept, strings.Contains(stderr.String(), dir))
			require.NoFileExists(t, filepath.Join(dir, DemoOwner), "the next run would remove the directory")
		})
	}
}
