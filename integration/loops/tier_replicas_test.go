//go:build integration

package loops

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/fsm/partition"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

// localSegments returns the names of a node's segment files of partition 0.
func localSegments(t *testing.T, n *harness.Node, topic string) (names []string) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(n.DataDir(), topic+"-0", "*.log"))
	require.NoError(t, err)
	for _, path := range paths {
		names = append(names, filepath.Base(path))
	}
	return names
}

func segmentName(base int64) string { return fmt.Sprintf("%020d.log", base) }

// awaitOnlySegment waits until every node has just the segment that begins at base. awaitRemoteOnly waits for the leader alone.
func (c *tieredCluster) awaitOnlySegment(topic string, base int64) {
	c.t.Helper()
	for _, n := range c.Nodes {
		e2e.AwaitEqual(c.t, []string{segmentName(base)}, func() []string { return localSegments(c.t, n, topic) })
	}
}

// elect makes a node lead partition 0.
func (c *tieredCluster) elect(topic string, n *harness.Node, flags ...string) {
	c.t.Helper()
	electLeader(c.t, c.Cluster, topic, 0, n, flags...)
}

func (c *tieredCluster) move(topic, target string) {
	c.t.Helper()
	c.CLI("partition", "move", topic+"/0", "--to", target).RequireExit(0)
	c.AwaitEverywhere(topic, e2e.LongWait, "the move", func(p client.Partition) bool {
		return e2e.Settled(p) && list(p.Replicas) == target
	})
}

func TestTierReassignmentCopiesOnlyWhatIsNotUploaded(t *testing.T) {
	e2e.OptIn(t, "tiering")
	c := startTiered(t, 3)
	c.createTiered("orders", 1, "min.insync.replicas=1")
	c.move("orders", "1")
	c.fill("orders", "a", "b", "c")
	c.AlterConfig("orders", "local.retention.ms", "-2")
	c.AlterConfig("orders", "segment.ms", "100")
	c.Send("orders", 0, "d", "e")
	e2e.AwaitEqual(t, 4, func() int64 { return c.offsetAt("orders", 0, partition.LatestTieredTimestamp).Offset })
	c.AlterConfig("orders", "remote.log.copy.disable", "true")
	c.AwaitMetadata()
	c.Send("orders", 0, "f")
	require.Equal(t, segmentName(3), localSegments(t, c.Node(1), "orders")[0])

	c.move("orders", "2")
	require.Equal(t, segmentName(5), localSegments(t, c.Node(2), "orders")[0])
	require.Equal(t, []string{"0:a", "1:b", "2:c", "3:d", "4:e", "5:f"}, c.CommittedValues("orders"))
	require.Equal(t, int64(0), c.offsetAt("orders", 0, partition.EarliestTimestamp).Offset)
	producers, err := c.KafkaAdmin().DescribeProducers(t.Context(), map[string]map[int32]struct{}{"orders": {0: {}}})
	require.NoError(t, err)
	var lastSequences int
	for _, p := range producers.SortedProducers() {
		lastSequences += int(p.LastSequence) + 1
	}
	require.Equal(t, 6, lastSequences, "the new leader knows the producers of the records that it never held")
}

func TestTierUncleanLeaderContinuesAtRemoteEnd(t *testing.T) {
	e2e.OptIn(t, "tiering")
	c := startTiered(t, 3)
	c.createTiered("orders", 1, "min.insync.replicas=1")
	c.move("orders", "1,2")
	c.fill("orders", "a")
	e2e.StopNodes(t, c.Node(2))
	c.fill("orders", "b", "c")
	e2e.StopNodes(t, c.Node(1))
	e2e.StartNode(t, c.Node(2))
	c.elect("orders", c.Node(2), "--unclean", "--accept-loss", "0")
	c.Send("orders", 0, "d")
	want := []string{"0:a", "1:b", "2:c", "3:d"}
	require.Equal(t, want, c.CommittedValues("orders"))

	e2e.StartNode(t, c.Node(1))
	c.AwaitInSync("orders")
	c.elect("orders", c.Node(1))
	require.Equal(t, want, c.CommittedValues("orders"))
}

// The second unclean leader has a longer log than the store, with other records.
func TestTierDivergentLeaderAdoptsTheRemoteEpochs(t *testing.T) {
	e2e.OptIn(t, "tiering")
	c := startTiered(t, 3)
	c.createTiered("orders", 1, "min.insync.replicas=1")
	c.move("orders", "1,2")
	c.fill("orders", "a")
	c.AlterConfig("orders", "local.retention.ms", "-2")
	c.AwaitMetadata()
	replace := func(stopped, next *harness.Node) {
		e2e.StopNodes(t, stopped)
		e2e.StartNode(t, next)
		c.elect("orders", next, "--unclean", "--accept-loss", "0")
	}
	e2e.StopNodes(t, c.Node(2))
	c.Send("orders", 0, "lost", "lost", "lost", "lost")
	lostEpoch := c.offsetAt("orders", 0, partition.LatestTimestamp).LeaderEpoch
	replace(c.Node(1), c.Node(2))
	c.AlterConfig("orders", "local.retention.ms", "1")
	c.fill("orders", "b")
	c.fill("orders", "c")
	replace(c.Node(2), c.Node(1))
	c.Send("orders", 0, "d")
	require.Equal(t, []string{"0:a", "1:b", "2:c", "3:d"}, c.CommittedValues("orders"))

	consumer := c.ManualClient(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{
		"orders": {0: kgo.NewOffset().At(3).WithEpoch(lostEpoch)},
	}))
	var loss *kgo.ErrDataLoss
	require.ErrorAs(t, consumer.PollFetches(e2e.Context(t, e2e.LongWait)).Err(), &loss)
	require.EqualValues(t, 1, loss.ResetTo)
}

func TestTierServesAConsumerWhoseRackHasAFollower(t *testing.T) {
	e2e.OptIn(t, "tiering")
	c := &tieredCluster{t: t, store: t.TempDir()}
	c.Cluster = e2e.Start(t, 3, harness.Options{Rack: func(node int) string { return fmt.Sprint("rack", node) }, Settings: fmt.Sprintf(
		"tier: { url: %q }\nreplication: { replica_selector: rack }\nstorage: { retention_check_interval: 1s }", c.store)})
	c.createTiered("orders", 1)
	follower := c.Others(c.Leader("orders", 0))[0]
	c.fill("orders", "remote")
	e2e.AwaitEqual(t, []string{segmentName(1)}, func() []string { return localSegments(t, follower, "orders") })
	c.AlterConfig("orders", "local.retention.ms", "-2")
	c.AwaitMetadata()
	c.Send("orders", 0, "local")
	consumer := c.consumerAt("orders", 0, kgo.Rack(fmt.Sprint("rack", follower.ID)))
	for range 3 { // it seeks back while it reads from the follower
		require.Equal(t, []string{"remote", "local"}, poll(t, consumer, 2))
		consumer.SetOffsets(map[string]map[int32]kgo.EpochOffset{"orders": {0: {Epoch: -1}}})
	}
}

func TestTierIsEnabledAndDisabledOnALiveTopic(t *testing.T) {
	e2e.OptIn(t, "tiering")
	c := startTiered(t, 3)
	c.createTiered("other", 1) // waits for the store
	c.CreateTopic("orders", 1, "local.retention.ms=1")
	c.Send("orders", 0, "a", "b", "c")
	c.DeleteRecords("orders", 0, 1)
	c.AlterConfig("orders", "remote.storage.enable", "true")
	c.fill("orders", "d")
	c.awaitOnlySegment("orders", 4)
	require.Equal(t, []string{"1:b", "2:c", "3:d"}, c.CommittedValues("orders"))
	c.AlterConfig("orders", "local.retention.ms", "-2")
	c.AwaitMetadata()
	c.Send("orders", 0, "e")

	refused := c.CLI("topic", "alter", "orders", "-c", "remote.storage.enable=false")
	require.Contains(t, refused.Output(), "remote.log.delete.on.disable")
	c.AlterConfig("orders", "remote.log.delete.on.disable", "true")
	c.AlterConfig("orders", "remote.storage.enable", "false")
	e2e.Await(t, e2e.LongWait, "an empty store", func() error {
		left := slices.Concat(c.storedKeys(".object"), c.storedKeys(".manifest"))
		return e2e.Check(len(left) == 0, left)
	})
	for _, n := range c.Nodes {
		c.elect("orders", n)
		require.Equal(t, []string{"4:e"}, c.CommittedValues("orders"))
	}
}

// No disk holds more than one round, so the log is ten times what the nodes ever needed.
func TestTierOutlivesEveryDisk(t *testing.T) {
	e2e.OptIn(t, "tiering")
	const rounds, records, recordBytes = 10, 200, 10 << 10
	c := startTiered(t, 3)
	c.createTiered("orders", 1, "segment.bytes=1048576")
	padding := make([]byte, recordBytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(padding) // it never fails
	producer := c.ManualClient()
	var want []string
	for range rounds {
		var batch []*kgo.Record
		for range records {
			want = append(want, fmt.Sprintf("%d:%020d", len(want), len(want)))
			batch = append(batch, &kgo.Record{Topic: "orders", Value: append(fmt.Appendf(nil, "%020d", len(want)-1), padding...)})
		}
		require.NoError(t, producer.ProduceSync(t.Context(), batch...).FirstErr())
		c.awaitOnlySegment("orders", int64(len(want)))
	}
	for _, n := range c.Nodes {
		e2e.StopNodes(t, n)
		require.NoError(t, n.Wipe())
		e2e.StartNode(t, n)
		c.AwaitInSync("orders")
		c.AwaitCertified("orders")
	}
	require.Equal(t, want, c.CommittedValues("orders"))
}
