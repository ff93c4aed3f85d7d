//go:build integration

package loops

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"cordwood/fsm/metadata"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// olderKafkas run with ZooKeeper. With that protocol version 3.9 has no topic ids, and still writes the message formats v0 and v1.
var olderKafkas = map[string]string{"2.3.1": "", "2.8.2": "", "3.9.1": "inter.broker.protocol.version=2.7\n"}

// eachOlderKafka runs one after the other, because each needs two JVMs.
func eachOlderKafka(t *testing.T, run func(t *testing.T, version, address string)) {
	for version, properties := range olderKafkas {
		t.Run(version, func(t *testing.T) {
			run(t, version, startKafkaVersion(t, version, properties+quickCoordinators).Seeds()[0])
		})
	}
}

func TestMirrorOfOlderKafka(t *testing.T) {
	e2e.OptIn(t, "mirror-kafka")
	eachOlderKafka(t, func(t *testing.T, version, address string) {
		cases := map[string]func(*testing.T, *mirrorTest){
			"CutOver": mirrorCutOver, "Overtaken": mirrorOvertaken, "LogStart": mirrorLogStart, "OpenTransaction": mirrorOpenTransaction,
			"MessageFormats": mirrorMessageFormats,
			"LostTombstone":  func(t *testing.T, m *mirrorTest) { mirrorLostTombstone(t, m, "message.format.version=0.10.2") },
		}
		if version < "3.1" {
			cases["LostTombstone"] = func(t *testing.T, m *mirrorTest) { mirrorLostTombstone(t, m) }
		}
		for name, run := range cases {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				run(t, mirrorOf(t, address))
			})
		}
	})
}

func TestBackupOfOlderKafka(t *testing.T) {
	e2e.OptIn(t, "backup-kafka")
	eachOlderKafka(t, func(t *testing.T, _, address string) {
		source, dir := e2e.At(t, address), t.TempDir()
		createBackedUpTopics(t, source)
		fillBackedUpTopics(t, source, 0)
		legacy := writeMessageFormats(t, source)
		target := e2e.Start(t, 1, harness.Options{}).Endpoint
		source.CLIf("backup create %s", dir).RequireExit(0)
		source.CLIf("backup verify %s", dir).RequireExit(0)
		target.CLIf("backup restore %s", dir).RequireExit(0)
		require.Equal(t, content(t, source, backedUpTopics...), content(t, target, backedUpTopics...))
		requireSameRecords(t, source, target, legacy)
	})
}

// plainProducer has no idempotence, which the message formats v0 and v1 cannot store.
func plainProducer(source *e2e.Endpoint, opts ...kgo.Opt) *kgo.Client {
	return source.ManualClient(append(opts, kgo.DisableIdempotentWrite())...)
}

// sendWithoutHeaders is e2e.SendBatch for partition 0 in those formats.
func sendWithoutHeaders(t *testing.T, producer *kgo.Client, topic string, values ...string) {
	var records []*kgo.Record
	for _, v := range values {
		key, _, _ := strings.Cut(v, "=")
		records = append(records, &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(v)})
	}
	require.NoError(t, producer.ProduceSync(t.Context(), records...).FirstErr())
}

// writeMessageFormats creates topics in the formats v0 and v1, with each codec and with the gaps that compaction leaves in a wrapper.
func writeMessageFormats(t *testing.T, source *e2e.Endpoint) (topics []string) {
	for topic, configs := range map[string][]string{
		"format-v0":        {"message.format.version=0.9.0"},
		"format-v1":        {"message.format.version=0.10.2"},
		"format-v1-append": {"message.format.version=0.10.2", "message.timestamp.type=LogAppendTime"},
	} {
		source.CreateUnreplicated(topic, 1, append(configs, "cleanup.policy=compact", "segment.ms=100", "min.cleanable.dirty.ratio=0")...)
		codecs := []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression()}
		if topic == "format-v0" {
			codecs[3] = kgo.NoCompression() // see lz4OfV0
		}
		for n, codec := range codecs {
			producer, padding := plainProducer(source, kgo.ProducerBatchCompression(codec)), strings.Repeat(".", 200)
			sendWithoutHeaders(t, producer, topic, fmt.Sprint("a", n, "=", padding), "same="+padding, fmt.Sprint("b", n, "=", padding))
		}
		awaitCompactionOf(t, source, topic, 7)
		source.AlterConfig(topic, "min.compaction.lag.ms", "3600000") // so that the source stays as it is
		topics = append(topics, topic)
	}
	source.CreateUnreplicated(lz4OfV0, 1, "message.format.version=0.9.0", "compression.type=lz4")
	sendWithoutHeaders(t, plainProducer(source), lz4OfV0, "a", "b")
	return topics
}

// lz4OfV0 is a topic that franz-go cannot read in the source.
const lz4OfV0 = "format-v0-lz4"

// awaitCompactionOf writes other keys until the record at an offset is gone. Kafka rolls a segment only on an append.
func awaitCompactionOf(t *testing.T, source *e2e.Endpoint, topic string, offset int64) {
	producer := plainProducer(source)
	e2e.Await(t, e2e.LongWait, fmt.Sprint("compaction removes offset ", offset, " of ", topic), func() error {
		sendWithoutHeaders(t, producer, topic, fmt.Sprint(time.Now().UnixNano(), "=rolls"))
		values := source.CommittedValues(topic)
		return e2e.Check(!slices.ContainsFunc(values, func(v string) bool { return strings.HasPrefix(v, fmt.Sprint(offset, ":")) }), values)
	})
}

func requireSameRecords(t *testing.T, source, target *e2e.Endpoint, topics []string) {
	for _, topic := range topics {
		noTimestamp := fmt.Sprint("time ", time.Time{}.UnixMilli()) // how franz-go presents format v0
		want := strings.ReplaceAll(source.ReadRecords(topic, 0, kgo.ReadCommitted()), noTimestamp, "time -1")
		e2e.AwaitEqual(t, want, func() string { return target.ReadRecords(topic, 0, kgo.ReadCommitted()) })
	}
	require.Equal(t, []string{"0:a", "1:b"}, target.CommittedValues(lz4OfV0))
}

func mirrorMessageFormats(t *testing.T, m *mirrorTest) {
	topics := writeMessageFormats(t, m.source)
	m.start("--topics format-.*")
	m.awaitRound()
	m.promote("")
	requireSameRecords(t, m.source, m.target, topics)
	m.exits(0, "verify", "")
}

// The source loses a tombstone long before its delete.retention.ms, as Kafka before 3.1 does in a segment that was written long ago.
func mirrorLostTombstone(t *testing.T, m *mirrorTest, configs ...string) {
	const topic = "lost-tombstone"
	m.source.CreateUnreplicated(topic, 1,
		append(configs, "cleanup.policy=compact", "segment.ms=100", "min.cleanable.dirty.ratio=0")...)
	producer := plainProducer(m.source)
	sendWithoutHeaders(t, producer, topic, "key=value")
	c := m.start("--topics " + topic)
	m.awaitRound()
	e2e.AwaitEqual(t, []string{"0:key=value"}, func() []string { return m.target.CommittedValues(topic) })
	c.stop()
	m.source.AlterConfig(topic, "delete.retention.ms", "0")
	m.source.AwaitConfig(topic, "delete.retention.ms", "0")
	require.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Key: []byte("key")}).FirstErr())
	awaitCompactionOf(t, m.source, topic, 1)
	m.source.AlterConfig(topic, "delete.retention.ms", "86400000")
	m.source.AwaitConfig(topic, "delete.retention.ms", "86400000")

	allowComparison := rejectCommittedFetches(m.from) // so that promote has to find it alone
	c = m.run("")
	end := m.source.EndOffset(topic, 0)
	e2e.AwaitEqual(t, end, func() int64 { return m.target.EndOffset(topic, 0) })
	c.stop()
	allowComparison()
	m.awaitStops(stopReasons{})
	require.Contains(t, m.exits(7, "promote", "--settle 100ms"), `key "key" has no record in the source and a value at offset 0`)

	m.run("")
	m.awaitStops(stopReasons{topic + "/0": metadata.StopStale})
	require.Equal(t, "0:key=value", m.target.CommittedValues(topic)[0])
	m.exits(0, "resume", topic+" --accept-loss")
	require.Contains(t, m.promote(""), "was resumed with --accept-loss, and differs")
}

func rejectCommittedFetches(proxy *kafkaProxy) (undo func()) {
	before := proxy.interceptor.Load()
	proxy.intercept(func(req kmsg.Request, forward func() kmsg.Response) kmsg.Response {
		if fetch, ok := req.(*kmsg.FetchRequest); ok && fetch.IsolationLevel == 1 {
			return &kmsg.FetchResponse{Version: fetch.Version, ErrorCode: kerr.UnknownServerError.Code}
		}
		if before != nil {
			return (*before)(req, forward)
		}
		return forward()
	})
	return func() { proxy.interceptor.Store(before) }
}

func TestMirrorComparesAfterAGapOfAnOldCleaner(t *testing.T) {
	e2e.Parallel(t)
	m := mirrorOf(t, startMirrorNodes(t, 1, harness.Options{Settings: fastCompaction}).Bootstrap()[0])
	m.from.intercept(limitVersions(kversion.V2_8_0()))
	mirrorLostTombstone(t, m)
}

// One fetch takes longer than the client's timeout of 3 s and the fetch's own wait together.
func TestMirrorOverASlowLink(t *testing.T) {
	e2e.Parallel(t)
	m := newMirrorTest(t)
	m.source.CreateUnreplicated("t", 1)
	producer := plainProducer(m.source, kgo.ProducerBatchCompression(kgo.NoCompression()))
	sendWithoutHeaders(t, producer, "t", "key="+strings.Repeat("x", 900_000))
	m.from.bytesPerSecond.Store(200_000)
	m.start("")
	m.awaitCopy("t")
}

func TestImportUsersOfKafka(t *testing.T) {
	e2e.OptIn(t, "mirror-kafka")
	kafka := startKafka(t, "metadata.log.max.record.bytes.between.snapshots=4096")
	admin, metadataDir := e2e.At(t, kafka.Seeds()...).KafkaAdmin(), filepath.Join(kafka.Dir, "1", "data", "__cluster_metadata-0")
	alter := func(remove []kadm.DeleteSCRAM, set ...kadm.UpsertSCRAM) {
		altered, err := admin.AlterUserSCRAMs(t.Context(), remove, set)
		require.NoError(t, err)
		require.NoError(t, altered.Error())
	}
	user := func(name, password string) kadm.UpsertSCRAM {
		return kadm.UpsertSCRAM{User: name, Mechanism: kadm.ScramSha512, Iterations: 8192, Password: password}
	}
	alter(nil, user("kept", "first"), user("changed", "first"), user("removed", "first"), user("local", "first"))
	e2e.Await(t, e2e.LongWait, "a snapshot", func() error {
		alter(nil, user("filler", "first"))
		snapshots, err := filepath.Glob(filepath.Join(metadataDir, "*[1-9]*-*.checkpoint"))
		return e2e.Check(len(snapshots) > 0, err)
	})
	alter([]kadm.DeleteSCRAM{{User: "removed", Mechanism: kadm.ScramSha512}}, user("changed", "second"))
	require.NoError(t, kafka.Stop())
	copied := filepath.Join(t.TempDir(), "copy")
	require.NoError(t, os.CopyFS(copied, os.DirFS(metadataDir)))

	target := e2e.Start(t, 1, e2e.WithSASL(t))
	target.CLI("user", "add", "local", "--new-password-file", e2e.SecretFile(t, "own")).RequireExit(0)
	logins := func(want map[[2]string]int) {
		t.Helper()
		for login, code := range want {
			e2e.At(t, target.BootstrapOf("login")...).CLI("topic", "list", "--user", login[0], "--password-file", e2e.SecretFile(t, login[1])).
				RequireExit(code)
		}
	}
	target.CLI("user", "import", "--from-kafka-metadata", copied, "--dry-run").RequireExit(0)
	logins(map[[2]string]int{{"kept", "first"}: 6})
	require.Regexp(t, "local .* skipped", target.CLI("user", "import", "--from-kafka-metadata", copied).RequireExit(0).Output())
	logins(map[[2]string]int{
		{"kept", "first"}: 0, {"changed", "second"}: 0, {"changed", "first"}: 6, {"removed", "first"}: 6, {"local", "own"}: 0,
	})
	target.CLI("user", "import", "--from-kafka-metadata", copied, "--replace").RequireExit(0)
	logins(map[[2]string]int{{"local", "first"}: 0, {"local", "own"}: 6})
}
