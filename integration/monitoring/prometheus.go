package monitoring

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"cordwood/integration/harness"
	"cordwood/integration/internal/proc"
	"cordwood/integration/internal/wait"
)

// Speedup divides every "for" and every range in the rules. Thresholds are unchanged.
const Speedup = 30

const config = `
global: { scrape_interval: 1s, evaluation_interval: 1s }
rule_files: [alerts.yml]
scrape_configs:
  - job_name: discovered
    file_sd_configs: [{ files: ["targets-*.json"], refresh_interval: 1s }]
`

// Prometheus is a server on loopback that evaluates alert rules Speedup times faster.
type Prometheus struct {
	t            testing.TB
	dir, address string
}

// StartPrometheus starts a server without targets. It ends with the test.
func StartPrometheus(t testing.TB, binary string, alerts []Alert) *Prometheus {
	t.Helper()
	ports, err := harness.FreePorts(1)
	require.NoError(t, err)
	p := &Prometheus{t: t, dir: t.TempDir(), address: fmt.Sprintf("127.0.0.1:%d", ports[0])}
	rules, err := yaml.Marshal(ruleFile{[]ruleGroup{{"cordwood", shorten(t, alerts)}}})
	require.NoError(t, err)
	p.write("alerts.yml", rules)
	p.write("prometheus.yml", []byte(config))

	cmd := exec.Command(binary, "--config.file", filepath.Join(p.dir, "prometheus.yml"), "--storage.tsdb.path", filepath.Join(p.dir, "data"),
		"--web.listen-address", p.address, "--log.level", "warn")
	cmd.Stderr = os.Stderr
	server, err := proc.Start(cmd, "")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, server.Kill()) })
	require.NoError(t, wait.For(t.Context(), time.Minute, 100*time.Millisecond, func() error { return p.get("rules", new(any)) }))
	return p
}

var promRange = regexp.MustCompile(`\[\d+[smh]\]`)

func shorten(t testing.TB, alerts []Alert) (out []Alert) {
	divide := func(text string) string {
		d, err := time.ParseDuration(text)
		require.NoError(t, err)
		return fmt.Sprintf("%dms", d.Milliseconds()/Speedup)
	}
	for _, a := range alerts {
		a.Expr = promRange.ReplaceAllStringFunc(a.Expr, func(r string) string { return "[" + divide(r[1:len(r)-1]) + "]" })
		if a.For != "" {
			a.For = divide(a.For)
		}
		out = append(out, a)
	}
	return out
}

// write replaces a file atomically, because the server watches the directory.
func (p *Prometheus) write(name string, content []byte) {
	temporary := filepath.Join(p.dir, "tmp")
	require.NoError(p.t, os.WriteFile(temporary, content, 0o600))
	require.NoError(p.t, os.Rename(temporary, filepath.Join(p.dir, name)))
}

// Scrape adds the nodes of a cluster as a job.
func (p *Prometheus) Scrape(job string, c *harness.Cluster) {
	p.SetTargets(job, map[string]string{"job": job}, c.Nodes...)
}

// SetTargets replaces a named group of targets, as service discovery does.
func (p *Prometheus) SetTargets(group string, labels map[string]string, nodes ...*harness.Node) {
	targets := []string{}
	for _, n := range nodes {
		targets = append(targets, n.HTTP)
	}
	text, err := json.Marshal([]map[string]any{{"targets": targets, "labels": labels}})
	require.NoError(p.t, err)
	p.write("targets-"+group+".json", text)
}

// get decodes the data of an API response.
func (p *Prometheus) get(path string, data any) error {
	req, err := http.NewRequestWithContext(p.t.Context(), http.MethodGet, "http://"+p.address+"/api/v1/"+path, nil)
	if err != nil {
		return err
	}
	resp, err := (&http.Client{Timeout: time.Minute}).Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	body := struct {
		Error string
		Data  any
	}{Data: data}
	if err := json.NewDecoder(resp.Body).Decode(&body); err != nil {
		return fmt.Errorf("%s: %w", resp.Status, err)
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", resp.Status, body.Error)
	}
	return nil
}

// Sample is one series of a query's result.
type Sample struct {
	Labels map[string]string `json:"metric"`
	Point  [2]any            `json:"value"` // the time, and the value as a string
}

// Query evaluates an expression now.
func (p *Prometheus) Query(expr string) []Sample {
	p.t.Helper()
	var data struct{ Result []Sample }
	require.NoError(p.t, p.get("query?query="+url.QueryEscape(expr), &data), expr)
	return data.Result
}

// ActiveAlert is an alert that is pending or firing.
type ActiveAlert struct {
	State               string
	Labels, Annotations map[string]string
}

// Active returns the pending and firing alerts.
func (p *Prometheus) Active() []ActiveAlert {
	p.t.Helper()
	var data struct{ Alerts []ActiveAlert }
	require.NoError(p.t, p.get("alerts", &data))
	return data.Alerts
}
