//go:build integration

package loops

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/dialect"
)

// TestTransferredCoordinatorServesNoStaleOffset moves a group away from a node that receives no metadata. The session timeout outlasts the
// test, so that node is never fenced and its lease never expires.
func TestTransferredCoordinatorServesNoStaleOffset(t *testing.T) {
	e2e.Parallel(t)
	if !harness.HasEdges() {
		t.Skip("SKIPPED: needs proxies between the nodes")
	}
	c := e2e.Start(t, 3, harness.Options{Edges: &harness.EdgeOptions{}, ClusterSettings: []string{"session_timeout: 2m"}})
	c.CreateTopic("orders", 1, "commit.rule=isr")
	c.CLI("consume", "orders", "-g", "g", "-e").RequireExit(0) // creates __consumer_offsets
	commit := func(n *harness.Node, offset int64) error {
		req := &kmsg.OffsetCommitRequest{Group: "g", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{
			Topic: "orders", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset}},
		}}}
		return kerr.ErrorForCode(errorOf(e2e.Request(t, n, 8, req)))
	}
	controller := c.Node(int(e2e.Request(t, c.Nodes[0], 12, &kmsg.MetadataRequest{}).(*kmsg.MetadataResponse).ControllerID))
	old, next := c.Node(controller.ID%3+1), c.Node((controller.ID+1)%3+1)
	transfer := func(to *harness.Node) {
		req := &kmsg.ElectLeadersRequest{TimeoutMillis: 10_000, Topics: []kmsg.ElectLeadersRequestTopic{{
			Topic: "__consumer_offsets", Partitions: []int32{3}, // the partition of g
		}}}
		req.UnknownTags.Set(dialect.TagElectReplica, dialect.EncodeNode(int32(to.ID)))
		e2e.Await(t, 30*time.Second, "the transfer", func() error {
			code := e2e.Request(t, controller, 2, req).(*kmsg.ElectLeadersResponse).Topics[0].Partitions[0].ErrorCode
			return e2e.Check(code == 0 || code == kerr.ElectionNotNeeded.Code, code)
		})
	}
	transfer(old)
	e2e.Await(t, 30*time.Second, "a commit at the old coordinator", func() error { return commit(old, 1) })
	e2e.Await(t, 30*time.Second, "a full ISR, which the old coordinator cannot expand after the cut", func() error {
		req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("__consumer_offsets")}}}
		isr := e2e.Request(t, controller, 12, req).(*kmsg.MetadataResponse).Topics[0].Partitions[3].ISR
		return e2e.Check(len(isr) == 3, isr)
	})

	require.NoError(t, c.Edges.Cut(controller.ID, old.ID))
	transfer(next)
	heal := time.AfterFunc(2*time.Second, c.Edges.Heal)
	defer heal.Stop()
	e2e.Await(t, 30*time.Second, "a commit at the new coordinator", func() error { return commit(next, 2) })
	fetched := e2e.Request(t, old, 7, &kmsg.OffsetFetchRequest{Group: "g"}).(*kmsg.OffsetFetchResponse)
	require.Equal(t, kerr.NotCoordinator.Code, fetched.ErrorCode, "%+v", fetched.Topics)
}
