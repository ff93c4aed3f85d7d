//go:build integration

package loops

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/internal/e2e"
	"cordwood/integration/internal/proc"
	"cordwood/logstore/record"
)

// hold starts promote with a hold, and waits until producers may move.
func (m *mirrorTest) hold(args string) *proc.Process {
	m.t.Helper()
	promote, err := proc.Start(m.command("promote", args), filepath.Join(m.t.TempDir(), "log"))
	require.NoError(m.t, err)
	e2e.Await(m.t, e2e.LongWait, "the hold", func() error {
		out, err := promote.Output()
		return e2e.Check(err == nil && strings.Contains(out, "holding until"), out, err)
	})
	return promote
}

// idempotentProduce returns a request with one record of a producer for partition 0 of a topic.
func idempotentProduce(t *testing.T, topic string, producerID int64, sequence int32, value string) *kmsg.ProduceRequest {
	batch := record.NewBatch(0, record.NewRecord{Value: []byte(value), Timestamp: time.Now().UnixMilli()})
	h, err := record.ParseHeader(batch)
	require.NoError(t, err)
	h.ProducerID, h.ProducerEpoch, h.BaseSequence = producerID, 0, sequence
	return &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 60_000, Topics: []kmsg.ProduceRequestTopic{{Topic: topic,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Records: record.AppendBatch(nil, h, batch[record.HeaderSize:])}}}}}
}

// sendAsImportedProducer starts a producer that has the id of the last batch in partition 0 of a topic. Two clusters can allocate the same
// id. Were the imported state kept, its record would be rejected, or dropped as a duplicate.
func sendAsImportedProducer(t *testing.T, e *e2e.Endpoint, topic, value string) {
	batches := logsOf(t, e, topic)[0].Batches
	imported := batches[len(batches)-1].ProducerID
	require.GreaterOrEqual(t, imported, int64(0))
	req := idempotentProduce(t, topic, imported, 0, value)
	e2e.Await(t, e2e.LongWait, "the record is acknowledged", func() error {
		described := e.Metadata(topic)
		first := slices.IndexFunc(described.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Partition == 0 })
		req.Topics[0].TopicID = described.TopicID
		resp, err := req.RequestWith(t.Context(), e.SharedClient().Broker(int(described.Partitions[first].Leader)))
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
}

// sendSequence sends t/0 one record of an idempotent producer, without retries.
func (m *mirrorTest) sendSequence(sequence int32) error {
	m.t.Helper()
	req := idempotentProduce(m.t, "t", 1_000_000, sequence, fmt.Sprint("sequence", sequence))
	resp := e2e.Request(m.t, m.nodes.Nodes[0], 9, req).(*kmsg.ProduceResponse)
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

func TestMirrorHoldLetsProducersMove(t *testing.T) {
	e2e.Parallel(t)
	m := newMirrorTest(t)
	for _, topic := range []string{"t", "other"} {
		m.source.CreateUnreplicated(topic, 1)
	}
	m.source.Send("t", 0, "first")
	m.exits(0, "create", "")
	require.Contains(t, m.exits(7, "promote", "--hold 5m"), "topic t is not mirrored yet")
	m.run("")
	m.awaitCaughtUp("t", "other")
	leave := m.source.JoinGroup("g", "t") // keeps the promotion back

	require.Contains(t, m.exits(7, "promote", "t --settle 10ms --wait 0s --hold 3s"), "the hold has expired")
	e2e.AwaitEqual(t, error(kerr.PolicyViolation), func() error { return m.sendSequence(0) })

	promote := m.hold("t --settle 300ms --hold 5m")
	require.ErrorIs(t, m.sendSequence(0), kerr.NotEnoughReplicas)
	require.False(t, writable(t, m.target, "other"))
	want := []string{"0:first", "1:last"}
	moved, sent := m.target.ManualClient(), new(sync.WaitGroup)
	for n := range 20 {
		sent.Add(1)
		moved.Produce(t.Context(), &kgo.Record{Topic: "t", Value: fmt.Append(nil, n)}, func(_ *kgo.Record, err error) {
			defer sent.Done()
			if err != nil {
				t.Errorf("record %d: %v", n, err)
			}
		})
		want = append(want, fmt.Sprint(len(want), ":", n))
	}
	m.source.Send("t", 0, "last")
	leave()
	e2e.Receive(t, e2e.LongWait, promote.Exited(), "the promotion")
	require.Equal(t, 0, promote.ExitCode())
	out, err := promote.Output()
	require.NoError(t, err)
	require.Contains(t, out, "a hold expired before the promotion") // the first one
	require.NoError(t, moved.Flush(e2e.Context(t, e2e.LongWait)))
	sent.Wait()

	// The second batch of a pipeline arrives after the promotion, and the retry of the first after it.
	require.ErrorIs(t, m.sendSequence(1), kerr.OutOfOrderSequenceNumber)
	require.NoError(t, m.sendSequence(0))
	require.NoError(t, m.sendSequence(1))
	require.Equal(t, append(want, "22:sequence0", "23:sequence1"), m.target.CommittedValues("t"))
}

func TestMirrorHoldAndDryRunRefuseWhatCannotBeCopied(t *testing.T) {
	e2e.Parallel(t)
	m := newMirrorTest(t)
	m.source.CreateUnreplicated("t", 1, "retention.bytes=1000000")
	m.start("")
	m.awaitCaughtUp("t")
	m.pretendConfigs(map[string]string{"min.insync.replicas": "5"})
	for _, args := range []string{"--dry-run", "--hold 5m"} {
		require.Regexp(t, "configs of t: .*min.insync.replicas", m.exits(7, "promote", args))
	}
	require.ErrorIs(t, m.sendSequence(0), kerr.PolicyViolation)
}
