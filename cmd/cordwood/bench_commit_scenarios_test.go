package main

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/clitest"
)

func TestBenchScenariosRejectsWrongFlags(t *testing.T) {
	for args, want := range map[string]string{
		"--scenarios --rounds 5":                 "--rounds cannot be used with --scenarios",
		"--scenarios --rules isr":                "--rules cannot be used",
		"--scenarios --slow-node 3:+40ms":        "--slow-node cannot be used",
		"--scenarios -b 127.0.0.1:1":             "--brokers cannot be used",
		"--scenarios --timeout 1s --watch":       "--timeout, --watch cannot be used",
		"--scenarios --duration 1s":              "--duration must be from 2s to 60s",
		"--scenarios --duration 2m":              "--duration must be from 2s to 60s",
		"--scenarios --rate 10/s":                "--rate must be from 50/s to 10000/s",
		"--scenarios --rate 1000/s --size 64KiB": "at most 8 MiB/s",
		"--scenarios --durability paper":         "write memory or disk",
		"--scenarios healthy,flood":              `there is no scenario "flood"`,
		"--scenarios healthy healthy":            "scenario healthy is named twice",
		"--keep":                                 "--keep needs --scenarios",
		"healthy":                                "no arguments without --scenarios",
	} {
		var out, errOut bytes.Buffer
		code := run(t.Context(), append([]string{"bench", "commit"}, strings.Fields(args)...), strings.NewReader(""), &out, &errOut)
		require.Equal(t, cli.ExitUsage, code, args)
		require.Contains(t, errOut.String(), want, args)
	}
}

func TestBenchScenariosChecksTheReportPathFirst(t *testing.T) {
	var out, errOut bytes.Buffer
	missing := filepath.Join(t.TempDir(), "missing")
	args := []string{"bench", "commit", "--scenarios", "--html", filepath.Join(missing, "report.html")}
	require.Equal(t, cli.ExitNotFound, run(t.Context(), args, strings.NewReader(""), &out, &errOut))
	require.Contains(t, errOut.String(), missing)
	require.NotContains(t, errOut.String(), "scenario 1")
}

func TestBenchScenariosShape(t *testing.T) {
	r := cordwood(t, "127.0.0.1:1", "", "bench", "commit", "--scenarios", "-o", "help")
	clitest.Golden(t, "shape-bench-commit-scenarios.json", r.out)
}
