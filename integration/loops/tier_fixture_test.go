//go:build integration

package loops

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/partition"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// tieredCluster has a directory as its store, unless it was started with startTieredAt.
type tieredCluster struct {
	*e2e.Cluster
	t     *testing.T
	store string
}

// startTiered starts nodes that share a directory. A setting is a "key: value" of the section tier.
func startTiered(t *testing.T, nodes int, settings ...string) *tieredCluster {
	t.Helper()
	return startTieredAt(t, nodes, t.TempDir(), settings...)
}

func startTieredAt(t *testing.T, nodes int, url string, settings ...string) *tieredCluster {
	t.Helper()
	section := strings.Join(append(settings, fmt.Sprintf("url: %q", url)), ", ")
	opt := harness.Options{Settings: "tier: { " + section + " }\n"}
	opt.Settings += "storage: { retention_check_interval: 1s }\ntopics: { internal_partitions: 2 }"
	return &tieredCluster{Cluster: e2e.Start(t, nodes, opt), t: t, store: url}
}

// createTiered creates a topic whose segments close, move to the store and leave the disks within seconds. It waits until every node has
// reported the store.
func (c *tieredCluster) createTiered(topic string, partitions int, configs ...string) {
	c.t.Helper()
	args := []string{"topic", "create", topic, "-p", fmt.Sprint(partitions), "-r", fmt.Sprint(min(3, len(c.Nodes)))}
	for _, config := range append([]string{"remote.storage.enable=true", "local.retention.ms=1", "file.delete.delay.ms=0"}, configs...) {
		args = append(args, "-c", config)
	}
	e2e.Await(c.t, e2e.LongWait, "a tiered topic", func() error {
		result := c.CLI(args...)
		return e2e.Check(result.Code == 0, result)
	})
	c.AwaitTopic(topic)
}

// listOffset asks a partition's leader, and returns an error if that fails.
func (c *tieredCluster) listOffset(topic string, number int32, timestamp int64) (found kmsg.ListOffsetsResponseTopicPartition, err error) {
	query := kmsg.NewListOffsetsRequestTopicPartition()
	query.Partition, query.Timestamp = number, timestamp
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{query}}}
	err = kerr.NotLeaderForPartition
	for _, n := range c.Answering() {
		resp, requestErr := e2e.TryRequest(c.t.Context(), n, 11, req)
		if requestErr != nil {
			continue
		}
		found = resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
		if found.ErrorCode != kerr.NotLeaderForPartition.Code {
			return found, kerr.ErrorForCode(found.ErrorCode)
		}
	}
	return found, err
}

// offsetAt retries listOffset until it succeeds.
func (c *tieredCluster) offsetAt(topic string, number int32, timestamp int64) (found kmsg.ListOffsetsResponseTopicPartition) {
	c.t.Helper()
	e2e.Await(c.t, e2e.LongWait, "an offset", func() (err error) {
		found, err = c.listOffset(topic, number, timestamp)
		return err
	})
	return found
}

// awaitRemoteOnly waits until the leader's disk has nothing below offset.
func (c *tieredCluster) awaitRemoteOnly(topic string, number int32, offset int64) {
	c.t.Helper()
	e2e.Await(c.t, e2e.LongWait, fmt.Sprint("a local log start offset of ", offset), func() error {
		found, err := c.listOffset(topic, number, partition.EarliestLocalTimestamp)
		return errors.Join(err, e2e.Check(found.Offset >= offset, found.Offset))
	})
}

// fill sends values to partition 0, and waits until only the store has them.
func (c *tieredCluster) fill(topic string, values ...string) {
	c.t.Helper()
	c.Send(topic, 0, values...)
	c.awaitRemoteOnly(topic, 0, c.EndOffset(topic, 0))
}

// storedKeys returns the sorted paths of the store's files that have a suffix.
func (c *tieredCluster) storedKeys(suffix string) (paths []string) {
	c.t.Helper()
	require.NoError(c.t, filepath.WalkDir(c.store, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && strings.HasSuffix(path, suffix) {
			paths = append(paths, path)
		}
		if errors.Is(err, fs.ErrNotExist) { // deleted during the walk
			return nil
		}
		return err
	}))
	return paths
}

// fetch sends one Fetch to a node.
func (c *tieredCluster) fetch(n *harness.Node, topic string, offset int64) kmsg.FetchResponseTopicPartition {
	c.t.Helper()
	return e2e.Request(c.t, n, 12, fetchAt(topic, 0, offset, 1<<20)).(*kmsg.FetchResponse).Topics[0].Partitions[0]
}

func fetchAt(topic string, number int32, offset int64, maxBytes int32) *kmsg.FetchRequest {
	query := kmsg.NewFetchRequestTopicPartition()
	query.Partition, query.FetchOffset, query.PartitionMaxBytes = number, offset, maxBytes
	req := kmsg.NewPtrFetchRequest()
	req.MinBytes, req.MaxWaitMillis = 1, 500
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{query}}}
	return req
}
