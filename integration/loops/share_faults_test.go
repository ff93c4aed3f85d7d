//go:build integration

package loops

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/fsm/metadata"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

// splitQueue is a share group whose coordinator and leader are different nodes. All groups have the same coordinator.
type splitQueue struct {
	*jobQueue
	coordinator, leader, other *harness.Node
}

func startSplitQueue(t *testing.T, opt harness.Options, configs ...string) splitQueue {
	opt.Settings += "topics: { internal_partitions: 1 }"
	c := e2e.Start(t, 3, opt)
	c.CreateTopic("other", 1)
	c.CommitOffset("readers", "other", 0) // creates the offsets topic
	c.AwaitInSync(metadata.OffsetsTopic)
	q := splitQueue{coordinator: c.Leader(metadata.OffsetsTopic, 0)}
	if q.coordinator.ID == c.Info().Controller { // a leader that cannot reach it would be fenced
		q.coordinator = c.Others(q.coordinator)[0]
		c.CLIf("partition elect %s/0 --to %d", metadata.OffsetsTopic, q.coordinator.ID).RequireExit(0)
		c.AwaitMetadata()
	}
	others := c.Others(q.coordinator)
	q.leader, q.other = others[0], others[1]
	c.CreateTopicOn("jobs", [][]int32{{int32(q.leader.ID), int32(q.other.ID)}}, "min.insync.replicas=1")
	q.jobQueue = newJobQueue(t, c, "jobs", configs...)
	return q
}

func TestShareCoordinatorPaused(t *testing.T) {
	e2e.OptIn(t, "share-groups")
	q := startSplitQueue(t, harness.Options{})
	q.c.Send("jobs", 0, jobValues(4)...)
	s := q.session("a")
	require.Equal(t, "0-3x1", s.next())
	require.NoError(t, q.coordinator.Pause())
	if err := s.acknowledge(0, 1, kgo.AckAccept); err != nil { // a slow failover may outlast the wait
		require.ErrorIs(t, err, kerr.RequestTimedOut)
	}
	s.must(2, 2, kgo.AckAccept)
	require.NoError(t, q.coordinator.Resume())
	s.close()
	require.Equal(t, "3-3x2", s.next())
}

func TestShareLeaderCannotReachCoordinator(t *testing.T) {
	e2e.OptIn(t, "share-groups")
	q := startSplitQueue(t, e2e.WithRoundTrip(t, 0))
	q.c.Send("jobs", 0, jobValues(4)...)
	s, late := q.session("a"), q.session("b")
	require.Equal(t, "0-3x1", s.next())
	block := harness.Block{From: q.leader.ID, To: q.coordinator.ID, Port: harness.InterBrokerPort}
	require.NoError(t, q.c.Edges.Block(block))
	require.ErrorIs(t, s.acknowledge(0, 1, kgo.AckAccept), kerr.RequestTimedOut)
	q.c.Send("jobs", 0, "job")
	require.Empty(t, late.fetch(time.Second), "a new session waits for the coordinator")

	require.NoError(t, q.c.Edges.Unblock(block))
	require.Equal(t, "4-4x1", late.next())
	late.must(4, 4, kgo.AckAccept)
	require.Equal(t, "start 2, lag 2", q.progress())
}

// KAFKA-18618 and KAFKA-20330: acknowledgements across a change of leader fail, and their records return. Here the links are slow too.
func TestShareLeaderChangesOverSlowLinks(t *testing.T) {
	e2e.OptIn(t, "share-groups")
	q := startSplitQueue(t, e2e.WithRoundTrip(t, 150*time.Millisecond))
	q.c.Send("jobs", 0, jobValues(4)...)
	s := q.session("a")
	require.Equal(t, "0-3x1", s.next())
	s.must(1, 1, kgo.AckAccept)
	q.c.CLIf("partition elect jobs/0 --to %d", q.other.ID).RequireExit(0)
	e2e.AwaitEqual(t, "NOT_LEADER_FOR_PARTITION", func() string { return s.fetch(time.Second) })
	require.ErrorIs(t, s.acknowledge(0, 0, kgo.AckAccept), kerr.NotLeaderForPartition)
	q.c.AwaitMetadata()

	successor := q.session("a")
	successor.maxRecords = 0
	require.Empty(t, successor.fetch(0))
	require.Error(t, successor.acknowledge(0, 0, kgo.AckAccept), "the new leader has not delivered it")
	successor.maxRecords = 500
	require.Equal(t, "0-0x1 2-3x1", successor.next())
	successor.close()
	require.Equal(t, jobValues(3), drainQueue(q.c.Endpoint, "jobs", "jobs"))
}

func TestShareDeadLettersOutliveTheirLeaderAndConsumers(t *testing.T) {
	e2e.OptIn(t, "share-groups")
	q := startSplitQueue(t, harness.Options{}, "errors.deadletterqueue.topic.name=dlq.jobs", "errors.deadletterqueue.copy.record.enable=true")
	q.c.CreateTopicOn("dlq.jobs", [][]int32{{int32(q.coordinator.ID)}}, deadLetterConfig, "min.insync.replicas=1")
	blocked := func() error {
		out := q.c.CLIf("health").Output()
		return e2e.Check(strings.Contains(out, "group jobs in jobs/0: 2 records wait"), out)
	}
	q.c.Send("jobs", 0, "a", "b")
	e2e.StopNodes(t, q.coordinator) // the dead-letter topic is offline
	s := q.session("a")
	require.Equal(t, "0-1x1", s.next())
	s.must(0, 1, kgo.AckReject)
	s.close()
	e2e.Await(t, time.Minute, "health reports the letters", blocked)

	q.c.CLIf("partition elect jobs/0 --to %d", q.other.ID).RequireExit(0)
	e2e.AwaitEqual(t, 0, func() float64 { return e2e.Metric(t, q.leader, "cordwood_share_dead_letters_blocked_records") })
	e2e.Await(t, time.Minute, "health reports the letters at the new leader", blocked)
	e2e.StartNode(t, q.coordinator)
	awaitDeadLetters(t, q.c, "dlq.jobs", "0:a", "1:b")
	e2e.AwaitEqual(t, "start 2, lag 0", q.progress)
	require.NotContains(t, q.c.CLIf("health").Output(), client.DeadLettersBlocked)
}

// The state of a share group changes ahead of the log, so a failed append would reload the shard, which every other group would notice.
func TestShareWritesDoNotReloadAnUnwritableShard(t *testing.T) {
	e2e.OptIn(t, "share-groups")
	q := startSplitQueue(t, harness.Options{})
	q.c.AlterConfig(metadata.OffsetsTopic, "min.insync.replicas", "3")
	q.c.Send("jobs", 0, jobValues(4)...)
	s := q.session("a")
	require.Equal(t, "0-3x1", s.next())
	e2e.StopNodes(t, q.other)
	e2e.AwaitFenced(t, q.coordinator, q.other, time.Minute)
	mark := q.c.MarkLogs()
	require.ErrorIs(t, s.acknowledge(0, 1, kgo.AckAccept), kerr.RequestTimedOut) // after many attempts
	e2e.StartNode(t, q.other)
	q.c.CommitOffset("readers", "other", 0)
	e2e.AwaitEqual(t, "start 2, lag 2", q.progress)
	for _, line := range q.c.LogsSince(mark) {
		require.NotContains(t, line.Raw, "reloading coordinator state")
	}
}

func TestShareWithAnOlderRelease(t *testing.T) {
	e2e.OptIn(t, "share-groups")
	older := beforeLevel12.build(t)
	c := e2e.Prepare(t, 3, harness.Options{})
	old := c.Nodes[2]
	old.Use(older)
	c.StartAll(time.Minute)
	c.CreateTopic("jobs", 3)
	var jobs []string
	for p := range int32(3) {
		jobs = append(jobs, fmt.Sprint("job-", p))
		c.Send("jobs", p, jobs[p])
	}
	require.Contains(t, c.CLIf("consume jobs --share-group workers -e").RequireExit(1).Stderr, "metadata level")
	require.Contains(t, c.CLIf("group set workers share.auto.offset.reset=earliest").RequireExit(7).Stderr, "cluster upgrade")

	e2e.RestartAs(t, old, e2e.Binary(t))
	c.CLIf("cluster upgrade").RequireExit(0)
	c.AwaitMetadata()
	require.Equal(t, jobs, drainQueue(c.Endpoint, "workers", "jobs"))

	// The older command line still works on a cluster that has a share group.
	c.CommitOffset("readers", "jobs", 1)
	for _, command := range []string{"health", "group list", "group describe readers", "backup create " + t.TempDir()} {
		e2e.Exec(t, older, slices.Concat(strings.Fields(command), []string{"-b", c.Seeds()[0]})...)
	}
}
