//go:build integration && linux

package loops

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

var oldNodeMB = flag.Int64("old-node-mb", 2000, "megabytes of records that TestOldLargeNode writes to its larger node")

const (
	oldNodeSegments = 2500 // of the larger node, before compaction
	oldNodeEpochs   = 20
	oldPartitions   = 4 // of each topic
	oldValueBytes   = 4 << 10
	oldBatchBytes   = 64 << 10
	oldTxnBytes     = 1 << 20

	// recentBytes are written just before a crash. Recovery may read them once to find the log end, and again for indexes and producers.
	recentBytes = 16 << 20

	// The allowances for reads. docs/operate/sizing.md states them.
	cleanStartPerSegment = 8 << 10
	crashStartPerSegment = 2 * oldBatchBytes
	seekPerSegment       = 8 * oldBatchBytes
	readsOfAnyStart      = 4 << 20
	readsOfRecentBytes   = 4 * recentBytes
	readsOfASecondSeek   = oldPartitions * 3 << 20

	// A power loss soon after a roll can take the end of the sealed segment. Recovery may copy that one aside, and then reads it for its
	// index, its producers and its uncommitted markers.
	readsOfATornSegment = 4
)

// oldTopics divide the records. The segments of "wide" have the default size, so that its active ones are large.
var oldTopics = map[string]float64{"events": 0.5, "orders": 0.2, "table": 0.1, "wide": 0.2}

// oldNode is a broker on a volume of its own, beside a controller that holds none of its topics.
type oldNode struct {
	*harness.Node
	t    *testing.T
	c    *e2e.Cluster
	keys int // of the table so far
}

// work is what a step has cost a node.
type work struct {
	read int64
	took time.Duration
}

func (w work) String() string {
	return fmt.Sprintf("%.1f MB, %.2f s", float64(w.read)/1e6, w.took.Seconds())
}

type oldNodeFigures struct {
	bytes, segments, memory                     int64
	tornBytes                                   int64 // of the sealed segments whose end the power loss has taken
	stop, kill, powerLoss, firstSeek, otherSeek work
	newReplica                                  work
}

// Costs that grow with a node's age are invisible in young logs, and times depend on the machine. So this counts the bytes that are read.
func TestOldLargeNode(t *testing.T) {
	e2e.OptIn(t, "old-node")
	large := *oldNodeMB * 1e6
	segmentBytes := max(large/oldNodeSegments, 1<<20)
	table := NewTable("file system", "MB", "segments", "start after a stop", "after a kill", "after a power loss", "torn, MB",
		"first seek", "second seek", "new replica", "memory, MB")
	defer table.Print(os.Stdout)
	measure := func(fileSystem string, bytes int64) (f oldNodeFigures) {
		passed := t.Run(fmt.Sprint(fileSystem, " with ", bytes/1e6, " MB"), func(t *testing.T) {
			f = newOldNode(t, fileSystem, bytes, segmentBytes).measure()
			table.Add(fileSystem, f.bytes/1e6, f.segments, f.stop, f.kill, f.powerLoss, f.tornBytes/1e6, f.firstSeek, f.otherSeek, f.newReplica,
				f.memory/1e6)
			crashAllowance := readsOfAnyStart + readsOfRecentBytes + f.segments*crashStartPerSegment
			require.Less(t, f.stop.read, readsOfAnyStart+f.segments*cleanStartPerSegment, "after a stop")
			require.Less(t, f.kill.read, crashAllowance, "after a kill")
			require.Less(t, f.powerLoss.read, crashAllowance+readsOfATornSegment*f.tornBytes, "after a power loss")
			require.Less(t, f.firstSeek.read, readsOfASecondSeek+f.segments*seekPerSegment, "the first seek")
			require.Less(t, f.otherSeek.read, int64(readsOfASecondSeek), "the second seek")
			require.Less(t, f.newReplica.read, 4*f.bytes, "the leader verifies each byte, reads ahead, and sends it")
		})
		require.True(t, passed)
		return f
	}
	measure("ext4", large/10)
	tenth, whole := measure("xfs", large/10), measure("xfs", large)
	growth := 2 * float64(whole.bytes) / float64(tenth.bytes) // a segment's share varies with the batches at its end
	for what, both := range map[string][2]int64{
		"stop": {tenth.stop.read, whole.stop.read}, "kill": {tenth.kill.read, whole.kill.read},
		"power loss": {tenth.powerLoss.read, whole.powerLoss.read}, "first seek": {tenth.firstSeek.read, whole.firstSeek.read},
		"new replica": {tenth.newReplica.read, whole.newReplica.read}, "memory": {tenth.memory, whole.memory},
	} {
		require.Less(t, float64(both[1]), growth*float64(both[0]), "%s grows faster than the data", what)
	}
}

// newOldNode writes about so many bytes, in many leader epochs, and waits until they are compacted and on the disk.
func newOldNode(t *testing.T, fileSystem string, bytes, segmentBytes int64) *oldNode {
	c := e2e.Prepare(t, 2, harness.Options{Production: true, Roles: map[int]string{2: "broker"}, NodeSettings: func(node int) string {
		if node == 1 { // it would remember every producer of the replicas that it gets
			return ""
		}
		return "storage: { compaction_rate: 0, scrub_period: 0s, producer_id_expiration: 20s }"
	}})
	n := &oldNode{Node: c.Node(2), t: t, c: c}
	require.True(t, mountVolume(t, c, n.Node, bytes*3/2+4<<30, "mkfs."+fileSystem), "this test needs root and mkfs.%s", fileSystem)
	c.StartAll(time.Minute)
	for topic := range oldTopics {
		configs := map[string][]string{"table": {"cleanup.policy=compact", "min.cleanable.dirty.ratio=0.3"}}[topic]
		if topic != "wide" {
			configs = append(configs, fmt.Sprint("segment.bytes=", segmentBytes))
		}
		assignment := make([][]int32, oldPartitions)
		for p := range assignment {
			assignment[p] = []int32{int32(n.ID)}
		}
		c.CreateTopicOn(topic, assignment, configs...)
	}
	for range oldNodeEpochs {
		e2e.StopNodes(t, n.Node)
		n.start()
		n.write(bytes / oldNodeEpochs)
	}
	e2e.Await(t, 30*time.Minute, "the table is compacted", func() error {
		backlog := e2e.Metric(t, n.Node, "cordwood_compaction_backlog_bytes")
		return e2e.Check(backlog == 0, backlog)
	})
	return n
}

// start returns what the node has done until it serves every partition.
func (n *oldNode) start() work {
	began := time.Now()
	require.NoError(n.t, n.Start())
	require.NoError(n.t, n.WaitReady(e2e.Context(n.t, 30*time.Minute)))
	e2e.Await(n.t, e2e.LongWait, "the node serves its partitions", func() error {
		ends, err := n.c.KafkaAdmin().ListEndOffsets(n.t.Context(), "events", "orders", "table", "wide")
		if err != nil {
			return err
		}
		return ends.Error()
	})
	return work{n.bytesRead(), time.Since(began)}
}

// procField returns a number from a file in /proc about a node's process.
func procField(t *testing.T, n *harness.Node, file, name string) int64 {
	_, rest, _ := strings.Cut(e2e.ReadFile(t, fmt.Sprintf("/proc/%d/%s", n.Pid(), file)), name)
	value, err := strconv.ParseInt(strings.Fields(rest)[0], 10, 64)
	require.NoError(t, err)
	return value
}

func (n *oldNode) bytesRead() int64 { return procField(n.t, n.Node, "io", "rchar:") }

func (n *oldNode) costOf(step func()) work {
	began, before := time.Now(), n.bytesRead()
	step()
	return work{n.bytesRead() - before, time.Since(began)}
}

// write divides bytes among the topics, with new producers. Every fourth transaction aborts, and each key of the table is written twice.
func (n *oldNode) write(bytes int64) {
	t, value := n.t, make([]byte, oldValueBytes)
	options := []kgo.Opt{kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(oldBatchBytes)}
	plain := n.c.ManualClient(options...)
	defer plain.Close()
	transactional := n.c.ManualClient(append(options, kgo.TransactionalID(fmt.Sprint("orders-", n.keys)))...)
	defer transactional.Close()
	for topic, share := range oldTopics {
		for left, round := int(share*float64(bytes))/oldValueBytes, 0; left > 0; round++ {
			records := make([]*kgo.Record, min(left, oldTxnBytes/oldValueBytes))
			left -= len(records)
			for i := range records {
				records[i] = &kgo.Record{Topic: topic, Partition: int32(i / 2 % oldPartitions), Value: value}
				if topic == "table" {
					records[i].Key = strconv.AppendInt(nil, int64(n.keys/2), 10)
					n.keys++
				}
			}
			if topic != "orders" {
				require.NoError(t, plain.ProduceSync(t.Context(), records...).FirstErr())
				continue
			}
			require.NoError(t, transactional.BeginTransaction())
			require.NoError(t, transactional.ProduceSync(t.Context(), records...).FirstErr())
			require.NoError(t, transactional.EndTransaction(t.Context(), round%4 != 0))
		}
	}
}

// age makes the node one whose files the kernel has long since written, and which has just begun a leader epoch.
func (n *oldNode) age() work {
	e2e.StopNodes(n.t, n.Node)
	e2e.Exec(n.t, "sync", "--file-system", n.DataDir())
	return n.start()
}

// crashUnderLoad kills the node right after a write, and seconds after a checkpoint of others. Then it calls aftermath, and starts it.
func (n *oldNode) crashUnderLoad(aftermath func()) work {
	n.age()
	synced := n.c.EndOffset("wide", 0)
	n.write(recentBytes / 2)
	written := time.Now()
	e2e.Await(n.t, e2e.LongWait, "a checkpoint", func() error {
		info, err := os.Stat(filepath.Join(n.DataDir(), "cordwood-checkpoint"))
		require.NoError(n.t, err)
		return e2e.Check(info.ModTime().After(written), info.ModTime())
	})
	n.write(recentBytes / 2)
	require.NoError(n.t, n.Kill())
	aftermath()
	start := n.start()
	require.GreaterOrEqual(n.t, n.c.EndOffset("wide", 0), synced)
	return start
}

// activeSegments returns the path of each partition's last segment, by its directory.
func (n *oldNode) activeSegments() map[string]string {
	segments, err := filepath.Glob(filepath.Join(n.DataDir(), "*", "*.log"))
	require.NoError(n.t, err)
	active := map[string]string{}
	for _, name := range segments { // in the order of their base offsets
		active[filepath.Dir(name)] = name
	}
	return active
}

// tornBytes returns the size of the segments that were sealed before a power loss, and are active again.
func (n *oldNode) tornBytes(activeBefore map[string]string) (bytes int64) {
	for dir, name := range n.activeSegments() {
		if name >= activeBefore[dir] {
			continue
		}
		info, err := os.Stat(name)
		require.NoError(n.t, err)
		bytes += info.Size()
	}
	return bytes
}

// seek asks for the first record after a time in each partition of the largest topic.
func (n *oldNode) seek(after time.Time, want kadm.ListedOffsets) work {
	return n.costOf(func() {
		found, err := n.c.KafkaAdmin().ListOffsetsAfterMilli(n.t.Context(), after.UnixMilli(), "events")
		require.NoError(n.t, err)
		require.NoError(n.t, found.Error())
		for partition, end := range want["events"] {
			require.Equal(n.t, end.Offset, found["events"][partition].Offset)
		}
	})
}

// copyAll gives the other node a replica of everything, once this one has forgotten its producers.
func (n *oldNode) copyAll() work {
	t, other := n.t, n.c.Node(1)
	producers := func(admin *kadm.Client) (count int) {
		described, err := admin.DescribeProducers(t.Context(), kadm.TopicsSet{"events": {0: {}}, "orders": {0: {}}, "table": {0: {}}})
		require.NoError(t, err)
		described.EachPartition(func(p kadm.DescribedProducersPartition) {
			require.NoError(t, p.Err)
			count += len(p.ActiveProducers)
		})
		return count
	}
	n.write(recentBytes)
	e2e.AwaitEqual(t, 0, func() int { return producers(n.c.KafkaAdmin()) })
	var moves kadm.AlterPartitionAssignmentsReq
	for topic := range oldTopics {
		for p := range int32(oldPartitions) {
			moves.Assign(topic, p, []int32{int32(other.ID), int32(n.ID)})
		}
	}
	copied := n.costOf(func() {
		responses, err := n.c.KafkaAdmin().AlterPartitionAssignments(t.Context(), moves)
		require.NoError(t, err)
		require.NoError(t, responses.Error())
		for topic := range oldTopics {
			e2e.AwaitPartitions(t, other, topic, time.Hour, "the new replica is in sync", func(p client.Partition) bool { return len(p.ISR) == 2 })
		}
	})
	e2e.StopNodes(t, n.Node)
	for topic := range oldTopics {
		e2e.AwaitPartitions(t, other, topic, e2e.LongWait, "it leads", func(p client.Partition) bool { return p.Leader == int32(other.ID) })
	}
	require.Zero(t, producers(n.c.KafkaAdmin()), "producers on the new replica")
	return copied
}

func (n *oldNode) measure() (f oldNodeFigures) {
	t := n.t
	ends, err := n.c.KafkaAdmin().ListEndOffsets(t.Context(), "events")
	require.NoError(t, err)
	seekTo := time.Now()
	n.write(recentBytes / 4)

	f.stop = n.age()
	f.memory = procField(t, n.Node, "status", "RssAnon:") << 10
	f.firstSeek = n.seek(seekTo, ends)
	f.otherSeek = n.seek(seekTo, ends)
	f.kill = n.crashUnderLoad(func() {})
	var activeBefore map[string]string
	f.powerLoss = n.crashUnderLoad(func() {
		activeBefore = n.activeSegments()
		failVolume(t, n.Node)
		e2e.Exec(t, "mount", "-o", "loop", image(n.Node), n.DataDir())
	})
	f.tornBytes = n.tornBytes(activeBefore)
	segments, err := filepath.Glob(filepath.Join(n.DataDir(), "*", "*.log"))
	require.NoError(t, err)
	for _, name := range segments {
		info, err := os.Stat(name)
		require.NoError(t, err)
		f.bytes += info.Size()
		f.segments++
	}
	f.newReplica = n.copyAll()
	return f
}
