//go:build integration && linux

package helm

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509/pkix"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"cordwood/fsm/metadata"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/certs"
	"cordwood/transport/client"
)

// TestSecuredClusterSurvivesRestarts takes a cluster with TLS, SASL and ACLs through the events that Kubernetes causes.
func TestSecuredClusterSurvivesRestarts(t *testing.T) {
	e2e.OptIn(t, "helm-test")
	c := newCluster(t, "secure")
	ca := c.createSecrets()
	require.NoError(t, c.upgrade("--values", secureValues))
	c.awaitPods(3, 3)
	id := c.awaitNodes(0, 1, 2)
	c.createTopics(3, "-c", metadata.SettingFollowerThrottled+"=*")

	c.underLoad("certificate renewal", func() { c.renewCertificate(ca) })
	c.underLoad("rolling restart", c.rollingRestart)
	c.coldStart(false)
	c.underLoad("after a cold start", func() {})
	c.underLoad("eviction and lost volume", c.loseVolume)
	c.underLoad("crash of all pods", func() { c.coldStart(true) })

	require.Equal(t, id, c.awaitNodes(0, 1, 2))
	c.locked(func() { require.Empty(t, c.exits, "no container has exited by itself") })
	// The command that the chart's notes suggest.
	health, err := c.sandbox(podName(0)).command("health", "--ca", "/secrets/client-tls/ca.crt", "--user", c.security.User,
		"--exit-when-healthy", "--timeout", maxWait.String())
	require.NoError(t, err)
	health.Env = append(health.Env, "CORDWOOD_PASSWORD="+c.security.Password)
	out, err := health.CombinedOutput()
	require.NoError(t, err, "%s", out)
}

// TestScaling grows a cluster with the default values from one node to four, and shrinks it again.
func TestScaling(t *testing.T) {
	e2e.OptIn(t, "helm-test")
	c := newCluster(t, "scaling")
	require.NoError(t, c.upgrade("--set=replicas=1"))
	c.awaitPods(1, 1)
	id := c.awaitNodes(0)
	require.NoError(t, c.upgrade("--set=replicas=3"))
	c.awaitPods(3, 3)
	require.Equal(t, id, c.awaitNodes(0, 1, 2), "the new nodes have joined instead of creating a cluster")
	c.createTopics(3)

	before := c.identities(3)
	c.underLoad("scaling up and down", func() {
		require.NoError(t, c.upgrade("--set=replicas=4"))
		c.awaitPods(4, 4)
		require.Equal(t, id, c.awaitNodes(0, 1, 2, 3))
		c.cordwood("cluster", "balance")

		require.ErrorContains(t, c.upgrade("--set=replicas=3"), "run `cordwood node decommission 3`")
		c.cordwood("node", "decommission", "3", "--yes")
		eventually(t, "node 3 exits, and is refused when the kubelet restarts it", func() (err error) {
			c.locked(func() { err = unless(c.exits[podName(3)] >= 2, "exits: %v", c.exits) })
			return err
		})
		require.NoError(t, c.upgrade("--set=replicas=3"))
		c.awaitPods(3, 3)
		require.Equal(t, id, c.awaitNodes(0, 1, 2))

		require.NoError(t, os.RemoveAll(c.volumeDir("data-"+podName(3))))
		require.NoError(t, c.upgrade("--set=replicas=4"))
		c.awaitPods(4, 4)
		require.Equal(t, id, c.awaitNodes(0, 1, 2, 3), "the id can be used again with a new volume")
	})
	require.Equal(t, before, c.identities(3), "scaling beyond three nodes restarts none")
}

// createSecrets creates what secureValues refers to, and gives the test's clients the first user's credentials.
func (c *cluster) createSecrets() *certs.Authority {
	ca, err := certs.NewAuthority("cordwood", time.Now().Add(365*24*time.Hour))
	require.NoError(c.t, err)
	c.security = client.Security{TLS: trusting(ca), User: "admin", Password: rand.Text()}
	for name, data := range map[string]map[string][]byte{
		"cordwood-cluster": {"secret": []byte(rand.Text())},
		"cordwood-admin":   {"user": []byte("admin:" + c.security.Password)},
		"cordwood-tls":     c.issue(ca, "first"),
	} {
		require.NoError(c.t, c.do(http.MethodPost, c.path("secrets"), object{"metadata": object{"name": name}, "data": data}, nil))
	}
	caFile, passwordFile := filepath.Join(c.t.TempDir(), "ca.crt"), filepath.Join(c.t.TempDir(), "password")
	require.NoError(c.t, os.WriteFile(caFile, ca.PEM, 0o600))
	require.NoError(c.t, os.WriteFile(passwordFile, []byte(c.security.Password), 0o600))
	c.cliFlags = []string{"--ca", caFile, "--user", "admin", "--password-file", passwordFile}
	return ca
}

// issue returns the data of a TLS Secret with the names that the guide lists.
func (c *cluster) issue(ca *certs.Authority, commonName string) map[string][]byte {
	suffix := "." + c.namespace + ".svc.cluster.local"
	cert, key, err := ca.Issue(certs.Leaf{
		Subject: pkix.Name{CommonName: commonName}, Hosts: []string{"cordwood-node", "cordwood" + suffix, "*.cordwood-headless" + suffix},
		Till: time.Now().Add(90 * 24 * time.Hour),
	})
	require.NoError(c.t, err)
	return map[string][]byte{"tls.crt": cert, "tls.key": key, "ca.crt": ca.PEM}
}

func (c *cluster) renewCertificate(ca *certs.Authority) {
	before := c.identities(3)
	require.NoError(c.t, c.do(http.MethodPatch, c.path("secrets", "cordwood-tls"), object{"data": c.issue(ca, "renewed")}, nil))
	for _, address := range c.seeds() {
		eventually(c.t, address+" presents the new certificate", func() error {
			conn, err := tls.Dial("tcp", address, c.security.TLS)
			if err != nil {
				return err
			}
			defer func() { _ = conn.Close() }()
			name := conn.ConnectionState().PeerCertificates[0].Subject.CommonName
			return unless(name == "renewed", "it presents %s", name)
		})
	}
	require.Equal(c.t, before, c.identities(3))
}

// rollingRestart changes the configuration. Only the readiness probe keeps the StatefulSet controller from stopping the next node.
func (c *cluster) rollingRestart() {
	// A restarted node catches up slowly, so a probe that ignored its replicas would pass too early.
	c.throttleFollowers(kadm.SetConfig)
	var stopped []string
	c.locked(func() {
		c.onStop = func(pod string) {
			c.locked(func() { stopped = append(stopped, pod) })
			if err := c.inSyncExcept(pod); err != nil {
				c.t.Errorf("%s is stopped too early: %v", pod, err)
			}
		}
	})
	before := c.identities(3)
	require.NoError(c.t, c.upgrade("--values", secureValues, "--set=config.storage.retention_ms=3d"))
	c.awaitPods(3, 3)
	c.locked(func() {
		c.onStop = nil
		require.Equal(c.t, []string{podName(2), podName(1), podName(0)}, stopped)
	})
	for _, identity := range c.identities(3) {
		require.NotContains(c.t, before, identity)
	}
	require.Equal(c.t, 3, c.countInLogs(`"restart":"clean"`), "every node stopped cleanly within the grace period")
	c.throttleFollowers(kadm.DeleteConfig)
}

func (c *cluster) throttleFollowers(op kadm.IncrementalOp) {
	require.NoError(c.t, c.withClient(func(ctx context.Context, admin *client.Client) error {
		change := kadm.AlterConfig{Op: op, Name: metadata.SettingFollowerRate, Value: kadm.StringPtr("300000")} // the load is 200,000
		responses, err := kadm.NewClient(admin.Client).AlterBrokerConfigs(ctx, []kadm.AlterConfig{change})
		if err != nil {
			return err
		}
		return responses[0].Err
	}))
}

// countInLogs counts a text in the logs of the three nodes.
func (c *cluster) countInLogs(text string) (n int) {
	for id := range 3 {
		log, err := os.ReadFile(c.logFile(podName(id)))
		require.NoError(c.t, err)
		n += strings.Count(string(log), text)
	}
	return n
}

// coldStart stops or kills all pods at once and starts them again. Pods 1 and 2 swap their addresses, and pod 0 resolves the old ones
// until they are ready: it reaches the wrong node when it connects to the controller.
func (c *cluster) coldStart(crash bool) {
	scale := func(replicas int) {
		require.NoError(c.t, c.do(http.MethodPatch, c.statefulSetPath()+"/scale", object{"spec": object{"replicas": replicas}}, nil))
	}
	c.locked(func() {
		c.crash = crash
		c.hosts[podName(1)], c.hosts[podName(2)] = c.sandboxes[podName(2)].host, c.sandboxes[podName(1)].host
	})
	scale(0)
	c.awaitPods(0, 0)
	c.locked(func() { c.crash = false })
	thaw := c.freeze(podName(0))
	scale(3)
	c.awaitPods(3, 2)
	thaw()
	c.awaitPods(3, 3)
}

// loseVolume evicts pod 0, which once created the cluster, and replaces its volume with an empty one.
func (c *cluster) loseVolume() {
	evict := func(id int, dryRun ...string) error {
		eviction := object{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": object{"name": podName(id)},
			"deleteOptions": object{"dryRun": dryRun}}
		return c.do(http.MethodPost, c.path("pods", podName(id), "eviction"), eviction, nil)
	}
	old, dir := c.sandbox(podName(0)), c.volumeDir("data-"+podName(0))
	require.NoError(c.t, os.Rename(dir, dir+".lost")) // the running pod keeps its mount
	eventually(c.t, "the first eviction is allowed", func() error { return evict(0) })
	require.ErrorContains(c.t, evict(1), "disruption budget")
	eventually(c.t, "pod 0 is replaced", func() error { return unless(c.sandbox(podName(0)) != old, "not yet") })

	// As kubectl drain would, as soon as the budget allows it. The quorum must not depend on the lost volume's vote by then.
	next := c.sandbox(podName(1))
	// The first attempt is a dry run, because the elections that follow an eviction shrink the ISRs of quorum topics for a moment.
	eventually(c.t, "the second eviction is allowed", func() error { return evict(1, "All") })
	require.NoError(c.t, c.inSyncExcept(podName(1)))
	require.NoError(c.t, evict(1))
	eventually(c.t, "pod 1 is replaced", func() error { return unless(c.sandbox(podName(1)) != next, "not yet") })
	c.awaitPods(3, 3)
}
