//go:build integration

package loops

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"cordwood/fsm/metadata"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/logstore/record"
)

// sourceNode is a cluster of one node.
type sourceNode struct {
	address, dataDir string
	restart          func(t *testing.T, whileDown func())
}

// quickCoordinators is mirrorSettings for Kafka.
const quickCoordinators = "group.initial.rebalance.delay.ms=0\noffsets.topic.num.partitions=1\ntransaction.state.log.num.partitions=1"

// startSourceNode starts Kafka with -kafka, and else Cordwood.
func startSourceNode(t *testing.T) sourceNode {
	if *kafkaScript != "" {
		kafka := startKafka(t, quickCoordinators)
		return sourceNode{kafka.Seeds()[0], filepath.Join(kafka.Dir, "1", "data"), func(t *testing.T, whileDown func()) {
			require.NoError(t, kafka.Kill(1))
			require.NoError(t, kafka.Stop()) // waits for the exit
			whileDown()
			require.NoError(t, kafka.Revive(t.Context(), 1))
		}}
	}
	c := startMirrorNodes(t, 1, harness.Options{Settings: fastCompaction})
	return sourceNode{c.Bootstrap()[0], c.Node(1).DataDir(), func(t *testing.T, whileDown func()) {
		require.NoError(t, c.Kill())
		whileDown()
		c.For(t).StartAll(e2e.LongWait)
	}}
}

// These cases depend on how the source behaves, so make mirror-kafka runs them against Kafka. They share one source, and each has its
// own topics and groups there.
func TestMirrorSource(t *testing.T) {
	e2e.Parallel(t)
	source := startSourceNode(t)
	t.Run("Diverged", func(t *testing.T) { mirrorDiverged(t, mirrorOf(t, source.address), source) }) // alone: it restarts the source
	for name, run := range map[string]func(*testing.T, *mirrorTest){
		"CutOver": mirrorCutOver, "Deleted": mirrorDeleted, "Overtaken": mirrorOvertaken, "LogStart": mirrorLogStart, "Stale": mirrorStale,
		"OpenTransaction": mirrorOpenTransaction, "OffsetsWait": mirrorOffsetsWait, "PromoteBlockers": mirrorPromoteBlockers,
		"OldVersions": mirrorOldVersions,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(t, mirrorOf(t, source.address))
		})
	}
}

func mirrorCutOver(t *testing.T, m *mirrorTest) {
	createBackedUpTopics(t, m.source)
	fillBackedUpTopics(t, m.source, 0)
	m.source.CreateUnreplicated("cutover", 1, "message.timestamp.type=LogAppendTime", "compression.type=lz4")
	m.source.Send("cutover", 0, "a", "b")
	topics := append([]string{"cutover"}, backedUpTopics...)
	m.start("--topics cutover|compacted|plain|transactional")
	m.awaitCopy(topics...)
	require.ElementsMatch(t, topics, m.target.TopicNames())
	m.target.AwaitOffsets("readers", e2e.Offsets{"plain/0": 5})
	require.False(t, writable(t, m.target, "plain"))
	m.exits(0, "verify", "")

	m.source.Send("plain", 2, "later")
	m.source.BeginTransaction("transactional", "aborted")(kgo.TryAbort)
	m.source.CommitOffset("cutover", "cutover", 1)
	m.promote("")
	require.ElementsMatch(t, topics, m.promoted())
	for _, topic := range topics {
		require.Equal(t, logsOf(t, m.source, topic), logsOf(t, m.target, topic))
	}
	require.Equal(t, content(t, m.source, backedUpTopics...), content(t, m.target, backedUpTopics...))
	offsets, err := m.target.KafkaAdmin().FetchOffsets(t.Context(), "readers")
	require.NoError(t, err)
	require.EqualValues(t, -1, offsets["plain"][0].LeaderEpoch)

	require.True(t, writable(t, m.target, "cutover"))
	require.Equal(t, "b\nlocal\n", m.target.CLIf("consume cutover -q --group cutover -n 2 --timeout 1m").RequireExit(0).Output())
}

func mirrorDiverged(t *testing.T, m *mirrorTest, source sourceNode) {
	for _, topic := range []string{"regrown", "shorter"} {
		m.source.CreateUnreplicated(topic, 2)
		m.source.Send(topic, 0, "kept")
		m.source.Send(topic, 0, "lost", "too")
	}
	running := m.named("running")
	running.start("--topics shorter")
	down := m.start("--topics regrown")
	m.awaitCopy("regrown", "shorter")
	down.stop()
	regrown, shorter := logsOf(t, m.target, "regrown"), logsOf(t, m.target, "shorter")

	source.restart(t, func() {
		loseTail(t, source.dataDir, "regrown")
		loseTail(t, source.dataDir, "shorter")
	})
	m.source.Send("regrown", 0, "x", "y") // ends where a copied batch ends
	m.source.Send("regrown", 0, "z")
	m.source.Send("regrown", 1, "intact")
	m.source.CommitOffset("regrown", "regrown", 4)
	require.Equal(t, []string{"0:kept", "1:x", "2:y", "3:z"}, m.source.CommittedValues("regrown"))
	m.run("")
	m.awaitStops(stopReasons{"regrown/0": metadata.StopDiverged})
	running.awaitStops(stopReasons{"shorter/0": metadata.StopDiverged})
	m.awaitOffsetsHeldBy("regrown/0")
	m.awaitLogs("regrown", []partitionLog{regrown[0], logsOf(t, m.source, "regrown")[1]})
	require.Empty(t, m.target.GroupOffsets("regrown"))
	require.Contains(t, m.exits(7, "resume", "regrown --accept-loss"), "diverged")
	m.refusesPromotion("regrown/0.*diverged")
	m.exits(20, "verify", "")

	// One way out keeps the copied records, and the other takes the source's.
	require.Equal(t, shorter, logsOf(t, m.target, "shorter"))
	require.Regexp(t, "shorter.*diverged", running.exits(0, "failover", "--yes"))
	require.Equal(t, []string{"0:kept", "1:lost", "2:too"}, m.target.CommittedValues("shorter"))
	m.target.DeleteTopic("regrown")
	m.awaitCopy("regrown")
	m.awaitStops(stopReasons{})
	m.target.AwaitOffsets("regrown", e2e.Offsets{"regrown/0": 4})
}

func mirrorDeleted(t *testing.T, m *mirrorTest) {
	for _, topic := range []string{"del-gone", "del-again", "del-stays"} {
		m.source.CreateUnreplicated(topic, 1)
		m.source.Send(topic, 0, "old")
	}
	c := m.start("--topics del-.*")
	m.awaitCopy("del-gone", "del-again", "del-stays")
	gone, again := logsOf(t, m.target, "del-gone"), logsOf(t, m.target, "del-again")

	m.source.DeleteTopic("del-gone")
	m.awaitStops(stopReasons{"del-gone/0": metadata.StopDeleted})
	m.source.CommitOffset("del", "del-stays", 0)
	m.target.AwaitOffsets("del", e2e.Offsets{"del-stays/0": 0})

	// Nothing of a new topic with the same name may reach the old one.
	c.stop()
	m.source.DeleteTopic("del-again")
	m.source.CreateUnreplicated("del-again", 2, "retention.bytes=1000000")
	m.source.Send("del-again", 0, "new")
	m.source.Send("del-again", 0, "newer")
	m.source.DeleteRecords("del-again", 0, 1)
	m.source.CommitOffset("del", "del-again", 1)
	m.source.CommitOffset("del", "del-stays", 1)
	m.source.Send("del-stays", 0, "more")
	m.run("")
	m.awaitStops(stopReasons{"del-gone/0": metadata.StopDeleted, "del-again/0": metadata.StopDeleted})
	m.awaitCopy("del-stays")
	m.exits(0, "resume", "del-again --accept-loss")
	m.awaitStops(stopReasons{"del-gone/0": metadata.StopDeleted, "del-again/0": metadata.StopDeleted})
	m.awaitRound()
	require.Contains(t, m.state().Report.OffsetsHeldBy, "del-again")
	require.Equal(t, e2e.Offsets{"del-stays/0": 0}, m.target.GroupOffsets("del"))
	require.Equal(t, gone, logsOf(t, m.target, "del-gone"))
	require.Equal(t, again, logsOf(t, m.target, "del-again"))
	require.Equal(t, "-1", m.target.Config("del-again", "retention.bytes"))
	m.refusesPromotion("del-again")

	m.target.DeleteTopic("del-again")
	m.awaitCopy("del-again")
	m.target.AwaitOffsets("del", e2e.Offsets{"del-stays/0": 1, "del-again/0": 1})
}

func mirrorOvertaken(t *testing.T, m *mirrorTest) {
	m.source.CreateUnreplicated("overtaken", 2)
	m.source.Send("overtaken", 0, "a", "b")
	c := m.start("--topics overtaken")
	m.awaitCaughtUp("overtaken")
	c.stop()
	copied := logsOf(t, m.target, "overtaken")

	m.source.Send("overtaken", 0, "c", "d", "e")
	m.source.Send("overtaken", 0, "f")
	m.source.DeleteRecords("overtaken", 0, 5)
	m.source.Send("overtaken", 1, "x", "y") // it was empty, but it had caught up
	m.source.DeleteRecords("overtaken", 1, 2)
	m.source.CommitOffset("overtaken", "overtaken", 6)
	c = m.run("")
	stopped := stopReasons{"overtaken/0": metadata.StopOvertaken, "overtaken/1": metadata.StopOvertaken}
	m.awaitStops(stopped)
	require.Contains(t, m.partition("overtaken", 0).Stop.Detail, "offsets 2 to 4")
	require.Contains(t, m.exits(7, "resume", "overtaken"), "--accept-loss")
	c.kill() // a stop outlives the copier
	m.run("")
	m.awaitOffsetsHeldBy("overtaken/0")
	m.awaitStops(stopped)
	require.Equal(t, copied, logsOf(t, m.target, "overtaken"))
	require.Empty(t, m.target.GroupOffsets("overtaken"))
	m.refusesPromotion("overtaken/0")

	m.exits(0, "resume", "overtaken --accept-loss")
	m.awaitCopy("overtaken")
	m.target.AwaitOffsets("overtaken", e2e.Offsets{"overtaken/0": 6})
	m.awaitStops(stopReasons{})
	require.Equal(t, []string{"5:f"}, m.target.CommittedValues("overtaken"))
}

func mirrorLogStart(t *testing.T, m *mirrorTest) {
	m.source.CreateUnreplicated("logstart", 2)
	for n := range int32(2) {
		m.source.Send("logstart", n, "a", "b")
		m.source.Send("logstart", n, "c", "d", "e", "f")
	}
	m.source.DeleteRecords("logstart", 0, 3) // inside a batch
	m.source.DeleteRecords("logstart", 1, 6) // nothing is left
	c := m.start("--topics logstart")
	m.awaitCaughtUp("logstart")
	require.Equal(t, []string{"3:d", "4:e", "5:f"}, m.target.CommittedValues("logstart"))

	m.source.DeleteRecords("logstart", 0, 4) // while idle
	m.awaitCopy("logstart")
	c.kill()
	m.source.DeleteRecords("logstart", 0, 5)
	require.NoError(t, m.nodes.Kill())
	m.nodes.StartAll(e2e.LongWait)
	m.run("")
	m.awaitCopy("logstart")
	m.source.DeleteRecords("logstart", 0, 6)
	m.awaitCopy("logstart")
	m.source.Send("logstart", 0, "g")
	m.source.Send("logstart", 1, "h")
	m.awaitCopy("logstart")
	m.awaitStops(stopReasons{})
	require.Equal(t, []string{"6:g"}, m.target.CommittedValues("logstart"))
}

func mirrorStale(t *testing.T, m *mirrorTest) {
	retention := map[string]int{"stale-tombstone": 1000, "stale-marker": 1000, "stale-not": 3_600_000}
	for topic := range retention {
		m.source.CreateUnreplicated(topic, 1, "cleanup.policy=compact", "segment.ms=100", "min.cleanable.dirty.ratio=0")
		m.source.Send(topic, 0, "key=value")
	}
	end := m.source.BeginTransaction("stale-marker", "aborted")
	c := m.start("--topics stale-.*")
	m.awaitCaughtUp("stale-tombstone", "stale-marker", "stale-not")
	c.stop()
	for topic, ms := range retention { // only now, or the topics would be compared instead
		m.source.AlterConfig(topic, "delete.retention.ms", fmt.Sprint(ms))
		m.source.AwaitConfig(topic, "delete.retention.ms", fmt.Sprint(ms))
	}

	tombstone := &kgo.Record{Topic: "stale-tombstone", Key: []byte("key")}
	require.NoError(t, m.source.SharedClient().ProduceSync(t.Context(), tombstone).FirstErr())
	end(kgo.TryAbort)
	m.source.Send("stale-not", 0, "key=overwritten")
	m.source.Send("stale-not", 0, "key=last")
	for topic, offset := range map[string]int64{"stale-tombstone": 1, "stale-marker": 2, "stale-not": 1} {
		e2e.Await(t, e2e.LongWait, fmt.Sprint("compaction removes offset ", offset, " of ", topic), func() error {
			e2e.SendBatch(t, m.source.SharedClient(), topic, 0, fmt.Sprint(time.Now().UnixNano(), "=rolls")) // Kafka rolls only on an append
			batches := logsOf(t, m.source, topic)[0].Batches
			return e2e.Check(!slices.ContainsFunc(batches, func(h record.Header) bool { return h.BaseOffset == offset }), batches)
		})
	}
	m.run("")
	m.awaitStops(stopReasons{"stale-tombstone/0": metadata.StopStale, "stale-marker/0": metadata.StopStale})
	require.EqualValues(t, 1, m.target.EndOffset("stale-tombstone", 0))
	require.EqualValues(t, 2, m.target.EndOffset("stale-marker", 0))
	require.Contains(t, m.exits(7, "resume", "stale-tombstone"), "--accept-loss")

	m.exits(0, "resume", "stale-tombstone --accept-loss")
	for _, topic := range []string{"stale-tombstone", "stale-not"} {
		e2e.AwaitEqual(t, m.source.CommittedValues(topic), func() []string { // the target may not have compacted offset 0 yet
			return slices.DeleteFunc(m.target.CommittedValues(topic), func(r string) bool { return r == "0:key=value" })
		})
	}
	m.awaitRound()
	m.awaitStops(stopReasons{"stale-marker/0": metadata.StopStale})
}

func mirrorOpenTransaction(t *testing.T, m *mirrorTest) {
	m.source.CreateUnreplicated("open", 2)
	m.source.BeginTransaction("open", "committed")(kgo.TryCommit)
	end := m.source.BeginTransaction("open", "split")
	m.source.Send("open", 0, "plain")
	m.start("--topics open")
	m.awaitCopy("open")
	m.refusesPromotion("open/0.*transaction")

	report := m.exits(0, "failover", "--yes")
	require.Regexp(t, "(?is)abort.*open/0|open/0.*abort", report)
	require.True(t, writable(t, m.target, "open"))
	end(kgo.TryCommit)
	want := []string{"0:committed", "3:plain", "5:local"}
	require.Equal(t, want, m.target.CommittedValues("open"))

	third := mirrorOf(t, m.target.Seeds()[0])
	third.start("")
	third.awaitCopy("open")
	require.Equal(t, want, third.target.CommittedValues("open"))
}

func mirrorOffsetsWait(t *testing.T, m *mirrorTest) {
	m.source.CreateUnreplicated("wait-input", 1)
	m.source.CreateUnreplicated("wait-output", 1)
	m.source.Send("wait-input", 0, "a", "b", "c")
	m.source.CommitOffset("wait", "wait-input", 0)
	m.start("--topics wait-.*")
	m.target.AwaitOffsets("wait", e2e.Offsets{"wait-input/0": 0})

	m.from.editFetches(m.source.Metadata("wait-output").TopicID, func(p *kmsg.FetchResponseTopicPartition) {
		p.RecordBatches = []byte{}
	})
	m.source.Send("wait-output", 0, "A")
	m.source.CommitOffset("wait", "wait-input", 1)
	m.source.Send("wait-input", 0, "d")
	m.awaitCopy("wait-input")
	m.awaitOffsetsHeldBy("wait-output/0")
	require.Equal(t, e2e.Offsets{"wait-input/0": 0}, m.target.GroupOffsets("wait"))
	m.from.editFetches([16]byte{}, nil)
	m.target.AwaitOffsets("wait", e2e.Offsets{"wait-input/0": 1})

	// Output that is copied but not yet stable would be aborted by a failover.
	end := m.source.BeginTransaction("wait-output", "B")
	m.source.CommitOffset("wait", "wait-input", 2)
	m.awaitCopy("wait-output")
	m.awaitOffsetsHeldBy("wait-output/0")
	require.Equal(t, e2e.Offsets{"wait-input/0": 1}, m.target.GroupOffsets("wait"))
	end(kgo.TryCommit)
	m.target.AwaitOffsets("wait", e2e.Offsets{"wait-input/0": 2})
	m.awaitOffsetsHeldBy("")
}

func mirrorPromoteBlockers(t *testing.T, m *mirrorTest) {
	m.source.CreateUnreplicated("blocked", 1)
	m.source.Send("blocked", 0, "a")
	c := m.start("--topics blocked.*")
	m.awaitCopy("blocked")

	leave := m.source.JoinGroup("blocked-at-source", "blocked")
	m.refusesPromotion("blocked-at-source")
	leave()
	leave = m.target.JoinGroup("blocked-at-target", "blocked")
	m.source.CommitOffset("blocked-at-target", "blocked", 1)
	m.refusesPromotion("blocked-at-target")
	leave()
	m.source.Send("blocked", 0, "b") // no refusal leaves the copier fenced
	m.awaitCopy("blocked")

	c.stop()
	m.source.Send("blocked", 0, "c")
	m.refusesPromotion("blocked/0")
	c = m.run("")
	m.awaitCopy("blocked")
	c.stop()
	m.source.CreateUnreplicated("blocked-new", 1)
	m.refusesPromotion("blocked-new")

	// A group that consumes other topics is no blocker, and promote itself copies the last offsets and configs.
	m.source.JoinGroup("blocked-elsewhere", "blocked-new")
	m.source.CommitOffset("blocked-at-source", "blocked", 3)
	m.source.AlterConfig("blocked", "retention.bytes", "12345678")
	m.promote("blocked --dry-run")
	require.False(t, writable(t, m.target, "blocked"))
	require.Empty(t, m.target.GroupOffsets("blocked-at-source"))
	began := time.Now()
	m.promote("blocked --settle 1s")
	require.Greater(t, time.Since(began), time.Second)
	require.Equal(t, e2e.Offsets{"blocked/0": 3}, m.target.GroupOffsets("blocked-at-source"))
	require.Equal(t, e2e.Offsets{"blocked/0": 1}, m.target.GroupOffsets("blocked-at-target"))
	require.Equal(t, "12345678", m.target.Config("blocked", "retention.bytes"))
	require.True(t, writable(t, m.target, "blocked"))
}

// Kafka 2.3 has no topic ids, and 3.0 has none in Fetch.
func mirrorOldVersions(t *testing.T, m *mirrorTest) {
	for topic, versions := range map[string]*kversion.Versions{"kafka23": kversion.V2_3_0(), "kafka30": kversion.V3_0_0()} {
		m := m.named(topic)
		m.source.CreateUnreplicated(topic, 1)
		m.source.BeginTransaction(topic, "a")(kgo.TryCommit)
		m.source.CommitOffset(topic, topic, 1)
		m.from.intercept(limitVersions(versions))
		require.Regexp(t, "re-creat.*unnoticed", m.exits(0, "create", "--topics "+topic))
		c := m.run("")
		m.awaitCopy(topic)
		m.target.AwaitOffsets(topic, e2e.Offsets{topic + "/0": 1})
		m.promote("")
		c.stop()
	}
	m.from.intercept(limitVersions(kversion.V2_2_0()))
	require.Contains(t, m.exits(7, "create", ""), "older than Kafka 2.3")
}
