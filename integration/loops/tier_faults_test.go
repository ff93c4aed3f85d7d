//go:build integration && linux

package loops

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/fsm/partition"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

// tieredOnMounts is a cluster whose nodes each reach the store through a symbolic link.
type tieredOnMounts struct {
	*tieredCluster
	links string
}

func startTieredOnMounts(t *testing.T, nodes int, opt harness.Options) tieredOnMounts {
	c := tieredOnMounts{&tieredCluster{t: t, store: t.TempDir()}, t.TempDir()}
	for id := 1; id <= nodes; id++ {
		c.mount(id, c.store)
	}
	opt.Settings += "storage: { retention_check_interval: 1s }\ntopics: { internal_partitions: 2 }"
	opt.NodeSettings = func(id int) string { return fmt.Sprintf("tier: { url: %s/%d, timeout: 2s }", c.links, id) }
	c.Cluster = e2e.Start(t, nodes, opt)
	return c
}

// mount changes the directory that a node takes for the store.
func (c tieredOnMounts) mount(node int, dir string) {
	next := filepath.Join(c.links, "next")
	require.NoError(c.t, os.Symlink(dir, next))
	require.NoError(c.t, os.Rename(next, filepath.Join(c.links, fmt.Sprint(node))))
}

// hang gives a node a store in which every existing key blocks its reader, like a network file system whose server is gone.
func (c tieredOnMounts) hang(node int) {
	dir := c.t.TempDir()
	for _, key := range c.storedKeys("") {
		pipe := filepath.Join(dir, strings.TrimPrefix(key, c.store))
		require.NoError(c.t, os.MkdirAll(filepath.Dir(pipe), 0o700))
		require.NoError(c.t, syscall.Mkfifo(pipe, 0o600))
	}
	c.mount(node, dir)
}

// KAFKA-19995 and KAFKA-16948: the lag metrics miss failing uploads, or stay up on a former leader. One node's store hangs.
func TestTierSurvivesOneNodeWithoutTheStore(t *testing.T) {
	e2e.OptIn(t, "tiering")
	c := startTieredOnMounts(t, 3, harness.Options{})
	c.createTiered("orders", 1)
	c.fill("orders", "a")
	broken := c.Others(c.Leader("orders", 0))[0]
	healthy := c.Others(broken)[0]
	c.hang(broken.ID)
	c.awaitHealth(0, client.TierStoreUnavailable)
	c.fill("orders", "b")
	tailing := c.consumerAt("orders", 1)
	require.Equal(t, []string{"b"}, poll(t, tailing, 1))

	c.elect("orders", broken)
	c.Send("orders", 0, "c")
	require.Equal(t, []string{"c"}, poll(t, tailing, 1), "the consumer validates its epoch without the store")
	cold := c.consumerAt("orders", 0)
	e2e.AwaitEqual(t, kerr.KafkaStorageError.Code, func() int16 { return c.fetch(broken, "orders", 0).ErrorCode })
	e2e.AwaitEqual(t, true, func() bool { return e2e.Metric(t, broken, "cordwood_tier_pending_seconds") > 0 })
	require.Positive(t, e2e.Metric(t, broken, "cordwood_tier_pending_bytes"))
	require.Contains(t, c.CLI("health").Stdout, fmt.Sprintf("node %d has been unable to use the object store", broken.ID))

	c.elect("orders", healthy)
	require.Equal(t, []string{"a", "b", "c"}, poll(t, cold, 3))
	c.awaitRemoteOnly("orders", 0, 3)
	for _, gauge := range []string{"pending_bytes", "pending_seconds", "unreadable_partitions"} {
		e2e.AwaitEqual(t, 0, func() float64 { return c.MetricSum("cordwood_tier_" + gauge) })
	}
	require.Zero(t, e2e.Metric(t, broken, "cordwood_tier_remote_bytes"))
	require.Equal(t, segmentName(1), localSegments(t, broken, "orders")[0], "it deletes nothing meanwhile")

	c.mount(broken.ID, c.store)
	c.awaitHealth(0, "")
	e2e.AwaitEqual(t, []string{segmentName(3)}, func() []string { return localSegments(t, broken, "orders") })
	c.DeleteTopic("orders")
	e2e.AwaitEqual(t, 0, func() float64 { return c.MetricSum("cordwood_tier_remote_bytes") })
	e2e.AwaitEqual(t, 1, func() int { return len(c.storedKeys("")) })
}

// Issue 820 of Aiven's plugin for Kafka: uploads that never return.
func TestTierUploadsOtherPartitionsWhileSomeHang(t *testing.T) {
	e2e.OptIn(t, "tiering")
	const hanging = 8
	c := startTieredOnS3(t, 1, "timeout: 1h")
	c.createTiered("stuck", hanging)
	c.fill("stuck", "a")
	prefix := path.Dir(path.Dir(c.keys(".object")[0]))
	var hung atomic.Int64
	c.fault.Store(new(when(s3Request(http.MethodPut, prefix), -1, func(w http.ResponseWriter, r *http.Request, forward http.Handler) {
		hung.Add(1)
		stall(w, r, forward)
	})))
	for number := range int32(hanging) {
		c.Send("stuck", number, "b")
	}
	e2e.AwaitEqual(t, true, func() bool { return hung.Load() >= 4 })
	c.createTiered("orders", 1)
	c.fill("orders", "uploaded")
}

func TestTierHealthReportsAStalledUpload(t *testing.T) {
	e2e.OptIn(t, "tiering")
	e2e.Parallel(t) // it is idle for ten minutes
	c := startTieredOnS3(t, 1, "timeout: 1h")
	c.createTiered("orders", 1)
	c.fault.Store(new(when(s3Request(http.MethodPut, ".object"), -1, stall)))
	c.Send("orders", 0, "a")
	for deadline := time.Now().Add(11 * time.Minute); e2e.Metric(t, c.Nodes[0], "cordwood_tier_pending_seconds") <= 600; {
		require.True(t, time.Now().Before(deadline))
		time.Sleep(5 * time.Second)
	}
	c.awaitHealth(0, client.TierUploadsStalled)
	require.Contains(t, c.CLI("health").Stdout, "orders/0: no upload has completed for 10m")
	c.fault.Store(nil)
	c.restart()
	c.awaitRemoteOnly("orders", 0, 1)
	c.awaitHealth(0, "")
}

// Every request takes longer than a lookup waits, and than a Fetch does.
func TestTierServesConsumersFromASlowStore(t *testing.T) {
	e2e.OptIn(t, "tiering")
	c := startTieredOnS3(t, 1)
	c.createTiered("orders", 1, "retention.ms=-1")
	for _, ts := range []int64{1000, 2000} {
		c.sendAt("orders", ts)
		c.awaitRemoteOnly("orders", 0, c.EndOffset("orders", 0))
	}
	c.fault.Store(new(s3Fault(func(w http.ResponseWriter, r *http.Request, forward http.Handler) {
		time.Sleep(2500 * time.Millisecond)
		forward.ServeHTTP(w, r)
	})))
	c.restart()
	at := map[string]map[int32]kgo.Offset{"orders": {0: kgo.NewOffset().AfterMilli(1500)}}
	require.Equal(t, []string{"2000"}, poll(t, c.ManualClient(kgo.ConsumePartitions(at)), 1))
	require.Equal(t, []string{"1000", "2000"}, poll(t, c.consumerAt("orders", 0), 2))
}

// KAFKA-16105: replicas wait for ever for the producer state at the remote end.
func TestTierRepairReleasesReplicasThatWaitForALostObject(t *testing.T) {
	e2e.OptIn(t, "tiering")
	c := startTiered(t, 3)
	c.createTiered("orders", 1, "min.insync.replicas=1")
	c.move("orders", "1,2")
	c.fill("orders", "a")
	e2e.StopNodes(t, c.Node(2))
	c.fill("orders", "b")
	c.fill("orders", "c")
	e2e.StopNodes(t, c.Node(1))
	last := c.storedKeys(".object")[2]
	away := filepath.Join(t.TempDir(), "away")
	require.NoError(t, os.Rename(last, away))
	e2e.StartNode(t, c.Node(2))
	c.elect("orders", c.Node(2), "--unclean", "--accept-loss", "0")

	e2e.Await(t, e2e.LongWait, "health names the object and the remedy", func() error {
		r := c.CLI("health")
		named := strings.Contains(r.Stdout, client.TierUnreadable) && strings.Contains(r.Stdout, filepath.Base(last))
		return e2e.Check(named && strings.Contains(r.Stdout, "cordwood tier check --repair"), r)
	})
	_, kinds := c.check(20, "")
	require.Equal(t, []string{"snapshot-lost", "object-missing"}, kinds)
	result, kinds := c.check(20, "--repair")
	require.Contains(t, result.Repaired, "without the producer state")
	require.Equal(t, []string{"object-missing"}, kinds)

	c.move("orders", "2,3") // a follower needs no new upload either
	c.Send("orders", 0, "d")
	require.Equal(t, []string{"a", "b"}, poll(t, c.consumerAt("orders", 0), 2), "the older objects stay")
	require.NoError(t, os.Rename(away, last))
	require.Equal(t, []string{"0:a", "1:b", "2:c", "3:d"}, c.CommittedValues("orders"))
	c.check(0, "--deep")
}

// deafConn discards what it receives while deaf is set, and then fails.
type deafConn struct {
	net.Conn
	deaf       *atomic.Bool
	disconnect <-chan struct{}
}

func (c deafConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.deaf.Load() {
		<-c.disconnect
		return 0, net.ErrClosed
	}
	return n, err
}

func TestTierDeduplicatesEveryBatchInFlightAfterAMove(t *testing.T) {
	e2e.OptIn(t, "tiering")
	c := startTiered(t, 3)
	c.createTiered("orders", 1, "min.insync.replicas=1")
	c.move("orders", "1")
	var deaf atomic.Bool
	disconnect := make(chan struct{})
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		return deafConn{conn, &deaf, disconnect}, err
	}
	producer := c.ManualClient(kgo.Dialer(dial), kgo.ProducerLinger(0), kgo.RequestTimeoutOverhead(5*time.Minute))
	e2e.SendBatch(t, producer, "orders", 0, "0") // only then does it send several batches at once
	deaf.Store(true)
	want, offsets := []string{"0:0"}, make(chan int64, 3)
	for i := int64(1); i <= 3; i++ {
		want = append(want, fmt.Sprint(i, ":", i))
		producer.Produce(t.Context(), &kgo.Record{Topic: "orders", Value: fmt.Append(nil, i)}, func(r *kgo.Record, err error) {
			assert.NoError(t, err)
			offsets <- r.Offset
		})
		e2e.AwaitEqual(t, i+1, func() int64 { return c.offsetAt("orders", 0, partition.LatestTimestamp).Offset })
	}
	c.awaitRemoteOnly("orders", 0, 4)
	c.move("orders", "2")
	deaf.Store(false)
	close(disconnect)
	var acknowledged []int64
	for range 3 {
		acknowledged = append(acknowledged, e2e.Receive(t, e2e.LongWait, offsets, "an acknowledgement"))
	}
	require.Equal(t, want, c.CommittedValues("orders"))
	require.Equal(t, []int64{1, 2, 3}, acknowledged)
}
