//go:build integration

package loops

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"cordwood/fsm/metadata"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

// TestPreviousVersionRunsBesideThisOne upgrades a cluster of each release node by node under load, rolls it back, upgrades it again
// and raises the metadata level. After every restart a partition is reassigned, so both versions apply each other's commands.
func TestPreviousVersionRunsBesideThisOne(t *testing.T) {
	e2e.OptIn(t, "mixed")
	for _, r := range sampledReleases(t) {
		t.Run(r.commit, func(t *testing.T) {
			t.Parallel()
			upgradeFrom(t, r)
		})
	}
}

func upgradeFrom(t *testing.T, r release) {
	opt := r.options(t)
	opt.Binary = r.build(t)
	opt.RaftSettings = []string{"snapshot_threshold: 16", "snapshot_interval: 200ms"} // each version loads the other's snapshots
	table := resultTable(t, "to", "node", "controller before", "controller after", "acknowledged")
	c := e2e.Start(t, 3, opt)
	c.CreateTopic("isr", 3)
	c.CreateTopic("quorum", 3, "commit.rule=quorum")
	c.CreateTopicOn("moving", [][]int32{{1, 2}})
	writers := e2e.Writers{}
	for _, name := range []string{"isr", "quorum", "moving"} {
		writers[name] = c.StartWriter(name, "mixed", 100)
	}
	ctx := e2e.Context(t, 10*time.Minute)
	var member *committingMember
	if r.level >= metadata.AccessLevel {
		member = joinAsAlice(t, c)
	}
	progress := func() {
		for name, w := range writers {
			require.NoError(t, w.WaitAcked(ctx, 20))
			c.AwaitInSync(name)
			c.AwaitCertified(name)
		}
		if member != nil {
			member.consumeAndCommit(ctx, t)
		}
	}
	progress()
	for _, to := range []struct{ name, binary string }{{"this", e2e.Binary(t)}, {r.commit, opt.Binary}, {"this", e2e.Binary(t)}} {
		for _, n := range c.Nodes {
			before := c.Info().Controller
			e2e.RestartAs(t, n, to.binary)
			progress()
			target := []int32{int32(n.ID%3 + 1), int32((n.ID+1)%3 + 1)}
			c.CLI("partition", "move", "moving/0", "--to", list(target)).RequireExit(0)
			c.AwaitEverywhere("moving", time.Minute, "the reassignment",
				func(v client.Partition) bool { return e2e.Settled(v) && slices.Equal(v.Replicas, target) })
			table.Add(to.name, n.ID, before, c.Info().Controller, writers["isr"].Acked())
			if to.name == "this" && r.level < metadata.TransactionsLevel {
				find := &kmsg.FindCoordinatorRequest{CoordinatorType: 1, CoordinatorKeys: []string{"too-early"}}
				rejected := e2e.Request(t, n, 4, find).(*kmsg.FindCoordinatorResponse).Coordinators[0]
				require.Equal(t, kerr.UnsupportedVersion.Code, rejected.ErrorCode)
				require.Contains(t, *rejected.ErrorMessage, "cordwood cluster upgrade")
			}
			if to.name == "this" && r.level < metadata.ShareGroupsLevel {
				requireNoShareGroups(t, n, r.level)
			}
			if to.name == "this" && r.level < metadata.GroupsLevel {
				for _, message := range groupsLevelErrors(t, n, "too-early") {
					require.Contains(t, message, "cordwood cluster upgrade")
				}
			}
		}
	}
	c.CLI("cluster", "upgrade").RequireExit(0)
	for _, n := range c.Nodes {
		e2e.Await(t, 30*time.Second, "groups and compacted topics work", func() error {
			errs := groupsLevelErrors(t, n, fmt.Sprintf("newest-%d", n.ID))
			return e2e.Check(errs[0] == "" && (errs[1] == "" || strings.Contains(errs[1], "already exists")), errs)
		})
	}
	abortThenCommit(ctx, t, c)
	consumeFromShareGroup(ctx, t, c)
	e2e.RestartAs(t, c.Nodes[0], e2e.Binary(t)) // the new level requires the secret on every raft connection
	progress()
	for name, w := range writers {
		c.StopAndVerify(name, w).RequireOK(t)
	}
}

// abortThenCommit checks that a read_committed consumer sees only the second of two transactions.
func abortThenCommit(ctx context.Context, t *testing.T, c *e2e.Cluster) {
	c.CreateTopic("transactional", 1, "retention.ms=-1") // a node that has this topic has the new level
	cl := c.Client(kgo.TransactionalID("upgraded"), kgo.DefaultProduceTopic("transactional"),
		kgo.ConsumeTopics("transactional"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.MetadataMinAge(100*time.Millisecond))
	defer cl.Close()
	for _, value := range []string{"aborted", "committed"} {
		require.NoError(t, cl.BeginTransaction())
		require.NoError(t, cl.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr())
		require.NoError(t, cl.EndTransaction(ctx, value == "committed"))
	}
	fetched := cl.PollFetches(ctx)
	require.NoError(t, fetched.Err())
	require.Equal(t, "committed", string(fetched.Records()[0].Value))
}

// committingMember is a group member that authenticates and is subject to ACLs.
type committingMember struct {
	client    *kgo.Client
	committed map[int32]int64
}

func joinAsAlice(t *testing.T, c *e2e.Cluster) *committingMember {
	addAlice(t, c)
	c.CreateTopic("after-acls", 1) // a node that has this topic has the ACLs
	cl := e2e.At(t, c.BootstrapOf("login")...).Client(kgo.MetadataMinAge(100*time.Millisecond),
		kgo.SASL(scram.Auth{User: "alice", Pass: alicePassword}.AsSha512Mechanism()),
		kgo.AlwaysRetryEOF(), // restarts also close connections that have not carried a request yet
		kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("isr"), kgo.DisableAutoCommit())
	return &committingMember{client: cl, committed: map[int32]int64{}}
}

// unanswered reports whether a request failed without a Kafka error code. After a restart, franz-go passes several such errors on:
// it does not retry a FindCoordinator on a dead connection, and a poll reports a failed attempt to reach the coordinator.
func unanswered(err error) bool {
	_, answered := errors.AsType[*kerr.Error](err)
	return err != nil && !answered
}

// fetchOffsets returns the first response to OffsetFetch.
func (m *committingMember) fetchOffsets(ctx context.Context, t *testing.T, group string) (stored map[int32]int64, err error) {
	var offsets kadm.OffsetResponses
	e2e.Await(t, time.Minute, "a response to OffsetFetch", func() error {
		offsets, err = kadm.NewClient(m.client).FetchOffsets(ctx, group)
		return e2e.Check(!unanswered(err) && !kerr.IsRetriable(err), err)
	})
	stored = map[int32]int64{}
	offsets.Each(func(o kadm.OffsetResponse) { stored[o.Partition] = o.At })
	return stored, err
}

// poll returns the next records. Any Kafka error fails the test.
func (m *committingMember) poll(ctx context.Context, t *testing.T) (records []*kgo.Record) {
	for len(records) == 0 {
		fetches := m.client.PollFetches(ctx)
		require.NoError(t, ctx.Err())
		fetches.EachError(func(_ string, _ int32, err error) { require.True(t, unanswered(err), err) })
		records = fetches.Records()
	}
	return records
}

// consumeAndCommit checks that earlier commits and the ACLs still hold, and commits further.
func (m *committingMember) consumeAndCommit(ctx context.Context, t *testing.T) {
	records := m.poll(ctx, t)
	stored, err := m.fetchOffsets(ctx, t, "billing")
	require.NoError(t, err)
	require.Equal(t, m.committed, stored)
	_, err = m.fetchOffsets(ctx, t, "other")
	require.ErrorIs(t, err, kerr.GroupAuthorizationFailed)

	for _, r := range records {
		m.committed[r.Partition] = r.Offset + 1
	}
	// A member that could not reach its coordinator rejoins, and its commits fail until it has.
	e2e.Await(t, time.Minute, "the commit", func() error {
		if err := m.client.CommitRecords(ctx, records...); err != nil {
			return err
		}
		stored, err := m.fetchOffsets(ctx, t, "billing")
		require.NoError(t, err)
		return e2e.Check(maps.Equal(m.committed, stored), stored)
	})
}

// groupsLevelErrors requests a group coordinator and a compacted topic from one node, and returns the two error messages.
func groupsLevelErrors(t *testing.T, n *harness.Node, topic string) (refused [2]string) {
	t.Helper()
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.CoordinatorKeys = []string{"billing"}
	if at := e2e.Request(t, n, 4, find).(*kmsg.FindCoordinatorResponse).Coordinators[0]; at.ErrorCode != 0 {
		refused[0] = *at.ErrorMessage
	}
	create := kmsg.NewPtrCreateTopicsRequest()
	create.TimeoutMillis = 10_000
	create.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: topic, NumPartitions: 1, ReplicationFactor: 3,
		Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "cleanup.policy", Value: kmsg.StringPtr("compact")}},
	}}
	if made := e2e.Request(t, n, 5, create).(*kmsg.CreateTopicsResponse).Topics[0]; made.ErrorCode != 0 {
		refused[1] = *made.ErrorMessage
	}
	return refused
}

// TestPreviousVersionStopsAtALaterLevel starts the last release with a lower level on metadata that it would otherwise apply differently.
func TestPreviousVersionStopsAtALaterLevel(t *testing.T) {
	e2e.OptIn(t, "mixed")
	lower := slices.DeleteFunc(slices.Clone(releases), func(r release) bool { return r.level == metadata.LatestLevel })
	old := lower[len(lower)-1].build(t)
	c := e2e.Start(t, 1, harness.Options{Binary: old})
	c.CreateUnreplicated("t", 1)
	c.Send("t", 0, "a")
	n := c.Node(1)
	e2e.RestartAs(t, n, e2e.Binary(t))
	c.CLIf("cluster upgrade").RequireExit(0)
	e2e.StopNodes(t, n)

	n.Use(old)
	require.NoError(t, n.Start())
	code, err := n.Wait(e2e.Context(t, 30*time.Second))
	require.NoError(t, err)
	require.NotZero(t, code)
	require.Contains(t, n.LogTail(5), "newer version")
	n.Use(e2e.Binary(t))
	e2e.StartNode(t, n)
	require.Equal(t, []string{"0:a"}, c.CommittedValues("t"))
}
