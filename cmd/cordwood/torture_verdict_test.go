package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/faultcmd"
	recorded "cordwood/integration/torture/history"
)

func TestTortureVerdictAgreesWithExitCodeWhenClusterDidNotRecover(t *testing.T) {
	history, page := filepath.Join(t.TempDir(), "history"), filepath.Join(t.TempDir(), "report.html")
	require.NoError(t, os.WriteFile(history, []byte(`{"header":{"version":2,"topics":[],"keys":[]}}`+"\n"+
		`{"end":{"unsettled":"node 1 is not certified in t/1"}}`+"\n"), 0o644))
	for format, want := range map[string][]string{
		"table": {"verdict: unrecovered\n", "not recovered: node 1 is not certified in t/1\n"},
		"json":  {`"verdict": "unrecovered"`, `"exit": 10`},
		"name":  {"unrecovered\n"},
	} {
		var out, errs bytes.Buffer
		code := run(t.Context(), []string{"torture", "check", history, "--html", page, "-o", format}, strings.NewReader(""), &out, &errs)
		require.Equal(t, cli.ExitUnhealthy, code, "%s%s", &out, &errs)
		for _, text := range want {
			require.Contains(t, out.String(), text)
		}
	}
	html, err := os.ReadFile(page)
	require.NoError(t, err)
	require.Contains(t, string(html), "<title>Cordwood torture: unrecovered</title>")
	require.Contains(t, string(html), "but the cluster did not recover.</h1>")
}

func TestTorturePrintsVerdictWhenReportCannotBeWritten(t *testing.T) {
	for want, tc := range map[string]struct {
		unsettled string
		code      int
	}{"error": {"", cli.ExitNotFound}, "unrecovered": {"node 1 is fenced", cli.ExitUnhealthy}} {
		h := recorded.Generate(recorded.Shape{})
		h.Unsettled = tc.unsettled
		var file, out, errs bytes.Buffer
		require.NoError(t, recorded.Write(&file, h))
		name, page := filepath.Join(t.TempDir(), "history"), filepath.Join(t.TempDir(), "missing", "report.html")
		require.NoError(t, os.WriteFile(name, file.Bytes(), 0o644))
		code := run(t.Context(), []string{"torture", "check", name, "--html", page, "-o", "name"}, strings.NewReader(""), &out, &errs)
		require.Equal(t, want+"\n", out.String())
		require.Equal(t, tc.code, code)
		require.Contains(t, errs.String(), page)
	}
}

func TestTortureReportsSayWhatWasTested(t *testing.T) {
	h := recorded.Generate(recorded.Shape{})
	h.Copies = nil
	h.Coverage = &recorded.Coverage{Requested: 4, Ran: map[string]int{"kill": 2}, CoveringSeconds: 90, NotRun: []recorded.NotRun{
		{Name: "pause", Reason: "no time"}, {Name: "ring", Reason: "needs 5 nodes"}, {Name: "isolate", Reason: "no time"}}}
	name, page := filepath.Join(t.TempDir(), "history"), filepath.Join(t.TempDir(), "report.html")
	check := func(format string) (report, html string) {
		var file, out, errs bytes.Buffer
		require.NoError(t, recorded.Write(&file, h))
		require.NoError(t, os.WriteFile(name, file.Bytes(), 0o644))
		code := run(t.Context(), []string{"torture", "check", name, "--html", page, "-o", format}, strings.NewReader(""), &out, &errs)
		require.Zero(t, code, &errs)
		b, err := os.ReadFile(page)
		require.NoError(t, err)
		return out.String(), string(b)
	}

	text, html := check("table")
	require.Contains(t, text, `faults: kill 2
not run: isolate, pause: no time
not run: ring: needs 5 nodes
to cover them: --duration 1m30s should have time for every kind that is possible here
segments rolled: unknown (the nodes' disks were not read)
segments expired: unknown (the nodes' disks were not read)
segments compacted: unknown (the nodes' disks were not read)
`)
	require.True(t, strings.HasSuffix(text, "\nverdict: ok (1 of 4 fault kinds ran)\n"), text)
	for _, want := range []string{"1 of 4 fault kinds ran", "isolate, pause: no time", "--duration 1m30s", "segments expired<td>unknown"} {
		require.Contains(t, html, want)
	}

	text, _ = check("json")
	var view faultcmd.TortureView
	require.NoError(t, json.Unmarshal([]byte(text), &view))
	require.Equal(t, recorded.VerdictOK, view.Verdict)
	require.Equal(t, h.Coverage, view.Coverage)
	require.Equal(t, "unknown", view.Segments.Expired.Happened)

	h.Coverage = nil // as in the histories of earlier releases
	text, html = check("table")
	require.Contains(t, text, "fault coverage: unknown")
	require.True(t, strings.HasSuffix(text, "\nverdict: ok\n"), text)
	require.Contains(t, html, "faults that ran<td>unknown")
}
