//go:build integration

package loops

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/lab"
)

func TestCorruptionInTheLab(t *testing.T) {
	e2e.OptIn(t, "damage")
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{})
	l, err := lab.Open(t.Context(), c.Cluster, c.Admin(), t.TempDir())
	require.NoError(t, err)
	defer l.Close()
	url, err := l.Serve("127.0.0.1:0")
	require.NoError(t, err)
	press := func() string {
		resp, err := http.Post(url+"/v1/lab", "application/json", strings.NewReader(`{"node": 2, "corrupt": true}`))
		require.NoError(t, err)
		body, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		return string(body)
	}

	response := e2e.AwaitValue(t, repairWait, "a record to corrupt", press, func(string) bool {
		return slices.ContainsFunc(l.State().Events, func(e lab.Event) bool { return strings.Contains(e.Text, "was flipped") })
	})
	require.Contains(t, response, "n2 repaired record")
	e2e.AwaitEqual(t, 1, func() float64 { return e2e.Metric(t, c.Node(2), "cordwood_damaged_ranges_repaired_total") })
	require.Zero(t, l.State().Lost)

	require.NoError(t, l.Make(3, lab.Acts["kill"]))
	require.Contains(t, press(), "only while all nodes run")
}
