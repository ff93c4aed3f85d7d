//go:build integration

package loops

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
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
	"cordwood/integration/internal/e2e"
)

const (
	fastCompaction = "storage: { compaction_interval: 100ms }\n"
	backupSample   = "../../cmd/cordwood/internal/backup/testdata/format-1"
)

var backedUpTopics = []string{"compacted", "plain", "transactional"}

// createBackedUpTopics creates topics whose records never expire. plain has an empty partition.
func createBackedUpTopics(t *testing.T, e *e2e.Endpoint) {
	for name, configs := range map[string]map[string]*string{
		"plain": {"max.message.bytes": new("2000000")}, "transactional": {},
		"compacted": {"cleanup.policy": new("compact"), "segment.ms": new("100"), "min.cleanable.dirty.ratio": new("0")},
	} {
		configs["retention.ms"] = new("-1")
		_, err := e.KafkaAdmin().CreateTopic(t.Context(), 3, 1, configs, name)
		require.NoError(t, err)
	}
}

// fillBackedUpTopics adds compressed batches, transactions, compacted records, a log start offset inside a batch and a group offset.
func fillBackedUpTopics(t *testing.T, e *e2e.Endpoint, round int64) {
	for _, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.ZstdCompression()} {
		p := e.ManualClient(kgo.ProducerBatchCompression(codec))
		e2e.SendBatch(t, p, "plain", 0, "a", "b", "c")
		e2e.SendBatch(t, p, "plain", 1, "d")
	}
	txn := e.ManualClient(kgo.TransactionalID("txn"))
	for _, commit := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryCommit} {
		require.NoError(t, txn.BeginTransaction())
		e2e.SendBatch(t, txn, "transactional", 0, fmt.Sprint("commit=", commit))
		require.NoError(t, txn.EndTransaction(t.Context(), commit))
	}
	p := e.ManualClient()
	e2e.SendBatch(t, p, "compacted", 0, "x=1", "y=1")
	e2e.SendBatch(t, p, "compacted", 0, "x=2", fmt.Sprintf("round%d=1", round), "y=2")
	e2e.Await(t, time.Minute, "compaction", func() error {
		e2e.SendBatch(t, p, "compacted", 0, fmt.Sprint(time.Now().UnixMilli(), "=rolls")) // Kafka rolls a segment only on an append
		records := e.ReadRecords("compacted", 0, kgo.ReadUncommitted())
		return e2e.Check(!strings.Contains(records, `"y=1"`), records)
	})
	e.DeleteRecords("plain", 0, 1+3*round)
	require.NoError(t, e.KafkaAdmin().CommitAllOffsets(t.Context(), "readers", kadm.Offsets{
		"plain": {0: {Topic: "plain", At: 5 + round, LeaderEpoch: 0, Metadata: "note"}},
	}))
}

// content describes all that a restore must preserve of some topics. It leaves out their names.
func content(t *testing.T, e *e2e.Endpoint, topics ...string) string {
	t.Helper()
	var out strings.Builder
	admin := e.KafkaAdmin()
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
			start, end := e.OffsetRange(topic, n)
			o, _ := offsets.Lookup(topic, n)
			_, _ = fmt.Fprintf(&out, "partition %d: %d to %d, group at %d %q\n%s committed:\n%s", n, start, end, o.At, o.Metadata,
				e.ReadRecords(topic, n, kgo.ReadUncommitted()), e.ReadRecords(topic, n, kgo.ReadCommitted()))
		}
	}
	return out.String()
}

// backUpTwice fills a cluster, with a full backup in between and an incremental one at the end. It returns the content.
func backUpTwice(t *testing.T, e *e2e.Endpoint, dir string) string {
	createBackedUpTopics(t, e)
	for round, kind := range []string{"full", "incremental"} {
		fillBackedUpTopics(t, e, int64(round))
		require.Contains(t, e.CLIf("backup create %s", dir).RequireExit(0).Output(), "created "+kind)
	}
	return content(t, e, backedUpTopics...)
}

func TestRestoreKeepsOffsetsGroupsAndAccess(t *testing.T) {
	e2e.Parallel(t)
	opt := e2e.WithSASL(t)
	opt.Settings = fastCompaction + opt.Settings
	source, target, dir := e2e.Start(t, 1, opt).Endpoint, e2e.Start(t, 3, e2e.WithSASL(t)).Endpoint, t.TempDir()
	source.CLIf("acl add --user alice --operation read --topic plain").RequireExit(0)
	source.CLIf("acl add --deny --user bob --operation read --topic pl*").RequireExit(0)
	source.CLIf("quota set --user alice --write-rate 1MiB").RequireExit(0)
	want := backUpTwice(t, source, dir)
	source.CLIf("backup verify %s", dir).RequireExit(0)

	require.Contains(t, target.CLIf("backup restore %s -r 4", dir).RequireExit(7).Output(), "--replication")
	require.Contains(t, target.CLIf("backup restore %s -r 3 --quotas", dir).RequireExit(0).Output(), "1 group, 2 ACLs and 1 quota")
	require.Equal(t, want, content(t, target, backedUpTopics...))
	offsets, err := target.KafkaAdmin().FetchOffsets(t.Context(), "readers")
	require.NoError(t, err)
	require.EqualValues(t, -1, offsets["plain"][0].LeaderEpoch)

	sendAsImportedProducer(t, target, "plain", "local")
	require.Contains(t, target.ReadRecords("plain", 0, kgo.ReadCommitted()), `"local"`)
	want = content(t, target, "plain", "transactional")
	require.Contains(t, target.CLIf("backup restore %s", dir).RequireExit(5).Output(), "it already exists")
	require.Equal(t, want, content(t, target, "plain", "transactional"))

	target.CLIf("backup restore %s --topics plain --rename plain=quorum -r 3 -c commit.rule=quorum", dir).RequireExit(0)
	require.Contains(t, target.CLIf("topic describe quorum -o json").RequireExit(0).Output(), `"commit.rule": "quorum"`)

	// A promoted topic is backed up like any other.
	second := t.TempDir()
	target.CLIf("backup create %s --topics plain|trans.*", second).RequireExit(0)
	source.CLIf("backup restore %s -r 1 --rename plain=p --rename transactional=t", second).RequireExit(0)
	require.Equal(t, want, content(t, source, "p", "t"))
}

func TestInterruptedRestoreResumes(t *testing.T) {
	e2e.Parallel(t)
	c, dir := e2e.Start(t, 3, harness.Options{}), t.TempDir()
	all := e2e.At(t, c.Bootstrap()...) // also the node that is killed
	c.CreateTopic("big", 3)
	p := all.ManualClient(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for i := range 24 {
		e2e.SendBatch(t, p, "big", int32(i%2), fmt.Sprint(i, "=", strings.Repeat(".", 900<<10)))
	}
	admin := kadm.NewClient(p)
	for _, group := range []string{"readers", "early"} {
		require.NoError(t, admin.CommitAllOffsets(t.Context(), group, kadm.Offsets{"big": {0: {Topic: "big", At: 3, LeaderEpoch: -1}}}))
	}
	want := content(t, all, "big")
	all.CLIf("backup create %s", dir).RequireExit(0)

	const restore = "backup restore %s --rename big=copy"
	killed := all.Commandf(restore+" --parallel 1 --rate 1", dir)
	require.NoError(t, killed.Start())
	c.AwaitTopic("copy")
	e2e.Await(t, time.Minute, "the first object is imported", func() error {
		end := all.EndOffset("copy", 0)
		return e2e.Check(end >= 8, end)
	})
	require.NoError(t, killed.Process.Kill())
	require.Error(t, killed.Wait())
	require.ErrorIs(t, p.ProduceSync(t.Context(), &kgo.Record{Topic: "copy"}).FirstErr(), kerr.PolicyViolation)
	require.Contains(t, all.CLIf(restore+" -c retention.ms=-1", dir).RequireExit(5).Output(), "belongs to an unfinished restore of big")

	// A corrupt object stops the restore, and the topic stays read-only.
	objects, err := filepath.Glob(dir + "/*/data/*/1")
	require.NoError(t, err)
	intact, err := os.ReadFile(objects[0])
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(objects[0], append([]byte{1}, intact[1:]...), 0o600))
	require.Contains(t, all.CLIf(restore, dir).RequireExit(20).Output(), "does not match its checksum")
	all.CLIf("backup verify %s", dir).RequireExit(20)
	require.NoError(t, os.WriteFile(objects[0], intact, 0o600))

	require.NoError(t, admin.CommitAllOffsets(t.Context(), "early", kadm.Offsets{"copy": {0: {Topic: "copy", At: 7, LeaderEpoch: -1}}}))
	require.NoError(t, c.Kill(c.Leader("copy", 1)))
	require.Contains(t, all.CLIf(restore, dir).RequireExit(8).Output(), "offsets of group early in copy: it has committed offsets of its own")
	require.Equal(t, want, content(t, c.Endpoint, "copy"))
	early, err := c.KafkaAdmin().FetchOffsets(t.Context(), "early")
	require.NoError(t, err)
	require.EqualValues(t, 7, early["copy"][0].At)
}

func TestRestoreRefusesExpiredRecordsAndUnenforcedACLs(t *testing.T) {
	e2e.Parallel(t)
	c, dir := e2e.Start(t, 1, harness.Options{}).Endpoint, t.TempDir()
	require.Contains(t, c.CLIf("backup restore %s", backupSample).RequireExit(7).Output(), "does not enforce")
	c.CLIf("topic describe plain").RequireExit(4)

	c.CLIf("topic create old -c retention.ms=3600000").RequireExit(0)
	old := &kgo.Record{Topic: "old", Timestamp: time.Now().Add(-2 * time.Hour)}
	require.NoError(t, c.ManualClient().ProduceSync(t.Context(), old).FirstErr())
	c.CLIf("backup create %s", dir).RequireExit(0)
	require.Contains(t, c.CLIf("backup restore %s --rename old=new", dir).RequireExit(7).Output(), "older than its retention.ms=3600000")
	c.CLIf("topic describe new").RequireExit(4)

	// A rerun checks again, because records expire while a restore is interrupted.
	killed := c.Commandf("backup restore %s --rename old=late --allow-expired --rate 1", dir)
	require.NoError(t, killed.Start())
	c.OffsetRange("late", 0)
	require.NoError(t, killed.Process.Kill())
	require.Error(t, killed.Wait())
	require.Contains(t, c.CLIf("backup restore %s --rename old=late", dir).RequireExit(7).Output(), "older than its retention.ms=3600000")

	c.CLIf("backup restore %s --rename old=new -c retention.ms=-1", dir).RequireExit(0)
}

// Backup tools that decode records or infer offsets have got these wrong.
func TestRestoreKeepsUnusualRecordsAndPartitions(t *testing.T) {
	e2e.Parallel(t)
	source, target, dir := e2e.Start(t, 3, harness.Options{}), e2e.Start(t, 1, harness.Options{}).Endpoint, t.TempDir()
	source.CreateTopic("odd", 3, "retention.ms=-1", "max.message.bytes=20000000", "min.insync.replicas=2")
	source.CreateTopic("stamped", 3, "message.timestamp.type=LogAppendTime")
	source.CreateTopic("markers", 3, "commit.rule=quorum") // its logs end with an epoch marker, or hold nothing else
	p := source.ManualClient(kgo.ProducerBatchMaxBytes(20e6), kgo.ProducerBatchCompression(kgo.NoCompression()))
	require.NoError(t, p.ProduceSync(t.Context(),
		&kgo.Record{Topic: "odd", Key: []byte{}, Headers: []kgo.RecordHeader{{Key: "null"}, {Key: "", Value: []byte{}}}},
		&kgo.Record{Topic: "odd", Value: []byte{}, Timestamp: time.UnixMilli(-1)},
		&kgo.Record{Topic: "odd", Value: make([]byte, 12<<20)}, // larger than a fetch, an object and an import request
		&kgo.Record{Topic: "odd", Partition: 1},
		&kgo.Record{Topic: "stamped"},
	).FirstErr())
	admin := kadm.NewClient(p)
	source.DeleteRecords("odd", 1, 1)
	var groups []string // of all coordinators
	for i := range 8 {
		groups = append(groups, fmt.Sprint("group ", i))
		require.NoError(t, admin.CommitAllOffsets(t.Context(), groups[i], kadm.Offsets{"odd": {0: {Topic: "odd", At: 9, LeaderEpoch: -1}}}))
	}
	source.CLIf("topic alter odd -c max.message.bytes=1000").RequireExit(0)
	source.CLIf("backup create %s", dir).RequireExit(0)

	require.Contains(t, target.CLIf("backup restore %s -r 1 --topics odd", dir).RequireExit(7).Output(), "min.insync.replicas=2 needs more")
	out := target.CLIf("backup restore %s -r 1 -c commit.rule=isr -c min.insync.replicas=1", dir).RequireExit(0).Output()
	require.Contains(t, out, "with 8 groups")
	require.Contains(t, out, "group 7 was at offset 9 of odd/0, beyond the end: it continues at 3")
	require.Equal(t, content(t, source.Endpoint, "odd", "stamped"), content(t, target, "odd", "stamped"))
	first := func(e *e2e.Endpoint) (records []kgo.Record) {
		for c := e.ManualClient(kgo.ConsumeTopics("odd")); len(records) < 2; {
			fetches := c.PollRecords(t.Context(), 1)
			require.NoError(t, fetches.Err())
			fetches.EachRecord(func(r *kgo.Record) {
				records = append(records, kgo.Record{Key: r.Key, Value: r.Value, Headers: r.Headers})
			})
		}
		return records
	}
	require.Equal(t, first(source.Endpoint), first(target), "null and empty differ")
	require.Equal(t, source.EndOffset("markers", 0), target.EndOffset("markers", 0))
}

func TestRestoreAbortsATransactionThatTheBackupCutOff(t *testing.T) {
	e2e.Parallel(t)
	c, dir := e2e.Start(t, 1, harness.Options{}), t.TempDir()
	c.CreateTopic("txn", 1)
	begin := func(name string) *kgo.Client {
		p := c.ManualClient(kgo.TransactionalID(name), kgo.TransactionTimeout(5*time.Minute))
		require.NoError(t, p.BeginTransaction())
		e2e.SendBatch(t, p, "txn", 0, name)
		return p
	}
	early := begin("early")
	create := c.Commandf("backup create %s -v", dir)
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

	require.Contains(t, c.CLIf("backup restore %s --rename txn=copy -o json", dir).RequireExit(0).Output(), `"abortedTransactions": 1`)
	e2e.SendBatch(t, c.ManualClient(), "copy", 0, "local")
	require.Contains(t, c.ReadRecords("copy", 0, kgo.ReadUncommitted()), `"late"`)
	committed := c.ReadRecords("copy", 0, kgo.ReadCommitted())
	require.Equal(t, []string{`"early"`, `"local"`}, regexp.MustCompile(`"\w+"`).FindAllString(committed, -1))
}

// With -update, this writes the sample of the current format if there is none. A sample never changes.
func TestReleasedDataOfBackups(t *testing.T) {
	e2e.OptIn(t, "compat")
	if _, err := os.Stat(backupSample); os.IsNotExist(err) && *update {
		opt := e2e.WithSASL(t)
		opt.Settings = fastCompaction + opt.Settings
		source := e2e.Start(t, 1, opt).Endpoint
		source.CLIf("acl add --user alice --operation read --topic plain").RequireExit(0)
		source.CLIf("quota set --user alice --write-rate 1MiB").RequireExit(0)
		require.NoError(t, os.WriteFile(backupSample+".txt", []byte(backUpTwice(t, source, backupSample)), 0o644))
	}
	want := e2e.ReadFile(t, backupSample+".txt")
	target := e2e.Start(t, 1, e2e.WithSASL(t)).Endpoint
	require.Contains(t, target.CLIf("backup restore %s --quotas", backupSample).RequireExit(0).Output(), "1 group, 1 ACL and 1 quota")
	require.Equal(t, want, content(t, target, backedUpTopics...))
}

func TestRestoreBesideTheOriginalCanSkipGroups(t *testing.T) {
	e2e.Parallel(t)
	c, dir := startMirrorNodes(t, 1, harness.Options{}), t.TempDir()
	c.CreateUnreplicated("t", 1)
	c.Send("t", 0, "a")
	c.CommitOffset("live", "t", 1)
	c.CommitOffset("wanted", "t", 0)
	c.CLIf("backup create %s", dir).RequireExit(0)

	out := c.CLIf("backup restore %s --rename t=old --dry-run", dir).RequireExit(0).Output()
	require.Regexp(t, `would restore backup \S+, with 2 groups`, out)
	require.Contains(t, out, "group live already exists")
	require.Equal(t, []string{"t"}, c.TopicNames())

	require.NotContains(t, c.CLIf("backup restore %s --rename t=old --skip-groups l.*", dir).RequireExit(0).Output(), "group live")
	require.Equal(t, e2e.Offsets{"t/0": 1}, c.GroupOffsets("live"))
	require.Equal(t, e2e.Offsets{"t/0": 0, "old/0": 0}, c.GroupOffsets("wanted"))
}
