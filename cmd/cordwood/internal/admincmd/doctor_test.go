package admincmd

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/clitest"
	"cordwood/transport/client"
)

func TestDoctorReportText(t *testing.T) {
	hops := func(statuses ...string) (out []client.DoctorHop) {
		for i, s := range statuses {
			out = append(out, client.DoctorHop{Name: client.DoctorHops[i], Status: s})
		}
		return out
	}
	const ok, off, skipped = client.StatusPassed, client.StatusUnused, client.StatusNotChecked
	report := &client.DoctorReport{
		Connections: []client.DoctorConnection{
			{Address: "localhost:9092", Hops: hops(ok, ok, off, ok, off, ok)},
			{Address: "n1\x1b[2J:9092", Node: new(int32(1)), Hops: hops(client.StatusFailed, skipped, skipped, skipped, skipped, skipped)},
		},
		Checks: []client.DoctorCheck{
			{Name: "connections", Status: client.StatusFailed, Covers: "addresses"},
			{Name: "health", Status: skipped, Covers: "disks", NotChecked: []string{"disk of node 1: no address leads to it"}},
		},
		Findings: []client.DoctorFinding{
			{Kind: "advertised-unreachable", Severity: client.SeverityError, Details: []string{"n1 does not resolve"}, Fix: "advertise another"},
			{Kind: "dev-mode", Severity: client.SeverityWarning},
		},
	}
	var out strings.Builder
	require.NoError(t, (&cli.App{Out: &out}).Print(viewDoctor(report, []string{"dev-mode"})))
	clitest.Golden(t, "doctor.txt", out.String())
	require.Equal(t, doctorIncomplete, viewDoctor(report, []string{"dev-mode", "advertised-unreachable"}).Verdict)
}
