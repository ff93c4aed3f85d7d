//go:build integration

package loops

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/internal/e2e"
	"cordwood/logstore/record"
)

// partitionLog is all that a mirror preserves of a partition.
type partitionLog struct {
	Start, End int64
	Batches    []record.Header // without leader epochs, epoch markers and empty batches. The verified CRCs cover the records.
}

// logsOf returns the log of each partition.
func logsOf(t *testing.T, e *e2e.Endpoint, topic string) (logs []partitionLog) {
	t.Helper()
	e2e.Await(t, e2e.LongWait, "the logs of "+topic, func() error {
		logs = nil
		described := e.Metadata(topic)
		for n := range int32(len(described.Partitions)) {
			log, err := readLog(t, e, &described, n)
			if err != nil {
				return fmt.Errorf("%s/%d: %w", topic, n, err)
			}
			logs = append(logs, log)
		}
		return nil
	})
	return logs
}

// fetchByName is for sources without topic ids.
type fetchByName struct{ *kmsg.FetchRequest }

func (fetchByName) MaxVersion() int16 { return 12 }

func readLog(t *testing.T, e *e2e.Endpoint, topic *kmsg.MetadataResponseTopic, n int32) (log partitionLog, err error) {
	log.Start, log.End = e.OffsetRange(*topic.Topic, n)
	var leader *kgo.Broker
	for _, p := range topic.Partitions {
		if p.Partition == n {
			leader = e.SharedClient().Broker(int(p.Leader))
		}
	}
	for next := log.Start; next < log.End; {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = n, next, 16<<20
		req := kmsg.NewPtrFetchRequest()
		req.Topics = []kmsg.FetchRequestTopic{{Topic: *topic.Topic, TopicID: topic.TopicID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
		var sent kmsg.Request = req
		if topic.TopicID == [16]byte{} {
			sent = fetchByName{req}
		}
		resp, err := leader.Request(t.Context(), sent)
		if err != nil {
			return log, err
		}
		fetched := resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
		if len(fetched.RecordBatches) == 0 {
			return log, fmt.Errorf("nothing at offset %d: error code %d", next, fetched.ErrorCode)
		}
		for rest := fetched.RecordBatches; len(rest) > 0 && next < log.End; {
			h, err := record.NextBatch(rest)
			if err != nil {
				return log, err
			}
			next, rest = h.EndOffset(), rest[h.Size():]
			h.LeaderEpoch = 0
			isEpochMarker := h.IsControl() && !h.HasProducer()
			if h.Count > 0 && !isEpochMarker {
				log.Batches = append(log.Batches, h)
			}
		}
	}
	return log, nil
}

// writable reports whether a topic accepts a record. It appends one to partition 0 if so.
func writable(t *testing.T, e *e2e.Endpoint, topic string) bool {
	t.Helper()
	c := e.ManualClient()
	defer c.Close()
	err := c.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Key: []byte("local"), Value: []byte("local")}).FirstErr()
	if err != nil {
		require.ErrorIs(t, err, kerr.PolicyViolation)
	}
	return err == nil
}

// loseTail leaves only the first batch of partition 0 in the data directory of a stopped node. To clients, its next start looks like the
// unclean election of a replica that was behind.
func loseTail(t *testing.T, dataDir, topic string) {
	t.Helper()
	segment := filepath.Join(dataDir, topic+"-0", fmt.Sprintf("%020d.log", 0))
	batches, err := os.ReadFile(segment)
	require.NoError(t, err)
	h, err := record.NextBatch(batches)
	require.NoError(t, err)
	require.Less(t, h.Size(), int64(len(batches)))
	require.NoError(t, os.Truncate(segment, h.Size()))
}
