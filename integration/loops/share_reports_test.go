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
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// The tests in this file are situations in which Apache Kafka's share groups have had a fault.

// limited makes MaxRecords a hard limit (KIP-1206).
func (s *shareSession) limited(records int32) *shareSession {
	s.maxRecords, s.recordLimit = records, true
	return s
}

// close ends the session with a request, and keeps the connection.
func (s *shareSession) close() {
	req := &kmsg.ShareAcknowledgeRequest{GroupID: &s.q.name, MemberID: &s.member, ShareSessionEpoch: -1}
	resp, err := req.RequestWith(s.q.t.Context(), s.node)
	require.NoError(s.q.t, err)
	require.NoError(s.q.t, kerr.ErrorForCode(resp.ErrorCode))
	s.epoch = 0
}

// progress returns what DescribeShareGroupOffsets reports of partition 0.
func (q *jobQueue) progress() string {
	req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: q.name}}}
	resp, err := req.RequestWith(q.t.Context(), q.c.SharedClient())
	if err != nil {
		return err.Error()
	}
	if len(resp.Groups[0].Topics) == 0 {
		return "no state"
	}
	p := resp.Groups[0].Topics[0].Partitions[0]
	return fmt.Sprintf("start %d, lag %d", p.StartOffset, p.Lag)
}

func (q *jobQueue) set(configs ...string) {
	setResourceConfigs(q.t, q.c, kmsg.ConfigResourceTypeGroupConfig, q.name, configs...)
}

func (q *jobQueue) growTopic(partitions int) {
	grown, err := q.c.KafkaAdmin().UpdatePartitions(q.t.Context(), partitions, q.name)
	require.NoError(q.t, err)
	require.NoError(q.t, grown.Error())
	q.c.OffsetRange(q.name, int32(partitions-1))
}

func TestShareBatchBoundaries(t *testing.T) {
	e2e.OptIn(t, "share-groups")
	run := queueSubtests(t, startQueueCluster(t, 1))

	// KAFKA-19859: an acknowledgement after the log start offset had moved into a batch put the start offset back.
	run("log-start-within-acquired-batch", nil, func(t *testing.T, q *jobQueue) {
		q.c.Send(q.name, 0, jobValues(10)...)
		s := q.session("a")
		require.Equal(t, "0-9x1", s.next())
		q.c.DeleteRecords(q.name, 0, 6)
		s.must(0, 1, kgo.AckAccept)
		s.must(2, 7, kgo.AckRelease)
		require.Equal(t, "6-7x2", s.next())
		s.must(6, 8, kgo.AckAccept)
		require.Equal(t, "start 9, lag 1", q.progress())
	})
	// KAFKA-19954: record_limit after a reload, with the start offset within a batch.
	run("record-limit-after-reload", nil, func(t *testing.T, q *jobQueue) {
		q.c.Send(q.name, 0, jobValues(100)...)
		s := q.session("a").limited(5)
		for first := int64(0); first < 20; first += 5 {
			require.Equal(t, fmt.Sprintf("%d-%dx1", first, first+4), s.next())
			s.must(first, first+4, kgo.AckAccept)
			if first%10 == 0 {
				s.close() // the leader discards the share-partition
			}
		}
		require.Equal(t, "20-99x1", q.session("b").next())
	})
	// KAFKA-19632: after a reload, a finished range in the middle of a batch was acquired again.
	run("finished-range-within-batch", nil, func(t *testing.T, q *jobQueue) {
		q.c.Send(q.name, 0, jobValues(10)...)
		s := q.session("a")
		require.Equal(t, "0-9x1", s.next())
		s.must(5, 8, kgo.AckAccept)
		s.close()
		s.maxRecords = 2
		require.Equal(t, "0-4x2 9-9x2", s.next())
	})
	// KAFKA-19808: at the limit of locks, a short read of released records acquired offsets that were not in the response.
	run("redelivery-at-lock-limit", []string{"share.partition.max.record.locks=100"}, func(t *testing.T, q *jobQueue) {
		for range 3 {
			q.c.Send(q.name, 0, jobValues(40)...)
		}
		s := q.session("a")
		require.Equal(t, "0-99x1", s.next())
		s.must(30, 99, kgo.AckRelease)
		s.maxBytes = 1
		for _, want := range []string{"30-39x2", "40-79x2", "80-99x2"} {
			require.Equal(t, want, s.next())
		}
		require.Empty(t, s.fetch(100*time.Millisecond))
	})
	// KAFKA-19953: closing a session released none of a batch's records after the first that another member held.
	run("two-members-in-one-batch", nil, func(t *testing.T, q *jobQueue) {
		q.c.Send(q.name, 0, jobValues(6)...)
		a, b := q.session("a").limited(2), q.session("b").limited(2)
		require.Equal(t, []string{"0-1x1", "2-3x1", "4-5x1"}, []string{a.next(), b.next(), a.next()})
		a.close()
		require.Equal(t, "0-1x2 4-5x2", q.session("c").next())
		b.must(2, 3, kgo.AckAccept)
	})
	// KAFKA-17541: a record that crashes its consumer used up the deliveries of its whole batch.
	run("poison-record", nil, func(t *testing.T, q *jobQueue) {
		const poison = 3
		q.c.Send(q.name, 0, jobValues(8)...)
		s := q.session("a")
		var accepted []int64
		for q.progress() != "start 8, lag 0" {
			var first, last int64
			_, err := fmt.Sscanf(s.next(), "%d-%d", &first, &last)
			require.NoError(t, err)
			if last < poison || first > poison {
				s.must(first, last, kgo.AckAccept)
				for offset := first; offset <= last; offset++ {
					accepted = append(accepted, offset)
				}
			}
			s.close()
		}
		require.Equal(t, []int64{0, 1, 2, 4, 5, 6, 7}, slices.Sorted(slices.Values(accepted)))
	})
}

func TestShareSessionsAndFetches(t *testing.T) {
	e2e.OptIn(t, "share-groups")
	cluster := startQueueCluster(t, 1)
	run := queueSubtests(t, cluster)
	sessions := func() float64 { return cluster.MetricSum("cordwood_share_sessions") }

	// KAFKA-19950: the end of a member's old connection closed the session on its new one.
	run("reopened-on-another-connection", nil, func(t *testing.T, q *jobQueue) {
		q.c.Send(q.name, 0, "job")
		old, current := q.session("a"), q.session("a")
		require.Equal(t, "0-0x1", old.next())
		require.Empty(t, current.fetch(0))
		old.client.Close()
		require.Empty(t, q.session("b").fetch(time.Second))
		current.must(0, 0, kgo.AckAccept)
	})
	// KAFKA-19015 and KAFKA-19159: a disconnection frees a session, and nothing else evicts one.
	run("session-limit", nil, func(t *testing.T, q *jobQueue) {
		e2e.AwaitEqual(t, 0.0, sessions)
		setResourceConfigs(t, q.c, kmsg.ConfigResourceTypeBroker, "", "group.share.max.share.sessions=2")
		defer setResourceConfigs(t, q.c, kmsg.ConfigResourceTypeBroker, "", "group.share.max.share.sessions=2000")
		q.c.Send(q.name, 0, "job")
		a, b, c := q.session("a"), q.session("b"), q.session("c")
		require.Equal(t, "0-0x1", a.next())
		require.Empty(t, b.fetch(0))
		require.Equal(t, "SHARE_SESSION_LIMIT_REACHED", c.fetch(0))
		b.epoch = 0
		require.Empty(t, b.fetch(0), "a member may replace its own session")
		a.client.Close()
		require.Equal(t, "0-0x2", c.next())
	})
	run("member-limit", nil, func(t *testing.T, q *jobQueue) {
		setResourceConfigs(t, q.c, kmsg.ConfigResourceTypeBroker, "", "group.share.max.size=2")
		defer setResourceConfigs(t, q.c, kmsg.ConfigResourceTypeBroker, "", "group.share.max.size=200")
		heartbeat := func(member string, epoch int32) error {
			req := &kmsg.ShareGroupHeartbeatRequest{GroupID: q.name, MemberID: member, MemberEpoch: epoch, SubscribedTopicNames: []string{q.name}}
			resp, err := req.RequestWith(t.Context(), q.c.SharedClient())
			require.NoError(t, err)
			return kerr.ErrorForCode(resp.ErrorCode)
		}
		require.NoError(t, heartbeat("a", 0))
		require.NoError(t, heartbeat("b", 0))
		require.ErrorIs(t, heartbeat("c", 0), kerr.GroupMaxSizeReached)
		require.NoError(t, heartbeat("b", 0), "a member may rejoin a full group")
		require.NoError(t, heartbeat("a", -1))
		require.NoError(t, heartbeat("c", 0))
	})
	// KAFKA-17951: a partition with a backlog starved the others.
	run("rotation", nil, func(t *testing.T, q *jobQueue) {
		q.growTopic(3)
		s := q.session("a").limited(1)
		s.partitions = []int32{0, 1, 2}
		require.Empty(t, s.fetch(time.Second))
		for p := range int32(3) {
			q.c.Send(q.name, p, jobValues(10)...)
		}
		for _, want := range []string{"0-0x1", "1:0-0x1", "2:0-0x1", "1-1x1", "1:1-1x1", "2:1-1x1"} {
			require.Equal(t, want, s.next())
		}
	})
	// KAFKA-17743: a fetch waits for MinBytes, but not beyond MaxWait, and no longer once they are there.
	run("min-bytes", nil, func(t *testing.T, q *jobQueue) {
		q.c.Send(q.name, 0, "job")
		s := q.session("a")
		s.minBytes = 1000
		began := time.Now()
		require.Equal(t, "0-0x1", s.fetch(2*time.Second))
		require.GreaterOrEqual(t, time.Since(began), 2*time.Second)
		for range 2 {
			q.c.Send(q.name, 0, strings.Repeat("x", 400))
		}
		began = time.Now()
		require.Equal(t, "1-2x1", s.fetch(20*time.Second))
		require.Less(t, time.Since(began), 20*time.Second)
	})
	// KAFKA-20736: the Java client leaves a partition in the session of its former leader. Its error must not end every fetch at once.
	run("failed-partition-stays-in-session", nil, func(t *testing.T, q *jobQueue) {
		s := q.session("a")
		s.partitions = []int32{0, 7}
		require.Equal(t, "7:UNKNOWN_TOPIC_OR_PARTITION", s.fetch(20*time.Second))
		began := time.Now()
		require.Equal(t, "7:UNKNOWN_TOPIC_OR_PARTITION", s.fetch(time.Second))
		require.GreaterOrEqual(t, time.Since(began), time.Second)
		q.c.Send(q.name, 0, "job")
		require.Equal(t, "0-0x1 7:UNKNOWN_TOPIC_OR_PARTITION", s.next())
	})
	run("renewed-for-many-lock-durations", []string{"share.record.lock.duration.ms=2000"}, func(t *testing.T, q *jobQueue) {
		q.c.Send(q.name, 0, "slow")
		slow, fast, producer := q.session("slow"), q.session("fast"), q.c.ManualClient()
		require.Equal(t, "0-0x1", slow.next())
		next := int64(1)
		e2e.During(t, 7*time.Second, func() {
			slow.must(0, 0, kgo.AckRenew)
			e2e.SendBatch(t, producer, q.name, 0, "job")
			require.Equal(t, fmt.Sprintf("%d-%[1]dx1", next), fast.next())
			fast.must(next, next, kgo.AckAccept)
			next++
		})
		require.Equal(t, "0-0x2", fast.next(), "the lock expires without renewals")
	})
	e2e.AwaitEqual(t, 0.0, sessions)
}

func TestShareStartOffsets(t *testing.T) {
	e2e.OptIn(t, "share-groups")
	run := queueSubtests(t, startQueueCluster(t, 1))

	// KAFKA-20742: a partition that is added to a topic which the group reads starts at its first record, even with latest.
	run("added-partition", nil, func(t *testing.T, q *jobQueue) {
		q.set("share.auto.offset.reset=latest")
		s := q.session("a")
		require.Empty(t, s.fetch(time.Second))
		q.growTopic(2)
		q.c.Send(q.name, 1, jobValues(3)...)
		s.partitions = []int32{0, 1}
		require.Equal(t, "1:0-2x1", s.fetch(10*time.Second))
	})
	// KAFKA-20034: the lag was unknown after a reset.
	run("lag-after-reset", nil, func(t *testing.T, q *jobQueue) {
		q.c.Send(q.name, 0, jobValues(10)...)
		s := q.session("a")
		require.Equal(t, "0-9x1", s.next())
		s.must(5, 8, kgo.AckAccept)
		require.Equal(t, "start 0, lag 6", q.progress())
		s.close()
		q.reset(3)
		require.Equal(t, "start 3, lag 7", q.progress())
	})
	// KAFKA-20910: a reset must void the leader's copy. A member that was removed and rejoins may have kept its session.
	run("reset-under-idle-session", nil, func(t *testing.T, q *jobQueue) {
		q.c.Send(q.name, 0, jobValues(4)...)
		s := q.session("a")
		require.Equal(t, "0-3x1", s.next())
		s.must(0, 3, kgo.AckAccept)
		q.reset(1)
		require.Equal(t, "1-3x1", s.fetch(25*time.Second))
	})
	run("deleted-offsets", nil, func(t *testing.T, q *jobQueue) {
		q.c.Send(q.name, 0, jobValues(4)...)
		s := q.session("a")
		require.Equal(t, "0-3x1", s.next())
		s.must(0, 1, kgo.AckAccept)
		req := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: q.name, Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: q.name}}}
		resp, err := req.RequestWith(t.Context(), q.c.SharedClient())
		require.NoError(t, err)
		require.Zero(t, resp.Topics[0].ErrorCode)
		require.Error(t, s.acknowledge(2, 3, kgo.AckAccept))
		require.Equal(t, "no state", q.progress())
		require.Equal(t, "0-3x1", s.next())
	})
	run("by-duration", nil, func(t *testing.T, q *jobQueue) {
		producer := q.c.ManualClient()
		for _, age := range []time.Duration{3 * time.Hour, 2 * time.Hour, 30 * time.Minute, 20 * time.Minute} {
			job := &kgo.Record{Topic: q.name, Timestamp: time.Now().Add(-age)}
			require.NoError(t, producer.ProduceSync(t.Context(), job).FirstErr())
		}
		for age, want := range map[string]string{"PT1H": "2-3x1", "P1000D": "0-3x1", "PT1M": ""} {
			q.set("share.auto.offset.reset=by_duration:" + age)
			q.reset(-1)
			s := q.session(age)
			require.Equal(t, want, s.fetch(5*time.Second), age)
			s.close()
		}
	})
	run("open-transaction", []string{"share.isolation.level=read_committed"}, func(t *testing.T, q *jobQueue) {
		end := q.c.BeginTransaction(q.name, "a", "b")
		q.c.Send(q.name, 0, "plain")
		s := q.session("a")
		require.Empty(t, s.fetch(time.Second))
		end(kgo.TryAbort)
		require.Equal(t, "2-3x1", s.next())
		s.must(2, 3, kgo.AckRelease)
		s.close()
		require.Equal(t, []string{"plain"}, drainQueue(q.c.Endpoint, q.name, q.name))
		e2e.AwaitEqual(t, "start 4, lag 0", q.progress)
	})
}

// compactAllBut sends records until compaction has left exactly these of the offsets below end.
func (q *jobQueue) compactAllBut(end int64, want ...string) {
	q.c.AlterConfig(q.name, "cleanup.policy", "compact")
	producer := q.c.ManualClient()
	e2e.AwaitEqual(q.t, want, func() (left []string) {
		e2e.SendBatch(q.t, producer, q.name, 0, "filler=x") // closes the active segment
		for _, value := range q.c.CommittedValues(q.name) {
			var offset int64
			_, err := fmt.Sscanf(value, "%d:", &offset)
			require.NoError(q.t, err)
			if offset < end {
				left = append(left, value)
			}
		}
		return left
	})
}

func TestShareCompactedTopic(t *testing.T) {
	e2e.OptIn(t, "share-groups")
	cluster := e2e.Start(t, 1, harness.Options{Settings: "storage: { retention_check_interval: 1s, compaction_interval: 1s }"})
	newQueue := func(t *testing.T, name string, configs ...string) *jobQueue {
		c := cluster.For(t)
		c.CreateTopic(name, 1, "segment.ms=100", "min.cleanable.dirty.ratio=0.01")
		c.Send(name, 0, "a=1", "b=1")
		c.Send(name, 0, "c=1", "d=1", "e=1")
		return newJobQueue(t, c, name, configs...)
	}
	overwrite := func(q *jobQueue) {
		q.c.Send(q.name, 0, "a=2", "b=2", "c=2", "e=2")
		q.compactAllBut(5, "3:d=1")
	}

	// KAFKA-17351: released records that compaction had removed stayed available for ever.
	t.Run("released", func(t *testing.T) {
		q := newQueue(t, "released")
		s := q.session("a")
		require.Equal(t, "0-4x1", s.next())
		s.close()
		overwrite(q)
		jobs := slices.DeleteFunc(drainQueue(q.c.Endpoint, q.name, q.name), func(job string) bool { return job == "filler=x" })
		require.Equal(t, []string{"a=2", "b=2", "c=2", "d=1", "e=2"}, jobs)
		e2e.AwaitEqual(t, fmt.Sprintf("start %d, lag 0", q.c.EndOffset(q.name, 0)), q.progress)
	})
	t.Run("rejected", func(t *testing.T) {
		q := newQueue(t, "rejected", "errors.deadletterqueue.topic.name=dlq.jobs", "errors.deadletterqueue.copy.record.enable=true")
		s := q.session("a")
		require.Equal(t, "0-4x1", s.next())
		s.must(0, 4, kgo.AckReject)
		overwrite(q)
		q.c.CreateTopic("dlq.jobs", 1, deadLetterConfig)
		awaitDeadLetters(t, q.c, "dlq.jobs", "0:", "1:", "2:", "3:d=1", "4:")
	})
}

func TestShareDefaults(t *testing.T) {
	e2e.OptIn(t, "share-groups")
	const lock = "group.share.record.lock.duration.ms"
	c := e2e.Start(t, 1, harness.Options{})
	require.Contains(t, c.CLIf("cluster config %s=500", lock).RequireExit(7).Stderr, "group.share.min.record.lock.duration.ms (15000)")
	c.CLIf("cluster config %s=500 group.share.min.record.lock.duration.ms=500", lock).RequireExit(0)
	c.CLIf("cluster config --unset group.share.min.record.lock.duration.ms").RequireExit(7)
	settings := c.CLIf("group set workers share.redelivery.backoff.ms=5").RequireExit(0).Stdout
	require.Regexp(t, `share.record.lock.duration.ms +500 +default\n`+
		`share.redelivery.backoff.max.ms +60000 +default\nshare.redelivery.backoff.ms +5 +group workers\n`, settings)
}
