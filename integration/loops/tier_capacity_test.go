//go:build integration && linux

package loops

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// numberedValue returns the incompressible value of the nth record of a partition.
func numberedValue(partition int32, n int64, size int) []byte {
	var seed [32]byte
	binary.BigEndian.PutUint32(seed[:], uint32(partition))
	binary.BigEndian.PutUint64(seed[4:], uint64(n))
	value := make([]byte, size)
	_, _ = rand.NewChaCha8(seed).Read(value) // it never fails
	return value
}

// The producer is not paced: only the nodes' own protection keeps the volumes from filling up.
func TestTierHoldsTenTimesTheCapacityOfAllVolumes(t *testing.T) {
	e2e.OptIn(t, "tiering")
	const (
		nodes, partitions, volumeBytes = 3, 2, 96 << 20
		recordBytes                    = 64 << 10
		records                        = 10 * nodes * volumeBytes / recordBytes / partitions // of each partition
	)
	store := t.TempDir()
	settings := fmt.Sprintf("tier: { url: %q }\n", store) + "topics: { internal_partitions: 2 }\n" +
		"storage: { retention_check_interval: 200ms, disk_stop: 32MiB, reserve_file: 4MiB }"
	c := &tieredCluster{Cluster: e2e.Prepare(t, nodes, harness.Options{Settings: settings, Production: true}), t: t, store: store}
	if !volumes(t, c.Cluster, volumeBytes) {
		t.Skip("SKIPPED: needs volumes")
	}
	c.StartAll(e2e.LongWait)
	c.createTiered("orders", partitions, "segment.bytes=4194304")

	ctx := e2e.Context(t, 15*time.Minute)
	producer := c.ManualClient(kgo.MaxBufferedBytes(16<<20), kgo.ProducerBatchCompression(kgo.NoCompression()))
	var failure atomic.Pointer[error]
	for n := range int64(records) {
		for p := range int32(partitions) {
			r := &kgo.Record{Topic: "orders", Partition: p, Value: numberedValue(p, n, recordBytes)}
			producer.Produce(ctx, r, func(_ *kgo.Record, err error) {
				if err != nil {
					failure.CompareAndSwap(nil, &err)
				}
			})
		}
	}
	require.NoError(t, producer.Flush(ctx))
	if err := failure.Load(); err != nil {
		require.NoError(t, *err)
	}

	for _, n := range c.Nodes {
		e2e.StopNodes(t, n)
		replaceVolume(t, n)
		e2e.StartNode(t, n)
		c.AwaitInSync("orders")
		c.AwaitCertified("orders")
	}

	consumer := c.Client(kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	var read [partitions]int64
	for read != [partitions]int64{records, records} {
		fetches := consumer.PollFetches(ctx)
		require.NoError(t, fetches.Err(), "after %v records", read)
		for r := range fetches.RecordsAll() {
			require.Equal(t, numberedValue(r.Partition, read[r.Partition], recordBytes), r.Value, "partition %d, offset %d", r.Partition, r.Offset)
			read[r.Partition]++
		}
	}
	c.CLI("tier", "check").RequireExit(0)
}
