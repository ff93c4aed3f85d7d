package api_test

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/group"
	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
	"cordwood/transport"
	"cordwood/transport/api"
	"cordwood/transport/api/apitest"
)

const (
	changeTakes   = 100 * time.Millisecond
	changeNoticed = 112 * time.Millisecond // by the next poll
)

// changingLeaders is a cluster of three nodes in a synctest bubble. Node 1 leads both partitions of the topics "isr" and "quorum".
type changingLeaders struct {
	*apitest.Cluster
	t *testing.T
}

func withChangingLeaders(t *testing.T, test func(t *testing.T, c changingLeaders)) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.UnixMilli(1700000000000))) // the timestamp of a batch
		c := changingLeaders{apitest.New(t, 1, 2, 3), t}
		apitest.NewLogs(t, c.Cluster)
		for _, rule := range []metadata.CommitRule{metadata.RuleISR, metadata.RuleQuorum} {
			c.apply(&metadata.CreateTopics{Topics: []metadata.NewTopic{
				{ID: record.NewTopicID(), Name: string(rule), Rule: rule, Assignment: [][]int32{{1, 2, 3}, {1, 2, 3}}},
			}})
		}
		test(t, c)
	})
}

func (c changingLeaders) apply(cmd metadata.Command) {
	res, err := c.Propose(c.t.Context(), cmd)
	require.NoError(c.t, err)
	require.Equal(c.t, []error{nil}, res.Items)
}

func (c changingLeaders) id(topic string, n int32) record.PartitionID {
	return record.PartitionID{Topic: c.Image().Topic(topic).ID, Partition: n}
}

// depose begins a quorum election, in the next leader epoch.
func (c changingLeaders) depose(id record.PartitionID) {
	p := c.Image().Partition(id)
	c.apply(&metadata.BeginElection{Elections: []metadata.ElectionStart{{Partition: id, LeaderEpoch: p.LeaderEpoch, Leader: p.Leader}}})
}

func (c changingLeaders) elect(id record.PartitionID, node int32) {
	img := c.Image()
	e := metadata.ReportedElection{
		Partition: id, LeaderEpoch: img.Partition(id).LeaderEpoch, Leader: metadata.BrokerEpoch{ID: node, Epoch: img.BrokerEpoch(node)},
	}
	for b := range img.Brokers() {
		e.Voters = append(e.Voters, metadata.ReplicaReport{Broker: metadata.BrokerEpoch{ID: b.ID, Epoch: b.Epoch}, LastEpoch: -1})
	}
	c.apply(&metadata.ElectReported{Elections: []metadata.ReportedElection{e}})
}

// move deposes a leader, and elects node after changeTakes.
func (c changingLeaders) move(id record.PartitionID, node int32) {
	c.depose(id)
	time.AfterFunc(changeTakes, func() { c.elect(id, node) })
}

// servesSoon makes node 1 take up its leaderships after changeTakes.
func (c changingLeaders) servesSoon() {
	ready := time.Now().Add(changeTakes)
	c.Handlers.Serves = func(*metadata.Partition) bool { return !time.Now().Before(ready) }
}

// outcome is what a client learns about one partition, and when.
type outcome struct {
	err           error
	leader, epoch int32
	port          int32 // of the only endpoint
	after         time.Duration
}

func redirected(leader, epoch int32, after time.Duration) outcome {
	return outcome{kerr.NotLeaderForPartition, leader, epoch, 19092 + leader, after}
}

func withoutHint(err error, after time.Duration) outcome { return outcome{err, -1, -1, 0, after} }

func (c changingLeaders) produce(version int16, topic string, n int32) outcome {
	began := time.Now()
	resp := c.Call(version, produceOf(-1, topic, map[int32][]byte{n: batch("v")})).(*kmsg.ProduceResponse)
	p := resp.Topics[0].Partitions[0]
	got := outcome{kerr.ErrorForCode(p.ErrorCode), p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch, 0, time.Since(began)}
	for _, b := range resp.Brokers {
		got.port += b.Port
	}
	return got
}

func (c changingLeaders) fetchRequest(topic string, epoch int32) *kmsg.FetchRequest {
	p := kmsg.NewFetchRequestTopicPartition()
	p.CurrentLeaderEpoch, p.PartitionMaxBytes = epoch, 1<<20
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis, req.MinBytes = 5000, 1
	req.Topics = []kmsg.FetchRequestTopic{{TopicID: c.id(topic, 0).Topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	return req
}

func (c changingLeaders) fetch(version int16, topic string, epoch int32) outcome {
	began := time.Now()
	resp := c.Call(version, c.fetchRequest(topic, epoch)).(*kmsg.FetchResponse)
	p := resp.Topics[0].Partitions[0]
	got := outcome{kerr.ErrorForCode(p.ErrorCode), p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch, 0, time.Since(began)}
	for _, b := range resp.Brokers {
		got.port += b.Port
	}
	return got
}

func (c changingLeaders) metadata(conn *transport.ConnInfo, topic string) outcome {
	began := time.Now()
	req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
	p := c.CallOn(conn, 12, req).(*kmsg.MetadataResponse).Topics[0].Partitions[0]
	return outcome{err: kerr.ErrorForCode(p.ErrorCode), leader: p.Leader, epoch: p.LeaderEpoch, after: time.Since(began)}
}

func TestRejectionWaitsForTheSuccessor(t *testing.T) {
	withChangingLeaders(t, func(t *testing.T, c changingLeaders) {
		id := c.id("quorum", 0)
		c.move(id, 2)
		require.Equal(t, withoutHint(kerr.NotLeaderForPartition, 0), c.produce(9, "quorum", 0), "this version has no hint")
		require.Equal(t, withoutHint(nil, 0), c.produce(12, "quorum", 1))
		require.Equal(t, redirected(2, 1, changeNoticed), c.produce(12, "quorum", 0))
		c.move(id, 3)
		require.Equal(t, withoutHint(kerr.NotLeaderForPartition, 0), c.fetch(15, "quorum", 1))
		require.Equal(t, redirected(3, 2, changeNoticed), c.fetch(16, "quorum", 1))
	})
}

func TestMetadataWaitsForTheSuccessor(t *testing.T) {
	withChangingLeaders(t, func(t *testing.T, c changingLeaders) {
		c.move(c.id("quorum", 0), 2)
		peer := &transport.ConnInfo{Listener: "internal", Internal: true, Remote: &net.TCPAddr{}}
		require.Equal(t, outcome{err: kerr.LeaderNotAvailable, leader: -1, epoch: 1}, c.metadata(peer, "quorum"))
		require.Equal(t, outcome{leader: 1}, c.metadata(connectionOf("kgo"), "isr"))
		require.Equal(t, outcome{leader: 2, epoch: 1, after: changeNoticed}, c.metadata(connectionOf("kgo"), "quorum"))
	})
}

// deposedReplicas fails every append after a change of leader, with no hint.
type deposedReplicas struct {
	api.Replicas
	change func()
}

func (r deposedReplicas) Produce(context.Context, *partition.ProduceRequest) partition.PendingProduce {
	return r
}

func (deposedReplicas) Ready() bool { return false }

func (r deposedReplicas) Wait(context.Context) []partition.ProduceResult {
	r.change()
	return []partition.ProduceResult{{Err: partition.ErrNotLeader, Leader: -1, LeaderEpoch: -1}}
}

func TestUnacknowledgedWriteGetsTheHint(t *testing.T) {
	withChangingLeaders(t, func(t *testing.T, c changingLeaders) {
		c.Handlers.Replicas = deposedReplicas{change: func() { c.move(c.id("quorum", 0), 3) }}
		require.Equal(t, redirected(3, 1, changeNoticed), c.produce(12, "quorum", 0))
		c.Handlers.Replicas = deposedReplicas{change: func() { c.Fence(1) }}
		require.Equal(t, redirected(2, 1, 0), c.produce(12, "isr", 0))
	})
}

func TestLeaderInANewEpochNamesItself(t *testing.T) {
	withChangingLeaders(t, func(t *testing.T, c changingLeaders) {
		c.depose(c.id("quorum", 0))
		c.elect(c.id("quorum", 0), 1)
		require.Equal(t, withoutHint(kerr.FencedLeaderEpoch, 0), c.fetch(15, "quorum", 0))
		c.servesSoon()
		require.Equal(t, redirected(1, 1, changeNoticed), c.fetch(16, "quorum", 0))

		c.Handlers.SessionExpired = func() bool { return true }
		require.Equal(t, withoutHint(kerr.FencedLeaderEpoch, 0), c.fetch(16, "quorum", 0), "it may have been replaced")
	})
}

func TestStuckElectionsDelayOneResponse(t *testing.T) {
	withChangingLeaders(t, func(t *testing.T, c changingLeaders) {
		c.depose(c.id("quorum", 0))
		c.depose(c.id("quorum", 1))
		require.Equal(t, withoutHint(kerr.NotLeaderForPartition, time.Second), c.produce(12, "quorum", 0))
		c.Start(4) // unrelated metadata
		rejected := withoutHint(kerr.NotLeaderForPartition, 0)
		require.Equal(t, rejected, c.produce(12, "quorum", 0))
		require.Equal(t, rejected, c.produce(12, "quorum", 1))
		require.Equal(t, rejected, c.fetch(16, "quorum", 0))
		require.Equal(t, outcome{err: kerr.LeaderNotAvailable, leader: -1, epoch: 1}, c.metadata(connectionOf("kgo"), "quorum"))
	})
}

func TestEachElectionHasItsOwnTimeout(t *testing.T) {
	withChangingLeaders(t, func(t *testing.T, c changingLeaders) {
		for epoch := int32(1); epoch <= 2; epoch++ {
			c.move(c.id("quorum", 0), 2)
			require.Equal(t, redirected(2, epoch, changeNoticed), c.produce(12, "quorum", 0))
			time.Sleep(time.Minute)
		}
	})
}

func TestOfflinePartitionsDelayNothing(t *testing.T) {
	withChangingLeaders(t, func(t *testing.T, c changingLeaders) {
		for _, node := range []int32{3, 2, 1} {
			c.Fence(node)
		}
		for _, topic := range []string{"isr", "quorum"} {
			require.Equal(t, withoutHint(kerr.NotLeaderForPartition, 0), c.produce(12, topic, 0))
			require.Equal(t, withoutHint(kerr.NotLeaderForPartition, 0), c.fetch(16, topic, 0))
			require.Zero(t, c.metadata(connectionOf("kgo"), topic).after)
		}
	})
}

func TestNewLeaderCatchesUpWithTheClient(t *testing.T) {
	lookups := map[string]func(c changingLeaders, epoch int32) int16{
		"ListOffsets": func(c changingLeaders, epoch int32) int16 {
			req := &kmsg.ListOffsetsRequest{ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{
				{Topic: "quorum", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: epoch, Timestamp: -1}}},
			}}
			return c.Call(7, req).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].ErrorCode
		},
		"OffsetForLeaderEpoch": func(c changingLeaders, epoch int32) int16 {
			req := &kmsg.OffsetForLeaderEpochRequest{ReplicaID: -1, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{
				{Topic: "quorum", Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: epoch}}},
			}}
			return c.Call(4, req).(*kmsg.OffsetForLeaderEpochResponse).Topics[0].Partitions[0].ErrorCode
		},
	}
	for name, lookup := range lookups {
		withChangingLeaders(t, func(t *testing.T, c changingLeaders) {
			timed := func(epoch int32) outcome {
				began := time.Now()
				err := kerr.ErrorForCode(lookup(c, epoch))
				return outcome{err: err, after: time.Since(began)}
			}
			time.AfterFunc(changeTakes, func() {
				c.depose(c.id("quorum", 0))
				c.elect(c.id("quorum", 0), 1)
			})
			require.Equal(t, outcome{after: changeNoticed}, timed(1), name)
			c.servesSoon()
			require.Equal(t, outcome{after: changeNoticed}, timed(1), name)

			require.Equal(t, outcome{err: kerr.UnknownLeaderEpoch, after: time.Second}, timed(2), name)
			require.Equal(t, outcome{err: kerr.UnknownLeaderEpoch}, timed(3), name)
		})
	}
}

// coordinatorPartition creates the internal topic for a type of key, and returns the partition of the key "k".
func (c changingLeaders) coordinatorPartition(keyType int8, topic string) record.PartitionID {
	c.Call(3, &kmsg.FindCoordinatorRequest{CoordinatorType: keyType, CoordinatorKey: "k"})
	return c.id(topic, group.PartitionOf("k", int32(len(c.Image().Topic(topic).Partitions))))
}

// idleGroups accepts every request.
type idleGroups struct{ api.Groups }

func (idleGroups) Ask(_ context.Context, _ int32, q group.RequestContext) kmsg.Response {
	return q.Request.ResponseKind()
}

func TestGroupRequestsWaitForTheNewCoordinator(t *testing.T) {
	withChangingLeaders(t, func(t *testing.T, c changingLeaders) {
		c.Handlers.Groups = idleGroups{}
		c.move(c.coordinatorPartition(0, metadata.OffsetsTopic), 1)
		found := c.Call(3, &kmsg.FindCoordinatorRequest{CoordinatorKey: "k"}).(*kmsg.FindCoordinatorResponse)
		require.Equal(t, int32(1), found.NodeID)

		c.servesSoon()
		began := time.Now()
		c.Call(3, &kmsg.HeartbeatRequest{Group: "k"})
		require.Equal(t, changeNoticed, time.Since(began))
	})
}

// movingCoordinator is a transaction coordinator on node 3, whose predecessor on node 2 knows of it.
type movingCoordinator struct{ called *[]int32 }

func (m movingCoordinator) Ask(_ context.Context, node int32, _ kmsg.Request) (kmsg.Response, error) {
	*m.called = append(*m.called, node)
	var result kmsg.AddPartitionsToTxnResponseTransactionTopicPartition
	if node != 3 {
		result.ErrorCode = kerr.NotCoordinator.Code
	}
	topic := kmsg.AddPartitionsToTxnResponseTransactionTopic{Topic: "isr"}
	topic.Partitions = append(topic.Partitions, result)
	return &kmsg.AddPartitionsToTxnResponse{Transactions: []kmsg.AddPartitionsToTxnResponseTransaction{
		{Topics: []kmsg.AddPartitionsToTxnResponseTransactionTopic{topic}},
	}}, nil
}

func TestPartitionLeaderFollowsTheTransactionCoordinator(t *testing.T) {
	withChangingLeaders(t, func(t *testing.T, c changingLeaders) {
		var called []int32
		c.Handlers.TxnPeers, c.Handlers.Transactions = movingCoordinator{&called}, &txnCoordinator{}
		home := c.coordinatorPartition(1, metadata.TransactionsTopic)
		c.move(home, 2)
		time.AfterFunc(2*changeTakes, func() { c.move(home, 3) })
		require.NoError(t, c.Handlers.AddToTransaction(t.Context(), "k", c.id("isr", 0)))
		require.Equal(t, []int32{2, 3}, called)
	})
}

func TestNewFetchSessionOfFranzGoWaitsBriefly(t *testing.T) {
	withChangingLeaders(t, func(t *testing.T, c changingLeaders) {
		waits := func(software string, fetches int) (all []time.Duration) {
			conn, req := connectionOf(software), c.fetchRequest("isr", 0)
			for epoch := range int32(fetches) {
				began := time.Now()
				req.SessionEpoch = epoch
				req.SessionID = c.CallOn(conn, 16, req).(*kmsg.FetchResponse).SessionID
				all = append(all, time.Since(began))
			}
			return all
		}
		const brief, whole = 250 * time.Millisecond, 5 * time.Second
		require.Equal(t, []time.Duration{brief, brief, brief, brief, brief, brief, brief, brief, whole}, waits("kgo", 9))
		require.Equal(t, []time.Duration{whole}, waits("librdkafka", 1))
	})
}
