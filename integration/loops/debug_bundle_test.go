//go:build integration

package loops

import (
	"archive/zip"
	"encoding/base64"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

// bundleOf runs debug bundle and returns the files in it.
func bundleOf(t *testing.T, args ...string) (files map[string]string, code int) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "bundle.zip")
	result := e2e.At(t).CLI(append([]string{"debug", "bundle", path}, args...)...)
	t.Log(result.Output())
	archive, err := zip.OpenReader(path)
	require.NoError(t, err)
	defer func() { _ = archive.Close() }()
	files = map[string]string{}
	for _, f := range archive.File {
		text, err := fs.ReadFile(archive, f.Name)
		require.NoError(t, err)
		files[strings.TrimPrefix(f.Name, "cordwood-bundle/")] = string(text)
	}
	return files, result.Code
}

func TestBundleOfAHealthyDefaultClusterIsComplete(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{})
	n := c.Node(1)
	requireComplete := func() map[string]string {
		files, code := bundleOf(t, "-b", n.External, "--config", n.ConfigFile(), "--log", n.LogFile(), "--timeout", "30s")
		require.Equal(t, 0, code, files["manifest.json"])
		return files
	}
	require.Contains(t, requireComplete()["cluster/acls.json"], `"disabled"`)

	c.CreateTopic("orders", 3)
	c.CLI("produce", "orders", "--count", "3").RequireExit(0)
	c.CLI("consume", "orders", "-g", "billing", "-n", "3").RequireExit(0)
	require.Contains(t, requireComplete()["cluster/groups.json"], `"billing"`)
}

// TestBundleHoldsNoSecretsOrRecords passes every kind of secret through nodes that log at level DEBUG, and searches the bundle for them.
func TestBundleHoldsNoSecretsOrRecords(t *testing.T) {
	e2e.Parallel(t)
	provider := httptest.NewServer(http.NotFoundHandler()) // its failures are logged
	defer provider.Close()
	url := strings.Replace(provider.URL, "://", "://user:PLANTED-url-password@", 1)
	c := newClinic(t, func(opt *harness.Options) {
		opt.Listeners["tokens"] = "login: { mechanisms: [OAUTHBEARER, PLAIN], without_tls: true }"
		opt.Settings = strings.Replace(opt.Settings, "access: {",
			`access: { tokens: { keys: "`+url+`/keys?key=PLANTED-query", issuer: i, audience: a },`, 1)
		opt.Settings += "\nlog: { level: debug }\ntopics: { auto_create: true }"
		opt.Command = func(int) []string {
			return []string{"env", "CORDWOOD_HTTP_SCHEMA_REGISTRY=" + url, "OTHER=PLANTED-environment"}
		}
	})
	n1 := c.Node(1)
	encode := base64.RawURLEncoding.EncodeToString
	claims := encode([]byte(`{"sub":"PLANTED-claim"}`))
	token := encode([]byte(`{"alg":"RS256","kid":"1"}`)) + "." + claims + ".PLANTEDsignature"
	for mechanism, secret := range map[string]string{"OAUTHBEARER": token, "PLAIN": "PLANTED-wrong-password"} {
		e2e.At(t, n1.More["tokens"]).CLI("topic", "list", "--mechanism", mechanism, "--user", "admin",
			"--password-file", e2e.SecretFile(t, secret)).RequireExit(6)
	}
	c.AwaitInSync("orders")
	c.CLI("produce", "orders", "--count", "30", "--tag", "PLANTED-value", "-k", "PLANTED-key{n}",
		"-H", "PLANTED-header=PLANTED").RequireExit(0)
	secrets := []string{"PLANTED", claims, encode([]byte(clinicPassword))}
	for _, name := range []string{"node.key", "ca.key", "client.key"} {
		secrets = append(secrets, strings.Split(e2e.ReadFile(t, c.file(name)), "\n")[1:3]...)
	}
	args := append(c.as("admin"), "--config", n1.ConfigFile(), "--log", n1.LogFile(), "--timeout", "30s")
	collect := func(args ...string) (map[string]string, int) {
		files, code := bundleOf(t, args...)
		for name, text := range files {
			for _, secret := range secrets {
				require.NotContains(t, text, secret, name)
			}
		}
		return files, code
	}

	files, code := collect(args...)
	require.Equal(t, 0, code)
	view, err := client.FetchView(t.Context(), n1.External)
	require.NoError(t, err)
	require.Len(t, view.Topics, 2, "besides orders and the audit log, no topic was created, not even an internal one")
	for name, text := range map[string]string{
		"doctor.txt": "No findings", "cluster/partitions.json": `"orders/2"`, "cluster/topics.json": "retention.ms",
		"cluster/users.json": "admin", "nodes/1/recent.log": "authentication failed", "nodes/2/metrics.txt": "cordwood_build_info",
		"nodes/3/stacks.txt": "cordwood/cluster/broker", "nodes/3/settings.json": "user:xxxxx@", "nodes/2/configs.json": "log.retention.ms",
		"local/files.txt": "orders-0/", "local/meta.properties": "node.id=1", "logs/1-log.log": "DEBUG",
		"cluster/operation.json": `"continuous"`,
	} {
		require.Contains(t, files[name], text, name)
	}

	// The command masks credentials in logs, but any client with the ACL can request them as the nodes send them.
	raw, err := client.Diagnose(t.Context(), client.Options{Seeds: []string{n1.External}, Timeout: time.Minute},
		client.DoctorOptions{Debug: true})
	require.NoError(t, err)
	require.Contains(t, raw.Nodes[0].Debug.Log, "authentication failed")
	for _, n := range raw.Nodes {
		require.Contains(t, n.Debug.Goroutines, "cordwood/cluster/broker")
		require.NotContains(t, n.Debug.Goroutines, "(0x", "stacks have no arguments")
		for _, secret := range secrets {
			require.NotContains(t, fmt.Sprint(n.Debug, n.Settings), secret, "node %d", n.ID)
		}
	}

	c.CLI("user", "add", "bob", "--new-password-file", c.file("password")).RequireExit(0)
	diagnosed(t, c.as("bob"), 8, "", "")
	files, code = collect(c.as("bob")...)
	require.Equal(t, 8, code)
	require.Contains(t, files["manifest.json"], "this requires Alter on the cluster")
	require.NotContains(t, fmt.Sprint(files), "orders", "ACLs apply")
	require.NotContains(t, files, "nodes/1/settings.json")

	c.CLI("consume", "orders", "-g", "billing", "-n", "30").RequireExit(0)
	files, _ = collect(args...)
	require.Contains(t, files["cluster/groups.json"], `"billing"`)
	if !*doctorAll {
		return
	}

	require.NoError(t, c.Node(2).Pause())
	require.NoError(t, c.Node(3).Kill())
	began := time.Now()
	files, code = collect(append(args, "--timeout", "10s")...)
	require.Less(t, time.Since(began), 70*time.Second)
	require.Equal(t, 8, code)
	require.Contains(t, files["doctor.txt"], "no-controller")
	require.Contains(t, files["cluster/partitions.json"], `"orders/2"`)
	for _, name := range []string{"nodes/1/stacks.txt", "cluster/history.json", "cluster/users.json", "cluster/acls.json"} {
		require.NotEmpty(t, files[name], name)
	}
	require.Contains(t, files["manifest.json"], `"nodes/2/"`)
}
