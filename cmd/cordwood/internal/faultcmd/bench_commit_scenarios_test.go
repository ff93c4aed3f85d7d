package faultcmd

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/clitest"
	"cordwood/cmd/cordwood/internal/scenarios"
)

func TestBenchScenariosTable(t *testing.T) {
	rows := []scenarios.Row{
		{Rule: "quorum", Replicas: 5, MinISR: 3, P50: new(1.25), P99: new(87.0), Max: new(4010.0), Lost: new(0), StoredBytes: 5 << 20,
			LongestOutage: scenarios.Outage{Millis: 4000, Resumed: true}},
		{Rule: "quorum", Replicas: 3, MinISR: 2, Acknowledged: 200, Unreadable: 200, UnknownReason: "the partition has no leader",
			StoredBytes: 200 << 10, LongestOutage: scenarios.Outage{Millis: 7000}},
	}
	v := &scenariosView{Report: scenarios.Report{Rate: 200, SizeBytes: 1024, Seconds: 6, Durability: "memory", Scenarios: []scenarios.Result{
		{Name: "five-two-lost", Rows: rows, Evidence: []string{"node 1 (leader) refused connections"}},
		{Name: "slow-follower", Error: "node 3 should be slow, but is only 0s behind the leader"},
	}}}
	var out bytes.Buffer
	require.NoError(t, (&cli.App{Out: &out, Output: "wide"}).Print(v))
	clitest.Golden(t, "bench-commit-scenarios.txt", out.String())
}
