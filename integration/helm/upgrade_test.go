//go:build integration && linux

package helm

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/integration/internal/e2e"
)

// configMapRelease is the last release whose chart kept the configuration in a ConfigMap.
const configMapRelease = "0c2e619"

// TestBadConfigurationSparesRunningPods upgrades with a value that only a node rejects: from the released chart, and from this one.
func TestBadConfigurationSparesRunningPods(t *testing.T) {
	e2e.OptIn(t, "helm-test")
	const bad, unchecked = "--set=config.storage.retention_ms=soon", "--set=configCheck.enabled=false"
	c, dir := newCluster(t, "bad-config"), t.TempDir()
	archive := filepath.Join(dir, "chart.tar")
	require.NoError(t, run("git -C ../.. archive -o "+archive+" "+configMapRelease+" configs/helm", "tar -xf "+archive+" -C "+dir))
	_, err := helm("install", "cordwood", filepath.Join(dir, "configs/helm/cordwood"), "--namespace", c.namespace)
	require.NoError(t, err)
	c.awaitPods(3, 3)

	before := c.identities(3)
	require.ErrorContains(t, c.upgrade(bad), "cordwood-config-check")
	log, err := os.ReadFile(c.logFile("cordwood-config-check"))
	require.NoError(t, err)
	require.Contains(t, string(log), "storage.retention_ms")
	c.awaitPods(3, 3)
	require.Equal(t, before, c.identities(3))

	for range 2 {
		exits := c.exitsOf(2)
		require.NoError(t, c.upgrade(bad, unchecked))
		eventually(t, "node 2 rejects the value", func() error { return unless(c.exitsOf(2) > exits, "not yet") })
		require.NoError(t, c.upgrade(bad, unchecked), "a second attempt")

		old := c.sandbox(podName(0))
		require.NoError(t, c.do(http.MethodDelete, c.path("pods", podName(0)), nil, nil))
		eventually(t, "pod 0 is replaced", func() error { return unless(c.sandbox(podName(0)) != old, "not yet") })
		c.awaitReady(0)
		c.crashContainer(1)
		c.awaitReady(1)

		require.NoError(t, c.upgrade())
		c.awaitPods(3, 3)
	}
	_, err = c.configMap("cordwood")
	require.ErrorContains(t, err, "404", "no pod needs the released chart's ConfigMap any more")
}

// TestScaleDownNeedsEvidenceOfADecommission runs no kubelet, so no pod is ready.
func TestScaleDownNeedsEvidenceOfADecommission(t *testing.T) {
	e2e.OptIn(t, "helm-test")
	r := newRelease(t, "scale-down")
	scale := func(flags ...string) error { return r.upgrade(append(flags, "--set=configCheck.enabled=false")...) }
	awaitPods := func(n int) {
		eventually(t, "the pods are created or deleted", func() error {
			pods, err := r.pods()
			return unless(len(pods) == n, "%d pods: %v", len(pods), err)
		})
	}
	require.NoError(t, scale("--set=replicas=5"))
	awaitPods(5)
	require.ErrorContains(t, scale("--set=replicas=4"), "node 4 is not ready, but may still hold replicas")

	crashed := object{"name": "cordwood", "lastState": object{"terminated": object{"exitCode": 1, "message": "node 3 was decommissioned"}}}
	status := object{"status": object{"containerStatuses": []object{crashed}}}
	require.NoError(t, r.do(http.MethodPatch, r.path("pods", podName(4), "status"), status, nil))
	require.ErrorContains(t, scale("--set=replicas=4"), "node 4 is not ready", "it crashes for another reason")
	require.ErrorContains(t, scale("--set=replicas=3", "--set=decommissioned={4}"), "node 3 is not ready")
	require.NoError(t, scale("--set=replicas=4", "--set=decommissioned={4}"))
	require.NoError(t, scale("--set=replicas=4"), "a claim that is left does not block later upgrades")

	require.NoError(t, r.do(http.MethodPatch, r.statefulSetPath()+"/scale", object{"spec": object{"replicas": 0}}, nil))
	awaitPods(0)
	require.ErrorContains(t, scale("--set=replicas=3", "--set=decommissioned={4}"), "node 3 is not ready", "the cluster is stopped")
}

func (c *cluster) exitsOf(id int) (n int) {
	c.locked(func() { n = c.exits[podName(id)] })
	return n
}

// crashContainer kills the process of a pod, which the kubelet then restarts.
func (c *cluster) crashContainer(id int) {
	exits, s := c.exitsOf(id), c.sandbox(podName(id))
	c.locked(func() { require.NoError(c.t, s.process.Signal(syscall.SIGKILL)) })
	eventually(c.t, "the container exits", func() error { return unless(c.exitsOf(id) > exits, "not yet") })
}

// awaitReady waits until a node passes its readiness probe.
func (c *cluster) awaitReady(id int) {
	s := c.sandbox(podName(id))
	ctx, cancel := context.WithTimeout(c.t.Context(), maxWait)
	defer cancel()
	require.True(c.t, s.awaitProbe(ctx, s.Spec.Containers[0].ReadinessProbe, true), "node %d is ready", id)
}
