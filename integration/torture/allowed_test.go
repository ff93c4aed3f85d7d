//go:build integration && linux

package torture

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/integration/internal/e2e"
	"cordwood/integration/torture/history"
)

// lostOnly returns the number of lost writes in a report, and how many of them are allowed.
func lostOnly(r history.Report) (count, allowed int) {
	for _, a := range r.Anomalies {
		if a.Kind == history.LostWrite {
			count, allowed = count+a.Count, allowed+a.Allowed
		}
	}
	return count, allowed
}

// The test isolates one node after another until a record of acks=1 is lost. The exit code must be 0, since acks=1 allows that. The
// same history must end with 20 if its header claims acks=all.
//
// The fault must be isolate. An isolated leader acknowledges records that no follower can fetch, and the other two nodes elect a
// successor without those records. A kill loses a record only in the moment before the next fetch. The fault primaries separates all
// three nodes, so that no successor is elected.
func TestAcksOneMayLoseWhatAcksAllMayNot(t *testing.T) {
	e2e.OptIn(t, "torture-allowed")
	dir := t.TempDir()
	saved := filepath.Join(dir, "history")
	const tries = 4
	for try := range tries {
		out, code := torture(t, "--duration", "40s", "--period", "4s", "--faults", "isolate", "--history", saved)
		require.Zero(t, code, out)
		f, err := os.Open(saved)
		require.NoError(t, err)
		h, err := history.Read(f)
		require.NoError(t, errors.Join(err, f.Close()))
		count, allowed := lostOnly(history.Check(h))
		require.Equal(t, count, allowed)
		if count == 0 {
			t.Logf("run %d lost nothing:\n%s", try+1, out)
			continue
		}
		t.Logf("run %d: %d lost, all allowed", try+1, count)
		for i := range h.Header.Topics {
			h.Header.Topics[i].Acks = "all"
		}
		var b bytes.Buffer
		require.NoError(t, history.Write(&b, h))
		require.NoError(t, os.WriteFile(saved, b.Bytes(), 0o644))
		out, code = torture(t, "check", saved)
		require.Equal(t, history.ExitLost, code, out)
		require.Contains(t, out, "lost-write")
		return
	}
	t.Fatalf("no record of acks=1 was lost in %d runs, so the test proves nothing", tries)
}

// torture runs the binary and returns its output and exit code.
func torture(t *testing.T, args ...string) (string, int) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), e2e.Binary(t), append([]string{"torture"}, args...)...)
	out, err := cmd.CombinedOutput()
	require.NotNil(t, cmd.ProcessState, "%v", err)
	return string(out), cmd.ProcessState.ExitCode()
}
