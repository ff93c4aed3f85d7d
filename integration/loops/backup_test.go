//go:build integration

package loops

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
)

const (
	fastCompaction = "storage: { compaction_interval: 100ms }\n"
	backupSample   = "../../cmd/cordwood/internal/backup/testdata/format-1"
)

var backedUpTopics = []string{"compacted", "plain", "transactional"}

// cli runs the command line against any cluster, and returns both outputs. The arguments contain no spaces.
func cli(t *testing.T, seeds []string, code int, format string, args ...any) string {
	t.Helper()
	cmd := cliCommand(t, seeds, format, args...)
	out, _ := cmd.CombinedOutput()
	require.Equal(t, code, cmd.ProcessState.ExitCode(), "%s: %s", cmd, out)
	return string(out)
}

func cliCommand(t *testing.T, seeds []string, format string, args ...any) *exec.Cmd {
	return exec.CommandContext(t.Context(), *binary,
		append([]string{"-b", strings.Join(seeds, ",")}, strings.Fields(fmt.Sprintf(format, args...))...)...)
}

func kafkaClient(t *testing.T, seeds []string, opts ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(seeds...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.FetchMaxWait(100*time.Millisecond), kgo.UnknownTopicRetries(600))...)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

// sendBatch produces the values to one partition. A value key=x has that key.
func sendBatch(t *testing.T, c *kgo.Client, topic string, partition int32, values ...string) {
	t.Helper()
	var records []*kgo.Record
	for _, v := range values {
		key, _, _ := strings.Cut(v, "=")
		records = append(records, &kgo.Record{Topic: topic, Partition: partition, Key: []byte(key), Value: []byte(v),
			Headers: []kgo.RecordHeader{{Key: "padding", Value: make([]byte, 50)}}}) // so that compression pays
	}
	require.NoError(t, c.ProduceSync(t.Context(), records...).FirstErr())
}

// createBackedUpTopics creates topics whose records never expire. plain has an empty partition.
func createBackedUpTopics(t *testing.T, seeds []string) {
	for name, configs := range map[string]map[string]*string{
		"plain": {"max.message.bytes": new("2000000")}, "transactional": {},
		"compacted": {"cleanup.policy": new("compact"), "segment.ms": new("100"), "min.cleanable.dirty.ratio": new("0")},
	} {
		configs["retention.ms"] = new("-1")
		_, err := kadm.NewClient(kafkaClient(t, seeds)).CreateTopic(t.Context(), 3, 1, configs, name)
		require.NoError(t, err)
	}
}

// fillBackedUpTopics adds compressed batches, transactions, compacted records, a log start offset inside a batch and a group offset.
func fillBackedUpTopics(t *testing.T, seeds []string, round int64) {
	for _, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.ZstdCompression()} {
		p := kafkaClient(t, seeds, kgo.ProducerBatchCompression(codec))
		sendBatch(t, p, "plain", 0, "a", "b", "c")
		sendBatch(t, p, "plain", 1, "d")
	}
	txn := kafkaClient(t, seeds, kgo.TransactionalID("txn"))
	for _, commit := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryCommit} {
		require.NoError(t, txn.BeginTransaction())
		sendBatch(t, txn, "transactional", 0, fmt.Sprint("commit=", commit))
		require.NoError(t, txn.EndTransaction(t.Context(), commit))
	}
	p := kafkaClient(t, seeds)
	sendBatch(t, p, "compacted", 0, "x=1", "y=1")
	sendBatch(t, p, "compacted", 0, "x=2", fmt.Sprintf("round%d=1", round), "y=2")
	eventually(t, time.Minute, "compaction", func() bool {
		sendBatch(t, p, "compacted", 0, fmt.Sprint(time.Now().UnixMilli(), "=rolls")) // Kafka rolls a segment only on an append
		return !strings.Contains(readRecords(t, seeds, "compacted", 0, kgo.ReadUncommitted()), `"y=1"`)
	})
	admin := kadm.NewClient(p)
	deleted, err := admin.DeleteRecords(t.Context(), kadm.Offsets{"plain": {0: {Topic: "plain", At: 1 + 3*round}}})
	require.NoError(t, err)
	require.NoError(t, deleted.Error())
	require.NoError(t, admin.CommitAllOffsets(t.Context(), "readers", kadm.Offsets{
		"plain": {0: {Topic: "plain", At: 5 + round, LeaderEpoch: 0, Metadata: "note"}},
	}))
}

func offsetRange(t *testing.T, admin *kadm.Client, topic string, partition int32) (start, end int64) {
	t.Helper()
	eventually(t, time.Minute, "the offsets of "+topic, func() bool {
		starts, _ := admin.ListStartOffsets(t.Context(), topic) // a failed partition is missing or has its own error
		ends, _ := admin.ListEndOffsets(t.Context(), topic)
		s, hasStart := starts.Lookup(topic, partition)
		e, hasEnd := ends.Lookup(topic, partition)
		start, end = s.Offset, e.Offset
		return hasStart && hasEnd && s.Err == nil && e.Err == nil
	})
	return start, end
}

// readRecords returns what a consumer gets from a partition, one line for each record.
func readRecords(t *testing.T, seeds []string, topic string, partition int32, isolation kgo.IsolationLevel) string {
	t.Helper()
	c := kafkaClient(t, seeds, kgo.FetchIsolationLevel(isolation), kgo.KeepControlRecords(),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {partition: kgo.NewOffset().AtStart()}}))
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var out strings.Builder
	for next, end := offsetRange(t, kadm.NewClient(c), topic, partition); next < end; {
		fetches := c.PollFetches(ctx)
		require.NoError(t, fetches.Err(), "%s/%d at %d of %d", topic, partition, next, end)
		fetches.EachRecord(func(r *kgo.Record) {
			if next = r.Offset + 1; !r.Attrs.IsControl() {
				_, _ = fmt.Fprintf(&out, "  %d %q time %d codec %d producer %d\n", r.Offset, r.Value[:min(len(r.Value), 20)],
					r.Timestamp.UnixMilli(), r.Attrs.CompressionType(), r.ProducerID)
			}
		})
	}
	return out.String()
}

// content describes all that a restore must preserve of some topics. It leaves out their names.
func content(t *testing.T, seeds []string, topics ...string) string {
	t.Helper()
	var out strings.Builder
	admin := kadm.NewClient(kafkaClient(t, seeds))
	offsets, err := admin.FetchOffsets(t.Context(), "readers")
	require.NoError(t, err)
	for _, topic := range topics {
		configs, err := admin.DescribeTopicConfigs(t.Context(), topic)
		require.NoError(t, err)
		var values []string
		for _, c := range configs[0].Configs {
			if slices.Contains([]string{"cleanup.policy", "max.message.bytes", "retention.ms"}, c.Key) {
				values = append(values, c.Key+"="+c.MaybeValue())
			}
		}
		_, _ = fmt.Fprintln(&out, "topic", slices.Sorted(slices.Values(values)))
		for n := range int32(3) {
			start, end := offsetRange(t, admin, topic, n)
			o, _ := offsets.Lookup(topic, n)
			_, _ = fmt.Fprintf(&out, "partition %d: %d to %d, group at %d %q\n%s committed:\n%s", n, start, end, o.At, o.Metadata,
				readRecords(t, seeds, topic, n, kgo.ReadUncommitted()), readRecords(t, seeds, topic, n, kgo.ReadCommitted()))
		}
	}
	return out.String()
}

// backUpTwice fills a cluster, with a full backup in between and an incremental one at the end. It returns the content.
func backUpTwice(t *testing.T, seeds []string, dir string) string {
	createBackedUpTopics(t, seeds)
	for round, kind := range []string{"full", "incremental"} {
		fillBackedUpTopics(t, seeds, int64(round))
		require.Contains(t, cli(t, seeds, 0, "backup create %s", dir), "created "+kind)
	}
	return content(t, seeds, backedUpTopics...)
}

func TestRestoreKeepsOffsetsGroupsAndAccess(t *testing.T) {
	t.Parallel()
	opt := withSASL(t)
	opt.Settings = fastCompaction + opt.Settings
	source, target, dir := start(t, 1, opt).Bootstrap(), start(t, 3, withSASL(t)).Bootstrap(), t.TempDir()
	cli(t, source, 0, "acl add --user alice --operation read --topic plain")
	cli(t, source, 0, "acl add --deny --user bob --operation read --topic pl*")
	cli(t, source, 0, "quota set --user alice --write-rate 1MiB")
	want := backUpTwice(t, source, dir)
	cli(t, source, 0, "backup verify %s", dir)

	require.Contains(t, cli(t, target, 7, "backup restore %s -r 4", dir), "--replication")
	require.Contains(t, cli(t, target, 0, "backup restore %s -r 3 --quotas", dir), "1 group, 2 ACLs and 1 quota")
	require.Equal(t, want, content(t, target, backedUpTopics...))
	offsets, err := kadm.NewClient(kafkaClient(t, target)).FetchOffsets(t.Context(), "readers")
	require.NoError(t, err)
	require.EqualValues(t, -1, offsets["plain"][0].LeaderEpoch)

	// Both clusters allocate producer ids from zero, so this producer repeats the id and sequence of an imported one.
	sendBatch(t, kafkaClient(t, target), "plain", 1, "local")
	require.Contains(t, readRecords(t, target, "plain", 1, kgo.ReadCommitted()), `"local"`)
	want = content(t, target, "plain", "transactional")
	require.Contains(t, cli(t, target, 5, "backup restore %s", dir), "it already exists")
	require.Equal(t, want, content(t, target, "plain", "transactional"))

	cli(t, target, 0, "backup restore %s --topics plain --rename plain=quorum -r 3 -c commit.rule=quorum", dir)
	require.Contains(t, cli(t, target, 0, "topic describe quorum -o json"), `"commit.rule": "quorum"`)

	// A promoted topic is backed up like any other.
	second := t.TempDir()
	cli(t, target, 0, "backup create %s --topics plain|trans.*", second)
	cli(t, source, 0, "backup restore %s -r 1 --rename plain=p --rename transactional=t", second)
	require.Equal(t, want, content(t, source, "p", "t"))
}

func TestInterruptedRestoreResumes(t *testing.T) {
	t.Parallel()
	c, dir := start(t, 3, harness.Options{}), t.TempDir()
	seeds := c.Bootstrap()
	topic(t, c, "big", 3)
	p := kafkaClient(t, seeds, kgo.ProducerBatchCompression(kgo.NoCompression()))
	for i := range 24 {
		sendBatch(t, p, "big", int32(i%2), fmt.Sprint(i, "=", strings.Repeat(".", 900<<10)))
	}
	admin := kadm.NewClient(p)
	for _, group := range []string{"readers", "early"} {
		require.NoError(t, admin.CommitAllOffsets(t.Context(), group, kadm.Offsets{"big": {0: {Topic: "big", At: 3, LeaderEpoch: -1}}}))
	}
	want := content(t, seeds, "big")
	cli(t, seeds, 0, "backup create %s", dir)

	const restore = "backup restore %s --rename big=copy"
	killed := cliCommand(t, seeds, restore+" --parallel 1 --rate 1", dir)
	require.NoError(t, killed.Start())
	known(t, c, "copy")
	eventually(t, time.Minute, "the first object is imported", func() bool {
		_, end := offsetRange(t, admin, "copy", 0)
		return end >= 8
	})
	require.NoError(t, killed.Process.Kill())
	require.Error(t, killed.Wait())
	require.ErrorIs(t, p.ProduceSync(t.Context(), &kgo.Record{Topic: "copy"}).FirstErr(), kerr.PolicyViolation)
	require.Contains(t, cli(t, seeds, 5, restore+" -c retention.ms=-1", dir), "belongs to an unfinished restore of big")

	// A corrupt object stops the restore, and the topic stays read-only.
	objects, err := filepath.Glob(dir + "/*/data/*/1")
	require.NoError(t, err)
	intact, err := os.ReadFile(objects[0])
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(objects[0], append([]byte{1}, intact[1:]...), 0o600))
	require.Contains(t, cli(t, seeds, 20, restore, dir), "does not match its checksum")
	cli(t, seeds, 20, "backup verify %s", dir)
	require.NoError(t, os.WriteFile(objects[0], intact, 0o600))

	require.NoError(t, admin.CommitAllOffsets(t.Context(), "early", kadm.Offsets{"copy": {0: {Topic: "copy", At: 7, LeaderEpoch: -1}}}))
	require.NoError(t, c.Kill(c.Node(describe(t, c, "copy")[1].Leader)))
	require.Contains(t, cli(t, seeds, 8, restore, dir), "offsets of group early in copy: it has committed offsets of its own")
	require.Equal(t, want, content(t, responsiveAddrs(c), "copy"))
	early, err := kadm.NewClient(kafkaClient(t, responsiveAddrs(c))).FetchOffsets(t.Context(), "early")
	require.NoError(t, err)
	require.EqualValues(t, 7, early["copy"][0].At)
}

func TestRestoreRefusesExpiredRecordsAndUnenforcedACLs(t *testing.T) {
	t.Parallel()
	seeds, dir := start(t, 1, harness.Options{}).Bootstrap(), t.TempDir()
	require.Contains(t, cli(t, seeds, 7, "backup restore %s", backupSample), "does not enforce")
	cli(t, seeds, 4, "topic describe plain")

	cli(t, seeds, 0, "topic create old -c retention.ms=3600000")
	old := &kgo.Record{Topic: "old", Timestamp: time.Now().Add(-2 * time.Hour)}
	require.NoError(t, kafkaClient(t, seeds).ProduceSync(t.Context(), old).FirstErr())
	cli(t, seeds, 0, "backup create %s", dir)
	require.Contains(t, cli(t, seeds, 7, "backup restore %s --rename old=new", dir), "older than its retention.ms=3600000")
	cli(t, seeds, 4, "topic describe new")

	// A rerun checks again, because records expire while a restore is interrupted.
	killed := cliCommand(t, seeds, "backup restore %s --rename old=late --allow-expired --rate 1", dir)
	require.NoError(t, killed.Start())
	offsetRange(t, kadm.NewClient(kafkaClient(t, seeds)), "late", 0)
	require.NoError(t, killed.Process.Kill())
	require.Error(t, killed.Wait())
	require.Contains(t, cli(t, seeds, 7, "backup restore %s --rename old=late", dir), "older than its retention.ms=3600000")

	cli(t, seeds, 0, "backup restore %s --rename old=new -c retention.ms=-1", dir)
}

// Backup tools that decode records or infer offsets have got these wrong.
func TestRestoreKeepsUnusualRecordsAndPartitions(t *testing.T) {
	t.Parallel()
	source, target, dir := start(t, 3, harness.Options{}), start(t, 1, harness.Options{}).Bootstrap(), t.TempDir()
	seeds := source.Bootstrap()
	topic(t, source, "odd", 3, "retention.ms=-1", "max.message.bytes=20000000", "min.insync.replicas=2")
	topic(t, source, "stamped", 3, "message.timestamp.type=LogAppendTime")
	topic(t, source, "markers", 3, "commit.rule=quorum") // its logs end with an epoch marker, or hold nothing else
	p := kafkaClient(t, seeds, kgo.ProducerBatchMaxBytes(20e6), kgo.ProducerBatchCompression(kgo.NoCompression()))
	require.NoError(t, p.ProduceSync(t.Context(),
		&kgo.Record{Topic: "odd", Key: []byte{}, Headers: []kgo.RecordHeader{{Key: "null"}, {Key: "", Value: []byte{}}}},
		&kgo.Record{Topic: "odd", Value: []byte{}, Timestamp: time.UnixMilli(-1)},
		&kgo.Record{Topic: "odd", Value: make([]byte, 12<<20)}, // larger than a fetch, an object and an import request
		&kgo.Record{Topic: "odd", Partition: 1},
		&kgo.Record{Topic: "stamped"},
	).FirstErr())
	admin := kadm.NewClient(p)
	deleted, err := admin.DeleteRecords(t.Context(), kadm.Offsets{"odd": {1: {Topic: "odd", Partition: 1, At: 1}}})
	require.NoError(t, errors.Join(err, deleted.Error()))
	var groups []string // of all coordinators
	for i := range 8 {
		groups = append(groups, fmt.Sprint("group ", i))
		require.NoError(t, admin.CommitAllOffsets(t.Context(), groups[i], kadm.Offsets{"odd": {0: {Topic: "odd", At: 9, LeaderEpoch: -1}}}))
	}
	cli(t, seeds, 0, "topic alter odd -c max.message.bytes=1000")
	cli(t, seeds, 0, "backup create %s", dir)

	require.Contains(t, cli(t, target, 7, "backup restore %s -r 1 --topics odd", dir), "min.insync.replicas=2 needs more")
	out := cli(t, target, 0, "backup restore %s -r 1 -c commit.rule=isr -c min.insync.replicas=1", dir)
	require.Contains(t, out, "with 8 groups")
	require.Contains(t, out, "group 7 was at offset 9 of odd/0, beyond the end: it continues at 3")
	require.Equal(t, content(t, seeds, "odd", "stamped"), content(t, target, "odd", "stamped"))
	first := func(seeds []string) (records []kgo.Record) {
		for c := kafkaClient(t, seeds, kgo.ConsumeTopics("odd")); len(records) < 2; {
			fetches := c.PollRecords(t.Context(), 1)
			require.NoError(t, fetches.Err())
			fetches.EachRecord(func(r *kgo.Record) {
				records = append(records, kgo.Record{Key: r.Key, Value: r.Value, Headers: r.Headers})
			})
		}
		return records
	}
	require.Equal(t, first(seeds), first(target), "null and empty differ")
	_, want := offsetRange(t, admin, "markers", 0)
	_, got := offsetRange(t, kadm.NewClient(kafkaClient(t, target)), "markers", 0)
	require.Equal(t, want, got)
}

func TestRestoreAbortsATransactionThatTheBackupCutOff(t *testing.T) {
	t.Parallel()
	c, dir := start(t, 1, harness.Options{}), t.TempDir()
	seeds := c.Bootstrap()
	topic(t, c, "txn", 1)
	begin := func(name string) *kgo.Client {
		p := kafkaClient(t, seeds, kgo.TransactionalID(name), kgo.TransactionTimeout(5*time.Minute))
		require.NoError(t, p.BeginTransaction())
		sendBatch(t, p, "txn", 0, name)
		return p
	}
	early := begin("early")
	create := cliCommand(t, seeds, "backup create %s -v", dir)
	log, err := create.StderrPipe()
	require.NoError(t, err)
	require.NoError(t, create.Start())
	// The log start offset, the high watermark, and then the last stable offset, for which it waits.
	for lines, requests := bufio.NewScanner(log), 0; requests < 3; requests += strings.Count(lines.Text(), "ListOffsets of") {
		require.True(t, lines.Scan())
	}
	begin("late")
	require.NoError(t, early.EndTransaction(t.Context(), kgo.TryCommit))
	rest, err := io.ReadAll(log)
	require.NoError(t, errors.Join(err, create.Wait()), "%s", rest)

	require.Contains(t, cli(t, seeds, 0, "backup restore %s --rename txn=copy -o json", dir), `"abortedTransactions": 1`)
	sendBatch(t, kafkaClient(t, seeds), "copy", 0, "local")
	require.Contains(t, readRecords(t, seeds, "copy", 0, kgo.ReadUncommitted()), `"late"`)
	committed := readRecords(t, seeds, "copy", 0, kgo.ReadCommitted())
	require.Equal(t, []string{`"early"`, `"local"`}, regexp.MustCompile(`"\w+"`).FindAllString(committed, -1))
}

// With -update, this writes the sample of the current format if there is none. A sample never changes.
func TestReleasedDataOfBackups(t *testing.T) {
	if _, err := os.Stat(backupSample); os.IsNotExist(err) && *update {
		opt := withSASL(t)
		opt.Settings = fastCompaction + opt.Settings
		source := start(t, 1, opt).Bootstrap()
		cli(t, source, 0, "acl add --user alice --operation read --topic plain")
		cli(t, source, 0, "quota set --user alice --write-rate 1MiB")
		require.NoError(t, os.WriteFile(backupSample+".txt", []byte(backUpTwice(t, source, backupSample)), 0o644))
	}
	want, err := os.ReadFile(backupSample + ".txt")
	require.NoError(t, err)
	seeds := start(t, 1, withSASL(t)).Bootstrap()
	require.Contains(t, cli(t, seeds, 0, "backup restore %s --quotas", backupSample), "1 group, 1 ACL and 1 quota")
	require.Equal(t, string(want), content(t, seeds, backedUpTopics...))
}
