package e2e

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/integration/harness"
	"cordwood/transport/client"
)

// ViewTimeout bounds a request for the metadata of one node.
const ViewTimeout = time.Second

// CreateTopic creates a topic with three replicas, or with one on each node of a smaller cluster. A config is KEY=VALUE.
func (c *Cluster) CreateTopic(name string, partitions int, configs ...string) {
	c.t.Helper()
	args := []string{"topic", "create", name, "-p", fmt.Sprint(partitions), "-r", fmt.Sprint(min(3, len(c.Nodes)))}
	for _, config := range configs {
		args = append(args, "-c", config)
	}
	c.CLI(args...).RequireExit(0)
	c.AwaitTopic(name)
}

// CreateTopicOn creates a topic whose partitions have the given replicas, the preferred leader first.
func (c *Cluster) CreateTopicOn(name string, assignment [][]int32, configs ...string) {
	c.t.Helper()
	topic := client.NewTopic{Name: name, Partitions: -1, Replication: -1, Assignment: assignment}
	for _, config := range configs {
		key, value, _ := strings.Cut(config, "=")
		topic.Settings = append(topic.Settings, client.Setting{Name: key, Value: value})
	}
	ctx := Context(c.t, 15*time.Second)
	admin := c.Admin()
	defer admin.Close()
	created, err := admin.CreateTopics(ctx, []client.NewTopic{topic}, client.ChangeOptions{})
	require.NoError(c.t, err)
	require.NoError(c.t, created[0].Err)
	c.AwaitTopic(name)
	c.awaitFirstReplicas(name, assignment)
}

// awaitFirstReplicas waits for the leaders that a test expects of an assignment. On a busy machine, a disk call may have hung just when the
// topic was created. Another replica leads then, until the controller moves the leadership back.
func (c *Cluster) awaitFirstReplicas(topic string, assignment [][]int32) {
	c.t.Helper()
	if len(c.Answering()) < len(c.Nodes) {
		return
	}
	admin := sync.OnceValue(c.Admin)
	Await(c.t, LongWait, "the first replicas of "+topic, func() error {
		partitions, err := FetchPartitions(c.t.Context(), c.Nodes[0], topic)
		for i := range partitions {
			p := &partitions[i]
			if !p.Led() || p.Leader == assignment[i][0] || p.Replicas[0] != assignment[i][0] {
				continue
			}
			first, err := admin().NodeCondition(c.t.Context(), assignment[i][0])
			if err != nil || first != nil && (first.State == "well" || first.Reason == "call-hangs") {
				return Check(false, p.Leader, first, err)
			}
		}
		return err
	})
}

// AwaitTopic waits until every node that responds has a topic in its metadata.
func (c *Cluster) AwaitTopic(topic string) {
	c.t.Helper()
	c.AwaitEverywhere(topic, 30*time.Second, "the topic", func(client.Partition) bool { return true })
}

// AwaitEverywhere waits until all partitions of a topic are as wanted in the metadata of every node that responds, and returns them.
// A test needs it before a command that depends on that state, because the command may ask any node.
func (c *Cluster) AwaitEverywhere(topic string, limit time.Duration, what string,
	want func(client.Partition) bool) (partitions []client.Partition) {
	c.t.Helper()
	for _, n := range c.Answering() {
		partitions = AwaitPartitions(c.t, n, topic, limit, what, want)
	}
	return partitions
}

// DeleteTopic deletes a topic, and waits until every node that responds has applied the deletion. It compares topic IDs, because a
// running client may create a topic of the same name at once.
func (c *Cluster) DeleteTopic(topic string) {
	c.t.Helper()
	deleted, err := c.KafkaAdmin().DeleteTopic(c.t.Context(), topic)
	require.NoError(c.t, err)
	require.NotZero(c.t, deleted.ID)
	deletedID := base64.RawURLEncoding.EncodeToString(deleted.ID[:])
	for _, n := range c.Answering() {
		Await(c.t, 30*time.Second, fmt.Sprintf("the deletion of %s in the metadata of node %d", topic, n.ID), func() error {
			view, err := fetchView(c.t.Context(), n, topic)
			if errors.Is(err, kerr.UnknownTopicOrPartition) {
				return nil
			}
			if err != nil {
				return err
			}
			return Check(view.Topics[0].ID != deletedID, view.Topics[0])
		})
	}
}

// AwaitMetadata waits until every node that responds has applied the changes made so far. A command returns when one node has, and
// the next command may ask another. Nodes apply changes in order, so a temporary topic serves as the barrier.
func (c *Cluster) AwaitMetadata() {
	c.t.Helper()
	barrier := "barrier-" + rand.Text()
	c.CreateTopic(barrier, 1)
	c.DeleteTopic(barrier)
}

// Partitions returns the partitions of a topic as `cordwood topic describe` reports them, so without Info.
func (e *Endpoint) Partitions(topic string) []client.Partition {
	e.t.Helper()
	var described struct {
		Topics []struct{ Partitions []client.Partition }
	}
	e.CLI("topic", "describe", topic, "-o", "json").RequireExit(0).DecodeJSON(&described)
	require.Len(e.t, described.Topics, 1)
	return described.Topics[0].Partitions
}

// Leader returns the node that leads a partition, or nil.
func (c *Cluster) Leader(topic string, partition int) *harness.Node {
	c.t.Helper()
	return c.Node(int(c.Partitions(topic)[partition].Leader))
}

// AwaitInSync waits until every partition of a topic has a leader and a full ISR.
func (e *Endpoint) AwaitInSync(topic string) {
	e.t.Helper()
	Await(e.t, 30*time.Second, "all replicas of "+topic+" in sync", func() error {
		return every(e.Partitions(topic), func(p client.Partition) bool { return p.Leader >= 0 && len(p.ISR) == len(p.Replicas) })
	})
}

// AwaitCertified waits until no replica of a topic is untrusted.
func (c *Cluster) AwaitCertified(topic string) {
	c.t.Helper()
	AwaitPartitions(c.t, c.Answering()[0], topic, 30*time.Second, "all replicas trusted",
		func(p client.Partition) bool { return len(p.Untrusted()) == 0 })
}

// FetchPartitions asks one node, and no other, for its metadata of a topic's partitions.
func FetchPartitions(ctx context.Context, n *harness.Node, topic string) ([]client.Partition, error) {
	view, err := fetchView(ctx, n, topic)
	if err != nil {
		return nil, err
	}
	return view.Topics[0].Partitions, nil
}

// AwaitPartitions waits until all partitions of a topic are as wanted in the metadata of one node, and returns them.
func AwaitPartitions(t *testing.T, n *harness.Node, topic string, limit time.Duration, what string,
	want func(client.Partition) bool) (partitions []client.Partition) {
	t.Helper()
	Await(t, limit, fmt.Sprintf("%s in the metadata of node %d: %s", topic, n.ID, what), func() (err error) {
		partitions, err = FetchPartitions(t.Context(), n, topic)
		if err != nil {
			return err
		}
		return every(partitions, want)
	})
	return partitions
}

// Settled reports whether a partition has a leader and no change in progress.
func Settled(p client.Partition) bool { return p.Leader >= 0 && p.Transition == "" }

// AwaitFenced waits until node n is fenced in the metadata of the observer.
func AwaitFenced(t *testing.T, observer, n *harness.Node, limit time.Duration) {
	t.Helper()
	awaitNode(t, observer, n, limit, "fenced", func(state *client.Node) bool { return state.Fenced })
}

// AwaitUnfenced waits until node n is registered and not fenced in the metadata of the observer.
func AwaitUnfenced(t *testing.T, observer, n *harness.Node, limit time.Duration) {
	t.Helper()
	awaitNode(t, observer, n, limit, "unfenced", func(state *client.Node) bool { return !state.Fenced })
}

func awaitNode(t *testing.T, observer, n *harness.Node, limit time.Duration, what string, want func(*client.Node) bool) {
	t.Helper()
	Await(t, limit, fmt.Sprintf("node %d is %s in the metadata of node %d", n.ID, what, observer.ID), func() error {
		view, err := fetchView(t.Context(), observer)
		if err != nil {
			return err
		}
		state := view.Node(int32(n.ID))
		return Check(state != nil && want(state), state)
	})
}

func fetchView(ctx context.Context, n *harness.Node, topics ...string) (*client.View, error) {
	ctx, cancel := context.WithTimeout(ctx, ViewTimeout)
	defer cancel()
	view, err := client.FetchView(ctx, n.External, topics...)
	if err != nil {
		return nil, fmt.Errorf("node %d: %w", n.ID, err)
	}
	return view, nil
}

// every returns an error that shows the first partition that is not as wanted.
func every(partitions []client.Partition, want func(client.Partition) bool) error {
	if len(partitions) == 0 {
		return errors.New("the topic has no partitions")
	}
	i := slices.IndexFunc(partitions, func(p client.Partition) bool { return !want(p) })
	if i >= 0 {
		return fmt.Errorf("observed %+v", partitions[i])
	}
	return nil
}
