package mirror

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/kfaketest"
	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/fsm/metadata"
	"cordwood/transport/client"
	"cordwood/transport/dialect"
)

// verifyWorld is a mirror of the topic t between two fake clusters. Equal records are written to both, instead of being copied.
type verifyWorld struct {
	*Link
	t              *testing.T
	source, target *verifyCluster
}

type verifyCluster struct {
	*kfake.Cluster
	t    *testing.T
	conn *logcopy.Conn
}

func newVerifyWorld(t *testing.T, policy string) *verifyWorld {
	t.Parallel()
	w := &verifyWorld{t: t, source: newVerifyCluster(t, policy), target: newVerifyCluster(t, policy)}
	id, err := w.source.conn.ClusterID(t.Context())
	require.NoError(t, err)
	w.Link = &Link{Name: "m", Source: w.source.conn, Target: w.target.conn, State: &client.MirrorState{
		Mirror: metadata.Mirror{Spec: metadata.MirrorSpec{ClusterID: id}, Topics: map[string]*metadata.MirrorTopic{"t": {
			ID: w.target.TopicInfo("t").TopicID, Source: "t", SourceID: w.source.TopicInfo("t").TopicID,
			Partitions: make([]metadata.MirrorPartition, 1),
		}}},
		Imports: map[string]dialect.MirrorImport{"t": {}},
	}}
	return w
}

func newVerifyCluster(t *testing.T, policy string) *verifyCluster {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.ListenFn(kfaketest.Listen))
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	configs := map[string]string{"cleanup.policy": policy, "delete.retention.ms": "0", "retention.ms": "-1"}
	require.NoError(t, cluster.CreateTopic("t", 1, configs))
	c, err := client.Connect(t.Context(), client.Options{Seeds: cluster.ListenAddrs(), Timeout: time.Minute, Kafka: []kgo.Opt{
		kgo.DisableIdempotentWrite(), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()),
	}})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return &verifyCluster{cluster, t, logcopy.NewConn(c, time.Minute)}
}

// verifyRecord reads key=value; a key alone is a tombstone. A value that ends with + is so large that a fetch holds only two.
func verifyRecord(text string) *kgo.Record {
	key, value, live := strings.Cut(text, "=")
	r := &kgo.Record{Topic: "t", Key: []byte(key), Timestamp: time.UnixMilli(1_700_000_000_000)}
	if strings.HasSuffix(value, "+") {
		value += strings.Repeat(".", 900<<10)
	}
	if live {
		r.Value = []byte(value)
	}
	return r
}

// write produces a batch for each word.
func (c *verifyCluster) write(records string) {
	for text := range strings.FieldsSeq(records) {
		require.NoError(c.t, c.conn.ProduceSync(c.t.Context(), verifyRecord(text)).FirstErr())
	}
}

func (w *verifyWorld) write(records string) {
	w.source.write(records)
	w.target.write(records)
}

// begin writes a record in a transaction, and returns the function that ends it.
func (c *verifyCluster) begin(text string) func(kgo.TransactionEndTry) {
	p, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.TransactionalID(text), kgo.ProducerLinger(0))
	require.NoError(c.t, err)
	c.t.Cleanup(p.Close)
	require.NoError(c.t, p.BeginTransaction())
	require.NoError(c.t, p.ProduceSync(c.t.Context(), verifyRecord(text)).FirstErr())
	return func(commit kgo.TransactionEndTry) { require.NoError(c.t, p.EndTransaction(c.t.Context(), commit)) }
}

// atFetch runs f before the cluster serves its nth fetch.
func (c *verifyCluster) atFetch(n int, f func()) {
	ran := make(chan struct{})
	c.t.Cleanup(func() {
		select {
		case <-ran:
		default:
			c.t.Error("the fetch never came")
		}
	})
	c.ControlKey(kmsg.Fetch.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		if n--; n == 0 {
			c.DropControl()
			c.SleepControl(f)
			close(ran)
		}
		return nil, nil, false
	})
}

func (c *verifyCluster) deleteBefore(offset int64) {
	require.NoError(c.t, c.DeleteRecords("t", 0, offset))
}

func (c *verifyCluster) newEpoch() { require.NoError(c.t, c.MoveTopicPartition("t", 0, 0)) }

// promote must be followed by a write to the target, because the fake cluster knows only the epochs of its batches.
func (w *verifyWorld) promote() {
	w.target.newEpoch()
	w.State.Topics["t"].Promoted, w.State.Imports["t"] = true, dialect.MirrorImport{PromotionEpochs: []int32{1}}
}

// expect verifies the mirror, and compares the result with one line for each topic's difference and each partition.
func (w *verifyWorld) expect(want ...string) {
	w.t.Helper()
	topics, err := w.Verify(w.t.Context(), nil, 2, new(logcopy.Meter))
	require.NoError(w.t, err)
	var got []string
	for _, t := range topics {
		if t.Difference != "" {
			got = append(got, t.Name+": "+t.Difference)
		}
		for _, p := range t.Partitions {
			line := fmt.Sprintf("%s [%d,%d) lag %d, below %d, skipped %d, %s", p.Verdict, p.From, p.End, p.Lag, p.Below, p.SkippedKeys, p.Detail)
			got = append(got, strings.TrimRight(strings.NewReplacer("lag 0, ", "", "below 0, ", "", "skipped 0, ", "").Replace(line), ", "))
		}
	}
	require.Equal(w.t, want, got)
}
