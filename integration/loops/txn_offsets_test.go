//go:build integration

package loops

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// createCoordinators makes the cluster create both internal topics.
func createCoordinators(c *e2e.Cluster) {
	for keyType := range int8(2) {
		e2e.UntilAccepted(c, 3, &kmsg.FindCoordinatorRequest{CoordinatorType: keyType, CoordinatorKey: "app"},
			func(r *kmsg.FindCoordinatorResponse) int16 { return r.ErrorCode })
	}
}

// coordinatorsInSync waits until both internal topics can lose a node.
func coordinatorsInSync(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	for _, name := range []string{metadata.OffsetsTopic, metadata.TransactionsTopic} {
		c.AwaitTopic(name)
		c.AwaitInSync(name)
	}
}

func TestPendingOffsetsSurviveCoordinatorKill(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{})
	c.CreateTopic("orders", 1, "commit.rule=isr")
	createCoordinators(c)
	p := e2e.UntilAccepted(c, 2, &kmsg.InitProducerIDRequest{TransactionalID: new("app"), TransactionTimeoutMillis: 600_000},
		func(r *kmsg.InitProducerIDResponse) int16 { return r.ErrorCode })
	// send tries every node until one gives the expected response, and returns that node.
	send := func(version int16, req kmsg.Request, expected func(kmsg.Response) bool) (n *harness.Node) {
		e2e.Await(t, 30*time.Second, kmsg.NameForKey(req.Key()), func() error {
			var resp kmsg.Response
			for _, n = range c.Answering() {
				resp = e2e.Request(t, n, version, req)
				if expected(resp) {
					return nil
				}
			}
			return fmt.Errorf("last response: %+v", resp)
		})
		return n
	}
	commit := func(offset int64) *harness.Node {
		return send(5, &kmsg.TxnOffsetCommitRequest{
			TransactionalID: "app", Group: "app", ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, Generation: -1,
			Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "orders", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset}}}},
		}, func(r kmsg.Response) bool {
			return r.(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode == 0
		})
	}
	awaitFetch := func(offset int64, code int16) {
		send(7, &kmsg.OffsetFetchRequest{Group: "app", RequireStable: true}, func(r kmsg.Response) bool {
			topics := r.(*kmsg.OffsetFetchResponse).Topics
			return len(topics) == 1 && topics[0].Partitions[0].Offset == offset && topics[0].Partitions[0].ErrorCode == code
		})
	}

	commit(5)
	coordinatorsInSync(t, c)
	require.NoError(t, commit(7).Kill()) // the batches have no sequence, and the second must not count as a duplicate
	awaitFetch(-1, kerr.UnstableOffsetCommit.Code)
	send(5, &kmsg.EndTxnRequest{TransactionalID: "app", ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, Commit: true},
		func(r kmsg.Response) bool { return r.(*kmsg.EndTxnResponse).ErrorCode == 0 })
	awaitFetch(7, 0)
}
