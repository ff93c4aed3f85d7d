//go:build integration && linux

package loops

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/torture"
	"cordwood/integration/torture/history"
)

// beforeSafeStarts reports a loss after a failed start and a reboot, and exits on a full disk.
var beforeSafeStarts = release{"24c6d06", metadata.ForkLevel}

func TestTortureOfStarts(t *testing.T) {
	e2e.OptIn(t, "torture-starts")
	run := func(t *testing.T, binary string, faults ...string) *torture.Result {
		seed := e2e.Seed(t)
		nodes, err := torture.NewProcesses(torture.ProcessOptions{Binary: binary, Dir: t.TempDir(), Nodes: 3, Seed: seed})
		require.NoError(t, err)
		defer func() { require.NoError(t, nodes.Close()) }()
		result, err := torture.Run(t.Context(), torture.Options{Place: nodes, Faults: faults, Seed: seed, Period: 2 * time.Second,
			Duration: 30 * time.Second, Session: torture.Session, Processes: 6, Rate: 200})
		require.NoError(t, err)
		for _, f := range result.History.Faults {
			t.Log(f.What, f.Failed)
		}
		return result
	}
	t.Run("this build passes", func(t *testing.T) {
		result := run(t, e2e.Binary(t), "reboot", "fullrestart")
		require.Equal(t, history.ExitOK, result.Report.Exit, "%+v, %v", result.Report.Anomalies, result.Unsettled)
		require.Empty(t, result.History.Coverage.NotRun)
	})
	t.Run("the release reports a false loss", func(t *testing.T) {
		report := run(t, beforeSafeStarts.build(t), "reboot").Report
		require.Equal(t, history.ExitLost, report.Exit)
		require.True(t, slices.ContainsFunc(report.Anomalies, func(a history.Anomaly) bool { return a.Kind == history.FalseLossReport }))
	})
	t.Run("the release exits on a full disk", func(t *testing.T) {
		result := run(t, beforeSafeStarts.build(t), "fullrestart")
		require.Equal(t, history.ExitUnrecovered, result.Report.Exit)
		require.ErrorContains(t, result.Unsettled, "log directory is full")
	})
}
