//go:build integration && linux

package torture

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/integration/internal/e2e"
	"cordwood/integration/torture/history"
)

// recordRun runs torture, which must pass, and returns its history.
func recordRun(t *testing.T, args ...string) *history.History {
	t.Helper()
	saved := filepath.Join(t.TempDir(), "history")
	out, code := torture(t, append(args, "-q", "--history", saved)...)
	t.Log(out)
	require.Zero(t, code)
	f, err := os.Open(saved)
	require.NoError(t, err)
	h, err := history.Read(f)
	require.NoError(t, errors.Join(err, f.Close()))
	return h
}

// A default run must roll, expire and compact segments, and a run of the duration that it advises must have time for every fault.
func TestDefaultRunSaysWhatItTested(t *testing.T) {
	e2e.OptIn(t, "torture-coverage")
	seed := fmt.Sprint(e2e.Seed(t))
	h := recordRun(t, "--seed", seed)
	s := segmentsOf(h)
	require.Equal(t, []string{"yes", "yes", "yes"}, []string{s.Rolled.Happened, s.Expired.Happened, s.Compacted.Happened})
	requireExpiryHidesNoLoss(t, h)

	require.Positive(t, h.Coverage.CoveringSeconds)
	long := recordRun(t, "--seed", seed, "--duration", fmt.Sprintf("%ds", h.Coverage.CoveringSeconds)).Coverage
	for _, f := range long.NotRun {
		require.Contains(t, f.Reason, "impossible here", f.Name)
	}
}

// requireExpiryHidesNoLoss removes a record that has expired on every replica from all polls. The checker must report it as lost.
func requireExpiryHidesNoLoss(t *testing.T, h *history.History) {
	t.Helper()
	expired := func(s *history.Sent) bool {
		return !slices.ContainsFunc(h.Copies, func(c history.Copy) bool { return c.Key == s.Key && c.Start <= s.Offset })
	}
	i := slices.IndexFunc(h.Ops, func(op history.Op) bool {
		return op.F == history.Send && op.Type == history.OK && expired(op.Mops[0].Send)
	})
	require.GreaterOrEqual(t, i, 0, "an acknowledged record has expired")
	lost := *h.Ops[i].Mops[0].Send
	for _, op := range h.Ops {
		for m := range op.Mops {
			op.Mops[m].Poll = slices.DeleteFunc(op.Mops[m].Poll, func(s history.Seen) bool { return s == history.Seen(lost) })
		}
	}
	r := Judge(h)
	require.Equal(t, history.ExitLost, r.Report.Exit)
	first := Explain(r)[0]
	require.Equal(t, []any{history.LostWrite, 1, lost.Offset}, []any{first.Kind, first.Violations(), first.Examples[0].Offset})
}
