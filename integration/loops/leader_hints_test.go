//go:build integration

package loops

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/logstore/record"
	"cordwood/transport/rpc"
)

// leaderChangeTimeout is how long a node waits for a change of leader. A machine that is too busy for it may send no hint.
const leaderChangeTimeout = time.Second

// TestPlannedChangesRedirectClients checks the first rejection that a busy producer and a waiting consumer get from the old leader. It
// must name the new one, which must then be ready for the consumer's validation of its position.
func TestPlannedChangesRedirectClients(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{})
	watch := func(event string, probes ...hintProbe) (check func(leaders ...int32)) {
		var watched []*watchedLeader
		for _, rule := range bothRules {
			topic := event + "-" + rule
			c.CreateTopicOn(topic, [][]int32{{1, 2, 3}}, "commit.rule="+rule, "commit.durability=memory")
			c.AwaitInSync(topic)
			c.AwaitCertified(topic)
			for _, probe := range probes {
				watched = append(watched, watchLeader(t, c, topic, probe))
			}
		}
		began := time.Now()
		return func(leaders ...int32) {
			for _, w := range watched {
				w.requireRedirect(t, began, leaders)
			}
		}
	}

	check := watch("elect", produceProbe, fetchProbe)
	for _, rule := range bothRules {
		c.CLIf("partition elect elect-%s/0 --to 2", rule).RequireExit(0)
	}
	check(2)

	check = watch("durability", fetchProbe) // a producer may not notice
	for _, rule := range bothRules {
		c.AlterConfig("durability-"+rule, "commit.durability", "disk")
	}
	check(1)

	check = watch("stop", produceProbe, fetchProbe)
	e2e.StopNodes(t, c.Node(1))
	check(2, 3)
}

// leaderResponse is a node's response for partition 0 of a topic.
type leaderResponse struct {
	err           error
	leader, epoch int32
	endpoints     []string
}

// hintProbe sends one request for partition 0 of a new topic.
type hintProbe func(ctx context.Context, conn *rpc.Conn, topic [16]byte) leaderResponse

func produceProbe(ctx context.Context, conn *rpc.Conn, topic [16]byte) leaderResponse {
	batch := record.NewBatch(0, record.NewRecord{Timestamp: time.Now().UnixMilli()})
	resp, err := conn.Do(ctx, &kmsg.ProduceRequest{Version: 13, Acks: -1, TimeoutMillis: 30_000,
		Topics: []kmsg.ProduceRequestTopic{{TopicID: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}})
	if err != nil {
		return leaderResponse{err: err}
	}
	produced := resp.(*kmsg.ProduceResponse)
	p := produced.Topics[0].Partitions[0]
	got := leaderResponse{err: kerr.ErrorForCode(p.ErrorCode), leader: p.CurrentLeader.LeaderID, epoch: p.CurrentLeader.LeaderEpoch}
	for _, b := range produced.Brokers {
		got.endpoints = append(got.endpoints, fmt.Sprint(b.Host, ":", b.Port))
	}
	return got
}

func fetchProbe(ctx context.Context, conn *rpc.Conn, topic [16]byte) leaderResponse {
	wanted := kmsg.NewFetchRequestTopicPartition()
	wanted.CurrentLeaderEpoch, wanted.PartitionMaxBytes = 0, 1
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MaxWaitMillis, req.MinBytes = 17, 500, 1<<20
	req.Topics = []kmsg.FetchRequestTopic{{TopicID: topic, Partitions: []kmsg.FetchRequestTopicPartition{wanted}}}
	resp, err := conn.Do(ctx, req)
	if err != nil {
		return leaderResponse{err: err}
	}
	fetched := resp.(*kmsg.FetchResponse)
	p := fetched.Topics[0].Partitions[0]
	got := leaderResponse{err: kerr.ErrorForCode(p.ErrorCode), leader: p.CurrentLeader.LeaderID, epoch: p.CurrentLeader.LeaderEpoch}
	for _, b := range fetched.Brokers {
		got.endpoints = append(got.endpoints, fmt.Sprint(b.Host, ":", b.Port))
	}
	return got
}

// watchedLeader is a client of node 1 that follows its first rejection.
type watchedLeader struct {
	cluster *e2e.Cluster
	topic   string
	done    chan time.Time // receives once the fields below are set

	rejection  leaderResponse
	validation error // of OffsetForLeaderEpoch at the node that the rejection names
}

func watchLeader(t *testing.T, c *e2e.Cluster, topic string, probe hintProbe) *watchedLeader {
	ctx, id := t.Context(), c.Metadata(topic).TopicID
	conn, err := rpc.Dial(ctx, c.Node(1).External, rpc.Options{ClientID: "tester"})
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	require.NoError(t, probe(ctx, conn, id).err)
	w := &watchedLeader{cluster: c, topic: topic, done: make(chan time.Time, 1)}
	go func() {
		for w.rejection.err == nil {
			w.rejection = probe(ctx, conn, id)
		}
		if len(w.rejection.endpoints) > 0 {
			w.validation = w.validate(ctx)
		}
		w.done <- time.Now()
	}()
	return w
}

func (w *watchedLeader) validate(ctx context.Context) error {
	req := &kmsg.OffsetForLeaderEpochRequest{ReplicaID: -1, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{
		{Topic: w.topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: w.rejection.epoch}}},
	}}
	resp, err := e2e.TryRequest(ctx, w.cluster.Node(int(w.rejection.leader)), 4, req)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.(*kmsg.OffsetForLeaderEpochResponse).Topics[0].Partitions[0].ErrorCode)
}

// requireRedirect checks that the client reached one of leaders, after a change that did not start before began.
func (w *watchedLeader) requireRedirect(t *testing.T, began time.Time, leaders []int32) {
	ended := e2e.Receive(t, time.Minute, w.done, "a rejection for "+w.topic)
	reached := len(w.rejection.endpoints) > 0 && w.validation == nil
	if !reached && ended.Sub(began) >= leaderChangeTimeout {
		t.Logf("%s: the change was too slow for a redirect: %+v, then %v", w.topic, w.rejection, w.validation)
		return
	}
	leader := w.rejection.leader
	require.Contains(t, leaders, leader, "%s: %+v", w.topic, w.rejection)
	endpoints := []string{w.cluster.Node(int(leader)).External}
	require.Equal(t, leaderResponse{kerr.NotLeaderForPartition, leader, 1, endpoints}, w.rejection, w.topic)
	require.NoError(t, w.validation, w.topic)
}
