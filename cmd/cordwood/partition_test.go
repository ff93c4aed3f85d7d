package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/clitest"
	"cordwood/fsm/metadata"
	"cordwood/transport/client/clienttest"
	"cordwood/transport/dialect"
)

func TestMoveShowsProgress(t *testing.T) {
	f := clienttest.ThreeNodes(t)
	var asked *kmsg.AlterPartitionAssignmentsRequest
	f.Handle(kmsg.AlterPartitionAssignments, func(r kmsg.Request) kmsg.Response {
		asked = r.(*kmsg.AlterPartitionAssignmentsRequest)
		resp := r.ResponseKind().(*kmsg.AlterPartitionAssignmentsResponse)
		for _, t := range asked.Topics {
			x := kmsg.NewAlterPartitionAssignmentsResponseTopic()
			x.Topic = t.Topic
			for _, p := range t.Partitions {
				y := kmsg.NewAlterPartitionAssignmentsResponseTopicPartition()
				if y.Partition = p.Partition; p.Partition == 0 && p.Replicas == nil {
					y.ErrorCode = kerr.NoReassignmentInProgress.Code
				}
				x.Partitions = append(x.Partitions, y)
			}
			resp.Topics = append(resp.Topics, x)
		}
		return resp
	})
	r := cordwood(t, f.Addr, "", "partition", "move", "orders/1", "--to", "1,2,n4", "--force", "-o", "json")
	clitest.Golden(t, "partition-move.json", r.out)
	p := asked.Topics[0].Partitions[0]
	forced := false
	asked.UnknownTags.Each(func(key uint32, body []byte) { forced = key == dialect.TagForced })
	if r.code != 0 || p.Partition != 1 || !slices.Equal(p.Replicas, []int32{1, 2, 4}) || !forced {
		t.Errorf("%+v, asked %+v", r, p)
	}
	if r := cordwood(t, f.Addr, "", "partition", "move", "orders/0", "--cancel"); r.code != cli.ExitNotFound ||
		!strings.Contains(r.err, "[NO_REASSIGNMENT_IN_PROGRESS]") {
		t.Error(r)
	}
	if p := asked.Topics[0].Partitions[0]; p.Replicas != nil {
		t.Errorf("a cancel names replicas %v", p.Replicas)
	}
	for _, args := range []string{"orders", "orders/x --to 1", "orders/0 --to 1,1", "orders/0 --to 1 --cancel"} {
		if r := cordwood(t, f.Addr, "", append([]string{"partition", "move"}, strings.Fields(args)...)...); r.code != cli.ExitUsage {
			t.Errorf("%s: %+v", args, r)
		}
	}
}

func TestUncleanElectionPromptsForTheNumberOfLostRecords(t *testing.T) {
	f := clienttest.ThreeNodes(t)
	f.Handle(kmsg.DescribeQuorum, func(r kmsg.Request) kmsg.Response {
		resp := r.ResponseKind().(*kmsg.DescribeQuorumResponse)
		at := kmsg.NewDescribeQuorumResponseTopic()
		at.Topic = "orders"
		ap := kmsg.NewDescribeQuorumResponseTopicPartition()
		ap.Partition, ap.ErrorCode, ap.HighWatermark = 1, kerr.NotLeaderForPartition.Code, 12
		s := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
		s.ReplicaID, s.LogEndOffset = 1, 9
		ap.CurrentVoters = append(ap.CurrentVoters, s)
		at.Partitions = append(at.Partitions, ap)
		resp.Topics = append(resp.Topics, at)
		return resp
	})
	var described func(kmsg.Request) kmsg.Response
	elections := 0
	described = f.Handle(kmsg.DescribeTopicPartitions, func(r kmsg.Request) kmsg.Response {
		resp := described(r).(*kmsg.DescribeTopicPartitionsResponse)
		resp.Topics[0].Partitions[0].LeaderEpoch += int32(elections)
		return resp
	})
	f.Handle(kmsg.ElectLeaders, func(r kmsg.Request) kmsg.Response {
		req := r.(*kmsg.ElectLeadersRequest)
		to := metadata.NoNode
		req.UnknownTags.Each(func(_ uint32, body []byte) { to, _ = dialect.DecodeNode(body) })
		if elections++; req.ElectionType != 1 || to != 1 || req.Topics[0].Topic != "orders" || req.Topics[0].Partitions[0] != 1 {
			t.Errorf("asked %+v, to lead: %d", req, to)
		}
		return r.ResponseKind()
	})
	for _, c := range []struct {
		args string
		code int
		says string
	}{
		{"orders/1 --unclean", cli.ExitUsage,
			"node 1 would lead with a log that ends at 9; at least 3 records that were acknowledged will be lost, " +
				"and everything that only the replicas on nodes 3,2,4 hold"},
		{"orders/1 --unclean --accept-loss 2", cli.ExitRefused, "--accept-loss says 2"},
		{"orders/1 --unclean --to 3 --accept-loss 3", cli.ExitRefused, "no candidate replica responds"},
		{"orders/1 --accept-loss 3", cli.ExitUsage, "belongs to --unclean"},
		{"orders/1 --to x", cli.ExitUsage, "not a node id"},
	} {
		r := cordwood(t, f.Addr, "", append([]string{"partition", "elect"}, strings.Fields(c.args)...)...)
		if r.code != c.code || !strings.Contains(r.err, c.says) {
			t.Errorf("%s: %+v", c.args, r)
		}
	}
	if elections != 0 {
		t.Errorf("%d elections without a word", elections)
	}
	if r := cordwood(t, f.Addr, "", "partition", "elect", "orders/1", "--unclean", "--to", "1", "--accept-loss", "3"); r.code != 0 ||
		elections != 1 {
		t.Errorf("%+v, %d elections", r, elections)
	}
}

func TestHistoryIsShownOldestFirst(t *testing.T) {
	f := clienttest.ThreeNodes(t)
	var described func(kmsg.Request) kmsg.Response
	described = f.Handle(kmsg.DescribeTopicPartitions, func(r kmsg.Request) kmsg.Response {
		resp := described(r).(*kmsg.DescribeTopicPartitionsResponse)
		r.(*kmsg.DescribeTopicPartitionsRequest).UnknownTags.Each(func(key uint32, _ []byte) {
			if key == dialect.TagHistory {
				resp.Topics[0].Partitions[0].UnknownTags.Set(key, dialect.EncodeHistory([]metadata.HistoryEntry{
					{Leader: 3, ISR: []int32{3, 1}, Changes: []string{"created on 3,1,2, led by 3"}},
					{Leader: -1, LeaderEpoch: 1, PartitionEpoch: 1, ISR: []int32{1},
						Changes: []string{"leader 3 → none (epoch 0 → 1)", "in sync 3,1 → 1"}},
				}))
			}
		})
		return resp
	})
	r := cordwood(t, f.Addr, "", "partition", "history", "orders/1")
	clitest.Golden(t, "partition-history.txt", r.out)
	if r.code != 0 {
		t.Error(r)
	}
	if r := cordwood(t, f.Addr, "", "partition", "history", "orders/2"); r.code != cli.ExitNotFound {
		t.Error(r)
	}
}

func TestLatencyAddsUpAllNodes(t *testing.T) {
	f := clienttest.ThreeNodes(t)
	f.Handle(kmsg.DescribeQuorum, func(r kmsg.Request) kmsg.Response {
		resp := r.ResponseKind().(*kmsg.DescribeQuorumResponse)
		at := kmsg.NewDescribeQuorumResponseTopic()
		at.Topic = "orders"
		at.UnknownTags.Set(dialect.TagAckLatency, dialect.AckLatency{
			Bounds: []int64{1000, 2000},
			Leader: dialect.AckTimes{Counts: []int64{4, 0, 0}, Sum: 2000}, Quorum: dialect.AckTimes{Counts: []int64{0, 4, 0}, Sum: 6000},
			ISR:         dialect.AckTimes{Counts: []int64{0, 2, 2}, Sum: 9000},
			CompletedBy: map[int32]int64{2: 3, -1: 1}, Skipped: 1, Raised: 2,
		}.Encode())
		resp.Topics = append(resp.Topics, at)
		return resp
	})
	r := cordwood(t, f.Addr, "", "topic", "latency", "orders", "-q", "-o", "wide")
	clitest.Golden(t, "topic-latency.txt", r.out)
	if r.code != 0 {
		t.Error(r)
	}
	r = cordwood(t, f.Addr, "", "topic", "describe", "orders", "-q")
	if !strings.Contains(r.out, "less than min.acks=all, since the current leaders started: 2") {
		t.Error(r)
	}
}

func TestAlterReplicationMovesEveryPartition(t *testing.T) {
	f := clienttest.ThreeNodes(t)
	moves := map[int32][]int32{}
	f.Handle(kmsg.AlterPartitionAssignments, func(r kmsg.Request) kmsg.Response {
		for _, p := range r.(*kmsg.AlterPartitionAssignmentsRequest).Topics[0].Partitions {
			moves[p.Partition] = p.Replicas
		}
		return r.ResponseKind()
	})
	r := cordwood(t, f.Addr, "", "topic", "alter", "orders", "--replication", "1")
	if r.code != 0 || !slices.Equal(moves[0], []int32{1}) || !slices.Equal(moves[1], []int32{1}) {
		t.Errorf("%+v, moved %v", r, moves)
	}
	r = cordwood(t, f.Addr, "", "topic", "alter", "orders", "--replication", "5")
	if r.code != cli.ExitRefused || !strings.Contains(r.err, "5 requested, and 1 of 3 nodes are alive") ||
		!strings.Contains(r.err, "[INVALID_REPLICATION_FACTOR]") {
		t.Error(r)
	}
	if r := cordwood(t, f.Addr, "", "topic", "alter", "orders", "--replication", "2", "--acks", "isr"); r.code != cli.ExitUsage {
		t.Error(r)
	}
}
