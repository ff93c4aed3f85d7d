//go:build integration && linux

package helm

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/internal/wait"
	"cordwood/integration/torture/workload"
	"cordwood/transport/client"
)

// topics are named after their commit rules.
var topics = []string{"isr", "quorum"}

// cluster is a running release and its clients.
type cluster struct {
	*kubelet
	security client.Security
	cliFlags []string            // the same for the command line
	acked    map[string][]string // by topic: the files of all writers so far
}

func newCluster(t *testing.T, namespace string) *cluster {
	return &cluster{kubelet: startKubelet(t, newRelease(t, namespace)), acked: map[string][]string{}}
}

func podName(id int) string { return fmt.Sprint("cordwood-", id) }

func (c *cluster) seeds() (addresses []string) {
	for id := range 3 {
		if s := c.sandbox(podName(id)); s != nil {
			addresses = append(addresses, s.dnsName()+":9092")
		}
	}
	return addresses
}

// awaitPods waits until the StatefulSet has finished its rollout and has this many pods, and this many ready ones.
func (c *cluster) awaitPods(pods, ready int) {
	c.t.Helper()
	eventually(c.t, fmt.Sprintf("%d of %d pods are ready", ready, pods), func() error {
		var set struct {
			Metadata struct{ Generation int }
			Status   struct{ ObservedGeneration, Replicas, UpdatedReplicas, ReadyReplicas int }
		}
		err := c.do(http.MethodGet, c.statefulSetPath(), nil, &set)
		s := set.Status
		done := s.ObservedGeneration == set.Metadata.Generation && s.Replicas == pods && s.UpdatedReplicas == pods && s.ReadyReplicas == ready
		return errors.Join(err, unless(done, "%+v", set))
	})
}

// identities returns the UIDs and addresses of the first pods.
func (c *cluster) identities(pods int) (all []string) {
	for id := range pods {
		s := c.sandbox(podName(id))
		all = append(all, s.Metadata.UID, s.ip())
	}
	return all
}

// withClient calls f with a new client, which has no metadata from before a restart.
func (c *cluster) withClient(f func(context.Context, *client.Client) error) error {
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	admin, err := client.Connect(ctx, client.Options{Seeds: c.seeds(), Security: c.security, Timeout: 30 * time.Second})
	if err != nil {
		return err
	}
	defer admin.Close()
	return f(ctx, admin)
}

// awaitNodes waits until the cluster consists of these live nodes, three of which at most are voters, and returns its id.
func (c *cluster) awaitNodes(want ...int32) (clusterID string) {
	c.t.Helper()
	eventually(c.t, fmt.Sprint("the nodes are ", want), func() error {
		return c.withClient(func(ctx context.Context, admin *client.Client) error {
			view, err := admin.Cluster(ctx)
			if err != nil {
				return err
			}
			var ids []int32
			voters := 0
			for _, n := range view.Nodes {
				if ids = append(ids, n.ID); n.Voter {
					voters++
				}
				err = errors.Join(err, unless(n.MayLead(), "node %d is %s", n.ID, n.State))
			}
			clusterID = view.ID
			return errors.Join(err, unless(slices.Equal(ids, want) && voters == min(3, len(want)), "%+v", view))
		})
	})
	return clusterID
}

// inSyncExcept returns an error unless all replicas on the other nodes are in their ISRs. A preferred election can happen at any
// time, and under the quorum rule it leaves the followers out until they have fetched again. Only that topic gets time for it.
func (c *cluster) inSyncExcept(pod string) error {
	if err := c.topicInSyncExcept("isr", pod); err != nil {
		return err
	}
	return wait.For(context.Background(), 2*time.Second, 100*time.Millisecond, func() error { return c.topicInSyncExcept("quorum", pod) })
}

func (c *cluster) topicInSyncExcept(name, pod string) error {
	return c.withClient(func(ctx context.Context, admin *client.Client) error {
		all, err := admin.Topics(ctx, name)
		for _, topic := range all {
			for _, p := range topic.Partitions {
				for _, id := range p.Replicas {
					err = errors.Join(err, unless(podName(int(id)) == pod || slices.Contains(p.ISR, id), "%s: node %d is not in sync", &p, id))
				}
			}
		}
		return err
	})
}

// cordwood runs the command line outside the pods.
func (c *cluster) cordwood(args ...string) []byte {
	c.t.Helper()
	cmd := exec.Command(c.binary, slices.Concat([]string{"-b", c.seeds()[0], "--timeout", maxWait.String()}, c.cliFlags, args)...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	require.NoError(c.t, err, "cordwood %v: %s", args, out)
	return out
}

func (c *cluster) createTopics(replicas int, flags ...string) {
	c.t.Helper()
	for _, topic := range topics {
		c.cordwood(append([]string{"topic", "create", topic, "-p", "6", "-r", fmt.Sprint(replicas), "-c", "commit.rule=" + topic}, flags...)...)
	}
}

// underLoad runs f while producers write with acks=all. They must see no error, and every record acknowledged so far must be intact.
func (c *cluster) underLoad(step string, f func()) {
	t, began := c.t, time.Now()
	t.Helper()
	writers := map[string]*workload.Writer{}
	for _, topic := range topics {
		w, err := workload.StartWriter(workload.WriterOptions{
			Seeds: c.seeds(), Topic: topic, Tag: fmt.Sprint("w", len(c.acked[topic])), File: filepath.Join(t.TempDir(), "acked"),
			Rate: 100, Size: 1000, Client: append(c.security.Options(), kgo.RecordDeliveryTimeout(maxWait)),
		})
		require.NoError(t, err)
		writers[topic], c.acked[topic] = w, append(c.acked[topic], w.File)
	}
	awaitAcks := func() {
		ctx, cancel := context.WithTimeout(t.Context(), maxWait)
		defer cancel()
		for _, w := range writers {
			require.NoError(t, w.WaitAcked(ctx, 100), step)
		}
	}
	awaitAcks()
	f()
	awaitAcks()
	for _, w := range writers {
		require.NoError(t, w.Stop(maxWait), step)
		require.Empty(t, w.Errors(), step)
	}
	for topic, w := range writers {
		var v struct {
			Verdict            string
			Acknowledged, Lost int
		}
		require.NoError(t, json.Unmarshal(c.cordwood(append([]string{"verify", topic, "-o", "json"}, c.acked[topic]...)...), &v))
		require.Equal(t, "ok", v.Verdict, step)
		t.Logf("%s, topic %s: %d acknowledged so far, %d lost, longest gap %s", step, topic, v.Acknowledged, v.Lost,
			w.LongestGap(began).Round(time.Millisecond))
	}
}
