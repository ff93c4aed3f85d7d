//go:build integration

package loops

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/fsm/metadata"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/internal/ondisk"
	"cordwood/transport/client"
)

const (
	ledgerBatch   = 10 // records
	smallSegments = "internal.segment.bytes=65536"
	repairWait    = time.Minute
)

// beforeRangeRepair is the last release that neither verifies reads nor repairs ranges.
var beforeRangeRepair = release{"cae477e", metadata.ShareGroupsLevel}

// ledger is a topic with one partition, and the records that consumers must get from it. Its methods name a record by its index.
type ledger struct {
	t       *testing.T
	c       *e2e.Cluster
	topic   string
	records []*kgo.Record
	sent    int
	created time.Time
	written time.Time // when all replicas had all records
}

// newLedger creates a topic with a replica on every node. Node 1 is its preferred leader.
func newLedger(t *testing.T, c *e2e.Cluster, topic string, configs ...string) *ledger {
	t.Helper()
	c = c.For(t)
	c.CreateTopicOn(topic, [][]int32{ids(c.Nodes)}, configs...)
	c.AwaitInSync(topic)
	return &ledger{t: t, c: c, topic: topic, created: time.Now()}
}

func (l *ledger) producer(opts ...kgo.Opt) *kgo.Client {
	return l.c.ManualClient(append(opts, kgo.ManualFlushing(), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
}

// sendBatch produces records of 1 KiB, each with a key and a timestamp of its own.
func (l *ledger) sendBatch(producer *kgo.Client) (batch []*kgo.Record) {
	l.t.Helper()
	ctx := e2e.Context(l.t, e2e.LongWait)
	results := make(chan error, ledgerBatch)
	for range ledgerBatch {
		r := &kgo.Record{Topic: l.topic, Key: fmt.Append(nil, l.sent), Timestamp: l.created.Add(time.Duration(l.sent) * time.Millisecond),
			Value: fmt.Appendf(nil, "%sid=%06d,amount=100", strings.Repeat(".", 1004), l.sent)}
		l.sent++
		producer.Produce(ctx, r, func(_ *kgo.Record, err error) { results <- err })
		batch = append(batch, r)
	}
	require.NoError(l.t, producer.Flush(ctx))
	for range batch {
		require.NoError(l.t, <-results)
	}
	return batch
}

func (l *ledger) write(records int) *ledger {
	l.t.Helper()
	producer := l.producer()
	defer producer.Close()
	for range records / ledgerBatch {
		l.records = append(l.records, l.sendBatch(producer)...)
	}
	l.awaitReplicas(l.records[len(l.records)-1].Offset + 1)
	return l
}

// writeTransactions writes transactions of one batch. It commits the first and the last, and aborts every second one.
func (l *ledger) writeTransactions() *ledger {
	l.t.Helper()
	producer := l.producer(kgo.TransactionalID(l.topic))
	defer producer.Close()
	for i := range 15 {
		require.NoError(l.t, producer.BeginTransaction())
		batch := l.sendBatch(producer)
		commit := kgo.TransactionEndTry(i%2 == 0)
		require.NoError(l.t, producer.EndTransaction(l.t.Context(), commit))
		if commit {
			l.records = append(l.records, batch...)
		}
	}
	l.awaitReplicas(l.records[len(l.records)-1].Offset + 2) // with the marker
	return l
}

func (l *ledger) awaitReplicas(end int64) {
	l.t.Helper()
	for _, n := range l.c.Answering() {
		e2e.Await(l.t, repairWait, fmt.Sprintf("node %d has all of %s", n.ID, l.topic), func() error {
			batches := l.batches(n)
			return e2e.Check(len(batches) > 0 && batches[len(batches)-1].EndOffset() >= end, len(batches), "batches")
		})
	}
	l.written = time.Now()
}

// aged waits until reads of the records must be verified.
func (l *ledger) aged() *ledger {
	require.NoError(l.t, harness.Sleep(l.t.Context(), ondisk.VerifiedAfter-time.Since(l.written)))
	return l
}

func (l *ledger) leader() *harness.Node { return l.c.Leader(l.topic, 0) }

func (l *ledger) batches(n *harness.Node) []ondisk.Batch {
	l.t.Helper()
	batches, err := ondisk.Batches(ondisk.Dir(n.DataDir(), l.topic, 0))
	require.NoError(l.t, err)
	return batches
}

// findBatch returns the batch that has an offset, if it and those before it in its segment are intact.
func (l *ledger) findBatch(n *harness.Node, offset int64) (ondisk.Batch, error) {
	for _, b := range l.batches(n) {
		if b.BaseOffset <= offset && offset < b.EndOffset() {
			return b, nil
		}
	}
	return ondisk.Batch{}, fmt.Errorf("node %d has no intact batch at offset %d of %s", n.ID, offset, l.topic)
}

func (l *ledger) batchAt(n *harness.Node, offset int64) ondisk.Batch {
	l.t.Helper()
	b, err := l.findBatch(n, offset)
	require.NoError(l.t, err)
	return b
}

// flip changes an amount in the batch of a record, and returns the offsets of that batch.
func (l *ledger) flip(index int, nodes ...*harness.Node) (damaged client.OffsetRange) {
	l.t.Helper()
	for _, n := range nodes {
		b := l.batchAt(n, l.records[index].Offset)
		require.NoError(l.t, b.FlipValueBit())
		damaged = client.OffsetRange{From: b.BaseOffset, End: b.EndOffset()}
	}
	return damaged
}

// awaitRepair waits until a node's files have a record again.
func (l *ledger) awaitRepair(n *harness.Node, index int) {
	l.t.Helper()
	e2e.Await(l.t, repairWait, "the repair", func() error {
		_, err := l.findBatch(n, l.records[index].Offset)
		return err
	})
}

// lose expects consumers to skip some offsets.
func (l *ledger) lose(lost client.OffsetRange) {
	l.records = slices.DeleteFunc(l.records, func(r *kgo.Record) bool { return lost.From <= r.Offset && r.Offset < lost.End })
}

const javaReaderDir = "../../.cache/java-reader"

// compileJavaReader runs once: a compiler for each of many parallel reads would starve the nodes.
var compileJavaReader = sync.OnceValues(func() ([]byte, error) {
	return exec.Command(*kafkaScript, "compile", javaReaderDir, "testdata/ReadPartition.java").CombinedOutput()
})

// requireRecords reads the topic with kcat if it is installed, with franz-go, and with Java if -kafka is set. The first two check no CRC.
func (l *ledger) requireRecords() {
	l.t.Helper()
	brokers := strings.Join(l.c.Seeds(), ",")
	l.c.OffsetRange(l.topic, 0) // waits for a leader
	if _, err := exec.LookPath("kcat"); err == nil {
		l.requireLines("kcat", l.output("kcat", "-C", "-b", brokers, "-t", l.topic, "-o", "beginning", "-e", "-q", "-f", `%o %s\n`,
			"-X", "check.crcs=false", "-X", "fetch.wait.max.ms=20"))
	} else {
		l.t.Log("kcat is not installed")
	}
	l.requireLines("franz-go", l.consume(l.topic))
	if *kafkaScript != "" {
		file := filepath.Join(l.t.TempDir(), "records")
		out, err := compileJavaReader()
		require.NoError(l.t, err, "%s", out)
		l.output(*kafkaScript, "program", javaReaderDir, "-XX:TieredStopAtLevel=1", "ReadPartition", brokers, l.topic, file)
		l.requireLines("Java", e2e.ReadFile(l.t, file))
	}
}

func (l *ledger) output(program string, args ...string) string {
	l.t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(e2e.Context(l.t, e2e.LongWait), program, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	require.NoError(l.t, err, "%s on %s, after %d lines: %.1000s", program, l.topic, strings.Count(string(out), "\n"), &stderr)
	return string(out)
}

// consume reads a topic up to its high watermark.
func (l *ledger) consume(topic string) string {
	l.t.Helper()
	consumer := l.c.ManualClient(kgo.DisableFetchCRCValidation(), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
	defer consumer.Close()
	ctx := e2e.Context(l.t, repairWait)
	var got []*kgo.Record
	for next, end := l.c.OffsetRange(topic, 0); next < end; {
		fetches := consumer.PollFetches(ctx)
		require.NoError(l.t, fetches.Err(), "%s at offset %d of %d", topic, next, end)
		fetches.EachRecord(func(r *kgo.Record) {
			next = r.Offset + 1
			if !r.Attrs.IsControl() {
				got = append(got, r)
			}
		})
	}
	return ledgerLines(got)
}

func ledgerLines(records []*kgo.Record) string {
	var lines []byte
	for _, r := range records {
		lines = fmt.Appendf(lines, "%d %s\n", r.Offset, r.Value)
	}
	return string(lines)
}

// requireLines compares exactly, and shows the first difference without its padding.
func (l *ledger) requireLines(reader, lines string) {
	l.t.Helper()
	want := slices.Collect(strings.Lines(ledgerLines(l.records)))
	got := slices.Collect(strings.Lines(lines))
	for i := range min(len(want), len(got)) {
		if want[i] != got[i] {
			l.t.Fatalf("%s read %.60q from %s instead of %q", reader, strings.ReplaceAll(got[i], ".", ""), l.topic,
				strings.ReplaceAll(want[i], ".", ""))
		}
	}
	if len(got) != len(want) {
		l.t.Fatalf("%s read %d records from %s instead of %d", reader, len(got), l.topic, len(want))
	}
}

// scrub returns the results by node.
func (l *ledger) scrub(exitCode int) []client.NodeScrub {
	l.t.Helper()
	var view struct{ Nodes []client.NodeScrub }
	l.c.CLIf("cluster scrub %s -o json --timeout %s", l.topic, repairWait).RequireExit(exitCode).DecodeJSON(&view)
	return view.Nodes
}

// requireWhole checks that consumers get all records, that after a scrub every node has them, and that no loss was reported.
func (l *ledger) requireWhole() {
	l.t.Helper()
	l.requireRecords()
	l.c.AwaitInSync(l.topic)
	l.scrub(0)
	for _, n := range l.c.Nodes {
		batches := l.batches(n)
		for _, r := range l.records {
			hasRecord := func(b ondisk.Batch) bool { return b.BaseOffset <= r.Offset && r.Offset < b.EndOffset() && b.Count > 0 }
			require.True(l.t, slices.ContainsFunc(batches, hasRecord), "node %d lacks offset %d of %s", n.ID, r.Offset, l.topic)
		}
	}
	require.Empty(l.t, l.lossEvents())
}

func (l *ledger) lossEvents() []e2e.LogLine {
	return slices.DeleteFunc(e2e.Events(l.c.LogsSince(nil), "DataLossPossible"), func(e e2e.LogLine) bool { return e.Topic != l.topic })
}

// healthDetails returns what `cordwood health` says about the topic under a reason.
func (l *ledger) healthDetails(reason string) (details []string) {
	var view struct{ Reasons []client.Reason }
	l.c.CLIf("health -o json").DecodeJSON(&view)
	for _, r := range view.Reasons {
		if r.Kind == reason {
			details = append(details, r.Details...)
		}
	}
	return slices.DeleteFunc(details, func(d string) bool { return !strings.Contains(d, l.topic+"/0") })
}

// awaitHealth waits until `cordwood health` has so many details about the topic under a reason, all of which name the offsets.
func (l *ledger) awaitHealth(reason string, count int, offsets client.OffsetRange) {
	l.t.Helper()
	details := e2e.AwaitValue(l.t, repairWait, reason, func() []string { return l.healthDetails(reason) },
		func(details []string) bool { return len(details) == count })
	for _, detail := range details {
		require.Regexp(l.t, fmt.Sprintf(`offsets %d(\.\.| to )%d\b`, offsets.From, offsets.End-1), detail)
	}
}

// requireOnlyLoss checks that exactly these offsets are lost and reported, and that the topic accepts writes.
func (l *ledger) requireOnlyLoss(lost client.OffsetRange) {
	l.t.Helper()
	l.lose(lost)
	l.requireRecords()
	l.awaitHealth(client.DataLossPossible, 1, lost)
	require.NotEmpty(l.t, l.lossEvents())
	l.write(ledgerBatch).requireLines("franz-go", l.consume(l.topic))
}

func (l *ledger) safety() client.Safety {
	var view struct{ Partitions []client.Safety }
	l.c.CLIf("topic safety %s/0 -o json", l.topic).DecodeJSON(&view)
	return view.Partitions[0]
}

// sideBySide runs subtests at once, whatever -parallel allows: they share a cluster, and mostly wait for their records to age.
func sideBySide(t *testing.T, c *e2e.Cluster, cases map[string]func(*testing.T, *e2e.Cluster)) {
	var all sync.WaitGroup
	for name, run := range cases {
		all.Go(func() { t.Run(name, func(t *testing.T) { run(t, c.For(t)) }) })
	}
	all.Wait()
}

// eachLedger checks every ledger in a subtest, so that one failure hides no other.
func eachLedger(t *testing.T, ledgers []*ledger, check func(*ledger)) {
	for _, l := range ledgers {
		t.Run(l.topic, func(t *testing.T) {
			own := *l
			own.t, own.c = t, l.c.For(t)
			check(&own)
		})
	}
}
