//go:build integration

package dev

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/internal/e2e"
)

func TestDevRequestActions(t *testing.T) {
	e2e.Parallel(t)
	d := startInstance(t, "--topic", "two:2")

	t.Run("an error hits one partition and is not applied", func(t *testing.T) {
		f := d.fault(t, "add error --api Produce --topic two --partition 1 --error INVALID_RECORD")
		c := d.client(t, "two", kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(50*time.Millisecond))
		for _, r := range c.ProduceSync(limited(t), &kgo.Record{Partition: 0}, &kgo.Record{Partition: 1}) {
			require.Equal(t, r.Record.Partition == 1, errors.Is(r.Err, kerr.InvalidRecord), r.Err)
		}
		ends, err := kadm.NewClient(c).ListEndOffsets(limited(t), "two")
		require.NoError(t, err)
		require.Equal(t, []int64{1, 0}, []int64{ends["two"][0].Offset, ends["two"][1].Offset})
		require.Equal(t, 1, d.fired(t, f))
	})

	// The offset of a record that is sent without idempotence tells how many of its attempts were applied.
	for i, tc := range []struct {
		fault         string
		fired, offset int
	}{
		{"error --error NOT_ENOUGH_REPLICAS --count 3", 3, 0},
		{"error --error REQUEST_TIMED_OUT --count 2", 2, 2},
		{"drop-response", 1, 1},
		{"close", 1, 0},
		{"close --nth 2", 0, 0},
		{"close --client-id other", 0, 0},
	} {
		t.Run(tc.fault, func(t *testing.T) {
			topic := fmt.Sprint("retried", i)
			f := d.fault(t, "add %s --api Produce --topic %s", tc.fault, topic)
			require.EqualValues(t, tc.offset, mustSend(t, d.client(t, topic, kgo.DisableIdempotentWrite()), "x").Offset)
			require.Equal(t, tc.fired, d.fired(t, f))
		})
	}

	t.Run("delay", func(t *testing.T) {
		c := d.client(t, "slow", kgo.ClientID("slow"))
		mustSend(t, c, "x")
		f := d.fault(t, "add delay --delay 400ms --api Produce --client-id slow --duration 1h")
		began := time.Now()
		mustSend(t, c, "x")
		mustSend(t, c, "x")
		require.GreaterOrEqual(t, time.Since(began), 800*time.Millisecond)
		require.Equal(t, 2, d.fired(t, f))
	})

	t.Run("an error reaches a consumer that has long been fetching", func(t *testing.T) {
		c := d.client(t, "idle", kgo.ConsumeTopics("idle"))
		mustSend(t, c, "x")
		poll(t, c, 1)
		f := d.fault(t, "add error --api Fetch --topic idle --error TOPIC_AUTHORIZATION_FAILED")
		require.ErrorIs(t, c.PollFetches(limited(t)).Err(), kerr.TopicAuthorizationFailed)
		mustSend(t, c, "y")
		require.Equal(t, []string{"y"}, poll(t, c, 1))
		require.Equal(t, 1, d.fired(t, f))
	})

	t.Run("bad input", func(t *testing.T) {
		for args, want := range map[string]struct {
			code int
			text string
		}{
			"add close --api BrokerHeartbeat":          {2, "use one of AddOffsetsToTxn"},
			"add error --api Fetch --error NOPE":       {2, "OFFSET_OUT_OF_RANGE"},
			"add rebalance --group nobody":             {7, `group "nobody" has no members`},
			"add fence-producer --transactional-id no": {7, `no producer has the transactional id "no"`},
			"add kill-leader --topic missing":          {7, "does not exist"},
			"add isolate-leader --topic two":           {7, "more than one node"},
			"clear 999":                                {4, "there is no fault"},
		} {
			out, code := d.cli(t, strings.Fields("fault "+args)...)
			require.Equal(t, want.code, code, out)
			require.Contains(t, out, want.text)
		}
		out, _ := d.cli(t, "fault", "list", "-o", "name")
		require.Empty(t, out, "a rejected fault is not kept")
	})
}

// member is a consumer that reports what happens to its partitions.
type member struct {
	*kgo.Client
	assigned, revoked, lost chan struct{}
}

// joinGroup returns a member that has consumed a record. The group has the name of the topic.
func (d *instance) joinGroup(t *testing.T, topic string, opts ...kgo.Opt) *member {
	m := &member{assigned: make(chan struct{}, 100), revoked: make(chan struct{}, 100), lost: make(chan struct{}, 100)}
	notify := func(event chan struct{}) func(context.Context, *kgo.Client, map[string][]int32) {
		return func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
			if len(partitions) > 0 {
				event <- struct{}{}
			}
		}
	}
	m.Client = d.client(t, topic, append([]kgo.Opt{
		kgo.ConsumerGroup(topic), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(), kgo.Balancers(kgo.RangeBalancer()),
		kgo.OnPartitionsAssigned(notify(m.assigned)), kgo.OnPartitionsRevoked(notify(m.revoked)), kgo.OnPartitionsLost(notify(m.lost)),
	}, opts...)...)
	mustSend(t, m.Client, "x")
	poll(t, m.Client, 1)
	e2e.Receive(t, maxWait, m.assigned, "the first assignment")
	return m
}

func TestDevGroupActions(t *testing.T) {
	e2e.Parallel(t)
	d := startInstance(t, "--topic", "next:4")
	for group, opts := range map[string][]kgo.Opt{"classic": nil, "next": {kgo.ServerSideBalancer()}} {
		t.Run(group, func(t *testing.T) {
			m := d.joinGroup(t, group, opts...)
			described, err := (&kmsg.ConsumerGroupDescribeRequest{Groups: []string{group}}).RequestWith(limited(t), m)
			require.NoError(t, err)
			require.Equal(t, group == "next", described.Groups[0].ErrorCode == 0, "whether the group uses KIP-848")

			f := d.fault(t, "add rebalance --group %s", group)
			e2e.Receive(t, maxWait, m.revoked, "the revocation")
			e2e.Receive(t, maxWait, m.assigned, "the next assignment")
			require.Equal(t, 1, d.fired(t, f))
			require.Empty(t, m.lost)

			f = d.fault(t, "add expire-member --group %s", group)
			e2e.Receive(t, maxWait, m.lost, "the loss of the partitions")
			e2e.Receive(t, maxWait, m.assigned, "the next assignment")
			require.Equal(t, 1, d.fired(t, f))
		})
	}
	for i, fault := range []string{"expire-member", "error --error UNKNOWN_MEMBER_ID"} {
		t.Run(fault+" at a commit", func(t *testing.T) {
			group := fmt.Sprint("commit", i)
			m := d.joinGroup(t, group)
			f := d.fault(t, "add %s --api OffsetCommit --group %s", fault, group)
			require.ErrorIs(t, m.CommitUncommittedOffsets(limited(t)), kerr.UnknownMemberID)
			// The client rejoins at once, and reports its partitions as lost only if a heartbeat fails first.
			e2e.Receive(t, maxWait, m.assigned, "the next assignment")
			require.Equal(t, []string{"x"}, poll(t, m.Client, 1), "the offset was not committed")
			require.Equal(t, 1, d.fired(t, f))
		})
	}
}

func TestDevFencesProducers(t *testing.T) {
	e2e.Parallel(t)
	d := startInstance(t)
	for i, fault := range []string{"fence-producer", "fence-producer --api EndTxn", "error --api EndTxn --error PRODUCER_FENCED"} {
		name := fmt.Sprint("txn", i)
		c := d.client(t, name, kgo.TransactionalID(name), kgo.TransactionTimeout(10*time.Minute))
		require.NoError(t, c.BeginTransaction())
		mustSend(t, c, "aborted")
		f := d.fault(t, "add %s --transactional-id %s", fault, name)
		require.ErrorIs(t, c.EndTransaction(limited(t), kgo.TryCommit), kerr.ProducerFenced, fault)
		reader := d.client(t, name, kgo.ConsumeTopics(name), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		mustSend(t, reader, "after")
		require.Equal(t, []string{"after"}, poll(t, reader, 1), fault)
		require.Equal(t, 1, d.fired(t, f))
	}
}

// A client must find another leader or coordinator, and continue without losing a record or an offset.
func TestDevNodeActions(t *testing.T) {
	e2e.Parallel(t)
	for _, verb := range []string{verbKill, verbPause, verbIsolate} {
		for _, role := range []string{"leader", "coordinator"} {
			t.Run(verb+"-"+role, func(t *testing.T) {
				t.Parallel()
				d := startInstance(t, "--nodes", "3", "--topic", "t")
				impatient := []kgo.Opt{kgo.RequestTimeoutOverhead(time.Second), kgo.ProduceRequestTimeout(time.Second), kgo.AlwaysRetryEOF()}
				m := d.joinGroup(t, "t", impatient...)
				require.NoError(t, m.CommitUncommittedOffsets(limited(t)))
				admin := kadm.NewClient(d.client(t, "t", impatient...))
				holder := func() int {
					if role == "coordinator" {
						return int(admin.FindGroupCoordinators(limited(t), "t")["t"].NodeID)
					}
					topics, _ := admin.ListTopics(limited(t), "t")
					return int(topics["t"].Partitions[0].Leader)
				}
				before, target := holder(), map[string]string{"leader": "--topic t", "coordinator": "--group t"}[role]

				f := d.fault(t, "add %s-%s %s --duration 1h", verb, role, target)
				require.Equal(t, []any{before, true}, []any{f.Node, f.Active})
				require.Eventually(t, func() bool { now := holder(); return now > 0 && now != before }, maxWait, 50*time.Millisecond)
				require.EqualValues(t, 1, mustSend(t, m.Client, "y").Offset)
				require.Eventually(t, func() bool {
					offsets, err := admin.FetchOffsets(limited(t), "t")
					return err == nil && offsets["t"][0].At == 1
				}, maxWait, 50*time.Millisecond)

				require.Equal(t, 1, d.fired(t, f))
				out, code := d.cli(t, "health", "--exit-when-healthy", "--timeout", "1m", "-b", d.Brokers[before-1])
				require.Zero(t, code, out)
			})
		}
	}
}

func TestDevHealsAKilledNodeAfterTheDuration(t *testing.T) {
	e2e.Parallel(t)
	d := startInstance(t)
	c := d.client(t, "t", kgo.ConsumeTopics("t"))
	f := d.fault(t, "add kill-leader --topic t --api Produce --nth 2 --duration 200ms")
	mustSend(t, c, "before")
	mustSend(t, c, "after")
	requireLog(t, c, "t", []string{"before", "after"})
	require.Equal(t, 1, d.fired(t, f))
}
