//go:build integration

package loops

import (
	"fmt"
	"os"
	"os/exec"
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
	"cordwood/logstore/record"
)

// sourceNode is a cluster of one node.
type sourceNode struct {
	address, dataDir string
	restart          func(t *testing.T, whileDown func())
}

// startSourceNode starts Kafka with -kafka, and else Cordwood.
func startSourceNode(t *testing.T) sourceNode {
	if *kafkaScript != "" {
		address, dir := startKafka(t)
		return sourceNode{address, filepath.Join(dir, "1", "data"), func(t *testing.T, whileDown func()) {
			runKafkaScript(t, "node", "kill", dir, "1")
			runKafkaScript(t, "stop", dir) // waits for the exit
			whileDown()
			runKafkaScript(t, "node", "start", dir, "1")
		}}
	}
	c := startMirrorNodes(t, 1, harness.Options{Settings: fastCompaction})
	return sourceNode{c.Bootstrap()[0], c.Node(1).DataDir(), func(t *testing.T, whileDown func()) {
		require.NoError(t, c.Kill())
		whileDown()
		startAll(t, c)
	}}
}

// startKafka starts one node on loopback, and returns its address and directory.
func startKafka(t *testing.T) (address, dir string) {
	var ports []int
	eventually(t, time.Minute, "two adjacent free ports", func() bool {
		var err error
		ports, err = harness.FreePorts(2)
		require.NoError(t, err)
		return ports[1] == ports[0]+1
	})
	dir = t.TempDir()
	t.Cleanup(func() { runKafkaScript(t, "stop", dir) })
	runKafkaScript(t, "start", dir, "1", fmt.Sprint(ports[0]))
	return fmt.Sprint("127.0.0.1:", ports[0]), dir
}

func runKafkaScript(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.Command(*kafkaScript, args...)
	cmd.Env = append(os.Environ(), "HEAP=400m", "EXTRA=log.cleaner.backoff.ms=100\ngroup.initial.rebalance.delay.ms=0\n"+
		"offsets.topic.num.partitions=1\ntransaction.state.log.num.partitions=1")
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return string(out)
}

// These cases depend on how the source behaves, so make mirror-kafka runs them against Kafka. They share one source, and each has its
// own topics and groups there.
func TestMirrorSource(t *testing.T) {
	t.Parallel()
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
	createBackedUpTopics(t, m.source.seeds)
	fillBackedUpTopics(t, m.source.seeds, 0)
	m.source.create("cutover", 1, "message.timestamp.type=LogAppendTime", "compression.type=lz4")
	m.source.send("cutover", 0, "a", "b")
	topics := append([]string{"cutover"}, backedUpTopics...)
	m.start("--topics cutover|compacted|plain|transactional")
	m.awaitCopy(topics...)
	require.ElementsMatch(t, topics, m.target.topics())
	m.target.awaitOffsets("readers", groupOffsets{"plain/0": 5})
	require.False(t, m.target.writable("plain"))
	m.exits(0, "verify", "")

	m.source.send("plain", 2, "later")
	m.source.begin("transactional", "aborted")(kgo.TryAbort)
	m.source.commit("cutover", "cutover", 1)
	m.promote("")
	require.ElementsMatch(t, topics, m.promoted())
	for _, topic := range topics {
		require.Equal(t, m.source.logs(topic), m.target.logs(topic))
	}
	require.Equal(t, content(t, m.source.seeds, backedUpTopics...), content(t, m.target.seeds, backedUpTopics...))
	offsets, err := m.target.admin.FetchOffsets(t.Context(), "readers")
	require.NoError(t, err)
	require.EqualValues(t, -1, offsets["plain"][0].LeaderEpoch)

	require.True(t, m.target.writable("cutover"))
	require.Equal(t, "b\nlocal\n", m.target.cli("consume cutover -q --group cutover -n 2"))
}

func mirrorDiverged(t *testing.T, m *mirrorTest, source sourceNode) {
	for _, topic := range []string{"regrown", "shorter"} {
		m.source.create(topic, 2)
		m.source.send(topic, 0, "kept")
		m.source.send(topic, 0, "lost", "too")
	}
	running := m.named("running")
	running.start("--topics shorter")
	down := m.start("--topics regrown")
	m.awaitCopy("regrown", "shorter")
	down.stop()
	regrown, shorter := m.target.logs("regrown"), m.target.logs("shorter")

	source.restart(t, func() {
		loseTail(t, source.dataDir, "regrown")
		loseTail(t, source.dataDir, "shorter")
	})
	m.source.send("regrown", 0, "x", "y") // ends where a copied batch ends
	m.source.send("regrown", 0, "z")
	m.source.send("regrown", 1, "intact")
	m.source.commit("regrown", "regrown", 4)
	require.Equal(t, []string{"0:kept", "1:x", "2:y", "3:z"}, m.source.committed("regrown"))
	m.run("")
	m.awaitStops(stopReasons{"regrown/0": metadata.StopDiverged})
	running.awaitStops(stopReasons{"shorter/0": metadata.StopDiverged})
	m.awaitOffsetsHeldBy("regrown/0")
	m.awaitLogs("regrown", []partitionLog{regrown[0], m.source.logs("regrown")[1]})
	require.Empty(t, m.target.offsets("regrown"))
	require.Contains(t, m.exits(7, "resume", "regrown --accept-loss"), "diverged")
	m.refusesPromotion("regrown/0.*diverged")
	m.exits(20, "verify", "")

	// One way out keeps the copied records, and the other takes the source's.
	require.Equal(t, shorter, m.target.logs("shorter"))
	require.Regexp(t, "shorter.*diverged", running.exits(0, "failover", "--yes"))
	require.Equal(t, []string{"0:kept", "1:lost", "2:too"}, m.target.committed("shorter"))
	m.target.remove("regrown")
	m.awaitCopy("regrown")
	m.awaitStops(stopReasons{})
	m.target.awaitOffsets("regrown", groupOffsets{"regrown/0": 4})
}

func mirrorDeleted(t *testing.T, m *mirrorTest) {
	for _, topic := range []string{"del-gone", "del-again", "del-stays"} {
		m.source.create(topic, 1)
		m.source.send(topic, 0, "old")
	}
	c := m.start("--topics del-.*")
	m.awaitCopy("del-gone", "del-again", "del-stays")
	gone, again := m.target.logs("del-gone"), m.target.logs("del-again")

	m.source.remove("del-gone")
	m.awaitStops(stopReasons{"del-gone/0": metadata.StopDeleted})
	m.source.commit("del", "del-stays", 0)
	m.target.awaitOffsets("del", groupOffsets{"del-stays/0": 0})

	// Nothing of a new topic with the same name may reach the old one.
	c.stop()
	m.source.remove("del-again")
	m.source.create("del-again", 2, "retention.bytes=1000000")
	m.source.send("del-again", 0, "new")
	m.source.send("del-again", 0, "newer")
	m.source.deleteBefore("del-again", 0, 1)
	m.source.commit("del", "del-again", 1)
	m.source.commit("del", "del-stays", 1)
	m.source.send("del-stays", 0, "more")
	m.run("")
	m.awaitStops(stopReasons{"del-gone/0": metadata.StopDeleted, "del-again/0": metadata.StopDeleted})
	m.awaitCopy("del-stays")
	m.exits(0, "resume", "del-again --accept-loss")
	m.awaitStops(stopReasons{"del-gone/0": metadata.StopDeleted, "del-again/0": metadata.StopDeleted})
	m.awaitRound()
	require.Contains(t, m.state().Report.OffsetsHeldBy, "del-again")
	require.Equal(t, groupOffsets{"del-stays/0": 0}, m.target.offsets("del"))
	require.Equal(t, gone, m.target.logs("del-gone"))
	require.Equal(t, again, m.target.logs("del-again"))
	require.Equal(t, "-1", m.target.config("del-again", "retention.bytes"))
	m.refusesPromotion("del-again")

	m.target.remove("del-again")
	m.awaitCopy("del-again")
	m.target.awaitOffsets("del", groupOffsets{"del-stays/0": 1, "del-again/0": 1})
}

func mirrorOvertaken(t *testing.T, m *mirrorTest) {
	m.source.create("overtaken", 2)
	m.source.send("overtaken", 0, "a", "b")
	c := m.start("--topics overtaken")
	m.awaitCaughtUp("overtaken")
	c.stop()
	copied := m.target.logs("overtaken")

	m.source.send("overtaken", 0, "c", "d", "e")
	m.source.send("overtaken", 0, "f")
	m.source.deleteBefore("overtaken", 0, 5)
	m.source.send("overtaken", 1, "x", "y") // it was empty, but it had caught up
	m.source.deleteBefore("overtaken", 1, 2)
	m.source.commit("overtaken", "overtaken", 6)
	c = m.run("")
	stopped := stopReasons{"overtaken/0": metadata.StopOvertaken, "overtaken/1": metadata.StopOvertaken}
	m.awaitStops(stopped)
	require.Contains(t, m.partition("overtaken", 0).Stop.Detail, "offsets 2 to 4")
	require.Contains(t, m.exits(7, "resume", "overtaken"), "--accept-loss")
	c.kill() // a stop outlives the copier
	m.run("")
	m.awaitOffsetsHeldBy("overtaken/0")
	m.awaitStops(stopped)
	require.Equal(t, copied, m.target.logs("overtaken"))
	require.Empty(t, m.target.offsets("overtaken"))
	m.refusesPromotion("overtaken/0")

	m.exits(0, "resume", "overtaken --accept-loss")
	m.awaitCopy("overtaken")
	m.target.awaitOffsets("overtaken", groupOffsets{"overtaken/0": 6})
	m.awaitStops(stopReasons{})
	require.Equal(t, []string{"5:f"}, m.target.committed("overtaken"))
}

func mirrorLogStart(t *testing.T, m *mirrorTest) {
	m.source.create("logstart", 2)
	for n := range int32(2) {
		m.source.send("logstart", n, "a", "b")
		m.source.send("logstart", n, "c", "d", "e", "f")
	}
	m.source.deleteBefore("logstart", 0, 3) // inside a batch
	m.source.deleteBefore("logstart", 1, 6) // nothing is left
	c := m.start("--topics logstart")
	m.awaitCaughtUp("logstart")
	require.Equal(t, []string{"3:d", "4:e", "5:f"}, m.target.committed("logstart"))

	m.source.deleteBefore("logstart", 0, 4) // while idle
	m.awaitCopy("logstart")
	c.kill()
	m.source.deleteBefore("logstart", 0, 5)
	require.NoError(t, m.nodes.Kill())
	startAll(t, m.nodes)
	m.run("")
	m.awaitCopy("logstart")
	m.source.deleteBefore("logstart", 0, 6)
	m.awaitCopy("logstart")
	m.source.send("logstart", 0, "g")
	m.source.send("logstart", 1, "h")
	m.awaitCopy("logstart")
	m.awaitStops(stopReasons{})
	require.Equal(t, []string{"6:g"}, m.target.committed("logstart"))
}

func mirrorStale(t *testing.T, m *mirrorTest) {
	retention := map[string]int{"stale-tombstone": 1000, "stale-marker": 1000, "stale-not": 3_600_000}
	for topic, ms := range retention {
		m.source.create(topic, 1, "cleanup.policy=compact", "segment.ms=100", "min.cleanable.dirty.ratio=0",
			fmt.Sprint("delete.retention.ms=", ms))
		m.source.send(topic, 0, "key=value")
	}
	end := m.source.begin("stale-marker", "aborted")
	c := m.start("--topics stale-.*")
	m.awaitCaughtUp("stale-tombstone", "stale-marker", "stale-not")
	c.stop()

	tombstone := &kgo.Record{Topic: "stale-tombstone", Key: []byte("key")}
	require.NoError(t, m.source.client.ProduceSync(t.Context(), tombstone).FirstErr())
	end(kgo.TryAbort)
	m.source.send("stale-not", 0, "key=overwritten")
	m.source.send("stale-not", 0, "key=last")
	for topic, offset := range map[string]int64{"stale-tombstone": 1, "stale-marker": 2, "stale-not": 1} {
		eventually(t, mirrorPatience, fmt.Sprint("compaction removes offset ", offset, " of ", topic), func() bool {
			sendBatch(t, m.source.client, topic, 0, fmt.Sprint(time.Now().UnixNano(), "=rolls")) // Kafka rolls only on an append
			return !slices.ContainsFunc(m.source.logs(topic)[0].Batches, func(h record.Header) bool { return h.BaseOffset == offset })
		})
	}
	m.run("")
	m.awaitStops(stopReasons{"stale-tombstone/0": metadata.StopStale, "stale-marker/0": metadata.StopStale})
	require.EqualValues(t, 1, m.target.end("stale-tombstone", 0))
	require.EqualValues(t, 2, m.target.end("stale-marker", 0))
	require.Contains(t, m.exits(7, "resume", "stale-tombstone"), "--accept-loss")

	m.exits(0, "resume", "stale-tombstone --accept-loss")
	for _, topic := range []string{"stale-tombstone", "stale-not"} {
		converges(t, m.source.committed(topic), func() []string { // the target may not have compacted offset 0 yet
			return slices.DeleteFunc(m.target.committed(topic), func(r string) bool { return r == "0:key=value" })
		})
	}
	m.awaitRound()
	m.awaitStops(stopReasons{"stale-marker/0": metadata.StopStale})
}

func mirrorOpenTransaction(t *testing.T, m *mirrorTest) {
	m.source.create("open", 2)
	m.source.begin("open", "committed")(kgo.TryCommit)
	end := m.source.begin("open", "split")
	m.source.send("open", 0, "plain")
	m.start("--topics open")
	m.awaitCopy("open")
	m.refusesPromotion("open/0.*transaction")

	report := m.exits(0, "failover", "--yes")
	require.Regexp(t, "(?is)abort.*open/0|open/0.*abort", report)
	require.True(t, m.target.writable("open"))
	end(kgo.TryCommit)
	want := []string{"0:committed", "3:plain", "5:local"}
	require.Equal(t, want, m.target.committed("open"))

	third := mirrorOf(t, m.target.seeds[0])
	third.start("")
	third.awaitCopy("open")
	require.Equal(t, want, third.target.committed("open"))
}

func mirrorOffsetsWait(t *testing.T, m *mirrorTest) {
	m.source.create("wait-input", 1)
	m.source.create("wait-output", 1)
	m.source.send("wait-input", 0, "a", "b", "c")
	m.source.commit("wait", "wait-input", 0)
	m.start("--topics wait-.*")
	m.target.awaitOffsets("wait", groupOffsets{"wait-input/0": 0})

	m.from.editFetches(m.source.metadata("wait-output").TopicID, func(p *kmsg.FetchResponseTopicPartition) {
		p.RecordBatches = []byte{}
	})
	m.source.send("wait-output", 0, "A")
	m.source.commit("wait", "wait-input", 1)
	m.source.send("wait-input", 0, "d")
	m.awaitCopy("wait-input")
	m.awaitOffsetsHeldBy("wait-output/0")
	require.Equal(t, groupOffsets{"wait-input/0": 0}, m.target.offsets("wait"))
	m.from.editFetches([16]byte{}, nil)
	m.target.awaitOffsets("wait", groupOffsets{"wait-input/0": 1})

	// Output that is copied but not yet stable would be aborted by a failover.
	end := m.source.begin("wait-output", "B")
	m.source.commit("wait", "wait-input", 2)
	m.awaitCopy("wait-output")
	m.awaitOffsetsHeldBy("wait-output/0")
	require.Equal(t, groupOffsets{"wait-input/0": 1}, m.target.offsets("wait"))
	end(kgo.TryCommit)
	m.target.awaitOffsets("wait", groupOffsets{"wait-input/0": 2})
	m.awaitOffsetsHeldBy("")
}

func mirrorPromoteBlockers(t *testing.T, m *mirrorTest) {
	m.source.create("blocked", 1)
	m.source.send("blocked", 0, "a")
	c := m.start("--topics blocked.*")
	m.awaitCopy("blocked")

	leave := m.source.join("blocked-at-source", "blocked")
	m.refusesPromotion("blocked-at-source")
	leave()
	leave = m.target.join("blocked-at-target", "blocked")
	m.source.commit("blocked-at-target", "blocked", 1)
	m.refusesPromotion("blocked-at-target")
	leave()
	m.source.send("blocked", 0, "b") // no refusal leaves the copier fenced
	m.awaitCopy("blocked")

	c.stop()
	m.source.send("blocked", 0, "c")
	m.refusesPromotion("blocked/0")
	c = m.run("")
	m.awaitCopy("blocked")
	c.stop()
	m.source.create("blocked-new", 1)
	m.refusesPromotion("blocked-new")

	// A group that consumes other topics is no blocker, and promote itself copies the last offsets and configs.
	m.source.join("blocked-elsewhere", "blocked-new")
	m.source.commit("blocked-at-source", "blocked", 3)
	m.source.alter("blocked", "retention.bytes", "12345678")
	m.promote("blocked --dry-run")
	require.False(t, m.target.writable("blocked"))
	require.Empty(t, m.target.offsets("blocked-at-source"))
	began := time.Now()
	m.promote("blocked --settle 1s")
	require.Greater(t, time.Since(began), time.Second)
	require.Equal(t, groupOffsets{"blocked/0": 3}, m.target.offsets("blocked-at-source"))
	require.Equal(t, groupOffsets{"blocked/0": 1}, m.target.offsets("blocked-at-target"))
	require.Equal(t, "12345678", m.target.config("blocked", "retention.bytes"))
	require.True(t, m.target.writable("blocked"))
}

// Kafka 2.3 has no topic ids, and 3.0 has none in Fetch.
func mirrorOldVersions(t *testing.T, m *mirrorTest) {
	for topic, versions := range map[string]*kversion.Versions{"kafka23": kversion.V2_3_0(), "kafka30": kversion.V3_0_0()} {
		m := m.named(topic)
		m.source.create(topic, 1)
		m.source.begin(topic, "a")(kgo.TryCommit)
		m.source.commit(topic, topic, 1)
		m.from.intercept(limitVersions(versions))
		require.Regexp(t, "re-creat.*unnoticed", m.exits(0, "create", "--topics "+topic))
		c := m.run("")
		m.awaitCopy(topic)
		m.target.awaitOffsets(topic, groupOffsets{topic + "/0": 1})
		m.promote("")
		c.stop()
	}
	m.from.intercept(limitVersions(kversion.V2_2_0()))
	require.Contains(t, m.exits(7, "create", ""), "older than Kafka 2.3")
}
