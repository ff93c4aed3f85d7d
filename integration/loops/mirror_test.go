//go:build integration

package loops

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// mirrorPlan is the output of mirror create.
type mirrorPlan struct {
	Created            bool
	Topics             []plannedTopic
	Groups, ACLs       int
	Warnings, Problems []string
}

type plannedTopic struct {
	Name, Source string
	Partitions   int
}

// decode runs a command, and decodes its JSON output.
func (m *mirrorTest) decode(code int, verb, args string, into any) {
	m.t.Helper()
	out := m.exits(code, verb, args+" -q -o json")
	require.NoError(m.t, json.NewDecoder(strings.NewReader(out)).Decode(into), out)
}

func (m *mirrorTest) plan(code int, args string) (plan mirrorPlan) {
	m.t.Helper()
	m.decode(code, "create", args, &plan)
	return plan
}

// requireLines requires one line for each pattern, in order.
func requireLines(t *testing.T, lines []string, patterns ...string) {
	t.Helper()
	require.Len(t, lines, len(patterns), "%s", strings.Join(lines, "\n"))
	for i, pattern := range patterns {
		require.Regexp(t, pattern, lines[i])
	}
}

func TestMirrorFollowsTopicsAndConfigs(t *testing.T) {
	e2e.Parallel(t)
	source := startMirrorNodes(t, 1, harness.Options{Settings: "storage: { retention_ms: 30d }"})
	m := mirrorOf(t, source.Bootstrap()[0])
	for _, topic := range []string{"app-a", "app-b", "app-tmp", "other"} {
		m.source.CreateUnreplicated(topic, 1, "max.message.bytes=2000000", "retention.bytes=1000000")
		m.source.Send(topic, 0, topic)
		m.source.CommitOffset("g", topic, 1)
	}
	const definition = "--exclude .*-tmp --rename app-b=renamed -c max.message.bytes=50"
	m.start("--topics app-.* " + definition)
	m.awaitCopy("app-a") // although its batch exceeds max.message.bytes
	m.awaitLogs("renamed", logsOf(t, m.source, "app-b"))
	m.target.AwaitOffsets("g", e2e.Offsets{"app-a/0": 1, "renamed/0": 1})
	require.Equal(t, []string{"app-a", "renamed"}, m.target.TopicNames())
	require.Equal(t, "2592000000", m.target.Config("app-a", "retention.ms"), "the source's default")

	m.source.CreateUnreplicated("app-new", 2)
	m.source.Send("app-new", 1, "new")
	m.source.CLIf("topic add-partitions app-b --to 3 --timeout 1m").RequireExit(0)
	m.source.Send("app-b", 2, "grown")
	m.source.CommitOffset("g", "app-a", 0) // a rewind
	m.source.AlterConfig("app-b", "retention.ms", "86400000")
	_, err := m.source.SharedClient().Request(t.Context(), &kmsg.AlterConfigsRequest{ // removes all overrides
		Resources: []kmsg.AlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "app-a"}}})
	require.NoError(t, err)
	m.target.CLIf("topic alter renamed -c retention.bytes=5000000 --timeout 1m").RequireExit(0)
	m.awaitCopy("app-new")
	m.awaitLogs("renamed", logsOf(t, m.source, "app-b"))
	m.target.AwaitOffsets("g", e2e.Offsets{"app-a/0": 0, "renamed/0": 1})
	m.target.AwaitConfig("renamed", "retention.ms", "86400000")
	m.target.AwaitConfig("renamed", "retention.bytes", "1000000")
	m.target.AwaitConfig("app-a", "retention.bytes", "-1")
	require.Equal(t, "50", m.target.Config("app-a", "max.message.bytes"))

	// The running copier adopts a new definition, and keeps the topics that it has.
	m.exits(5, "create", "--topics other")
	m.exits(0, "create", "--replace --topics other -c max.message.bytes=60")
	m.source.Send("app-b", 0, "still")
	m.awaitCopy("other")
	m.awaitLogs("renamed", logsOf(t, m.source, "app-b"))
	m.target.AwaitConfig("app-a", "max.message.bytes", "60")
	m.target.AwaitOffsets("g", e2e.Offsets{"app-a/0": 0, "renamed/0": 1, "other/0": 1})
	require.Equal(t, []string{"app-a", "app-new", "other", "renamed"}, m.target.TopicNames())
}

func TestMirrorLeavesLocalTopicAlone(t *testing.T) {
	e2e.Parallel(t)
	m := newMirrorTest(t)
	m.source.CreateUnreplicated("input", 1)
	m.source.Send("input", 0, "a")
	m.start("")
	m.target.CreateUnreplicated("output", 1)
	m.target.Send("output", 0, "mine")
	m.source.CreateUnreplicated("output", 1)
	m.source.Send("output", 0, "A")
	m.source.Send("output", 0, "B")
	m.source.CommitOffset("g", "input", 1)
	m.awaitOffsetsHeldBy("output")
	requireLines(t, m.state().Report.Problems, "output.*already exists")
	require.Empty(t, m.target.GroupOffsets("g"))
	m.refusesPromotion("output is not mirrored")

	m.exits(0, "create", "--replace --rename output=output-copy")
	m.awaitLogs("output-copy", logsOf(t, m.source, "output"))
	m.target.AwaitOffsets("g", e2e.Offsets{"input/0": 1})
	require.Equal(t, []string{"0:mine"}, m.target.CommittedValues("output"))
	e2e.AwaitEqual(t, 0, func() int { return len(m.state().Report.Problems) })
}

func TestMirrorCreateChecksFirst(t *testing.T) {
	e2e.Parallel(t)
	m := mirrorOf(t, startMirrorNodes(t, 1, e2e.WithSASL(t)).Bootstrap()[0])
	m.source.CreateUnreplicated("a", 2, "segment.jitter.ms=5")
	m.source.CreateUnreplicated("b", 1)
	m.source.CommitOffset("g", "a", 0)
	m.source.CLIf("user add alice --new-password-file %s --timeout 1m", e2e.SecretFile(t, "a long password")).RequireExit(0)
	m.source.CLIf("quota set --user alice --write-rate 1MiB --timeout 1m").RequireExit(0)
	m.target.CreateUnreplicated("b", 1)

	plan := m.plan(0, "--rename b=c --dry-run")
	requireLines(t, plan.Warnings, "a: segment.jitter.ms=5 is not copied", "quotas of .*alice.* --quotas", "user alice must be created")
	require.Equal(t, mirrorPlan{Topics: []plannedTopic{{"a", "a", 2}, {"c", "b", 1}}, Groups: 1, Warnings: plan.Warnings,
		Problems: []string{}}, plan)
	for args, problem := range map[string]string{
		"":                              "b.*already exists.*--rename",
		"--rename b=a":                  "a and b would both be mirrored as a",
		"--topics a --rename b=c":       "cannot rename b",
		"--topics a -r 3":               "--replication",
		"--topics a -c retention.ms=no": "retention.ms",
	} {
		requireLines(t, m.plan(7, args).Problems, problem)
	}
	m.source.CLIf("acl add --user alice --operation read --topic a --timeout 1m").RequireExit(0)
	requireLines(t, m.plan(7, "--topics a").Problems, "does not enforce.*--acls none")
	require.Contains(t, e2e.At(t, m.to...).CLIf("mirror create m --from-brokers %s", m.to[0]).RequireExit(7).Output(), "the same cluster")
	m.exits(2, "create", "--topics (")
	e2e.At(t, m.to...).CLIf("mirror create m").RequireExit(2)
	for verb, args := range map[string]string{"run": "", "promote": "", "failover": "--yes", "resume": "a", "delete": ""} {
		m.exits(4, verb, args)
	}

	require.True(t, m.plan(0, "--topics a --acls none").Created)
	require.Equal(t, []string{"b"}, m.target.TopicNames())
	require.Equal(t, metadata.MirrorSpec{ClusterID: m.state().Spec.ClusterID, Topics: "a", ACLs: "none"}, m.state().Spec)
}

func TestMirrorKeepsCommitOfEarlyConsumer(t *testing.T) {
	e2e.Parallel(t)
	m := newMirrorTest(t)
	m.source.CreateUnreplicated("t", 1)
	m.source.Send("t", 0, "a", "b", "c", "d", "e")
	m.source.CommitOffset("early", "t", 1)
	c := m.start("")
	m.target.AwaitOffsets("early", e2e.Offsets{"t/0": 1})
	require.Equal(t, "b\n", m.target.CLIf("consume t -q --group early -n 1 --timeout 1m").RequireExit(0).Output())

	c.kill()
	require.NoError(t, m.nodes.Kill()) // the coordinator must still know whose commit it is
	m.nodes.StartAll(e2e.LongWait)
	m.source.CommitOffset("early", "t", 4)
	m.source.CommitOffset("other", "t", 4)
	m.source.CommitOffset("beyond", "t", 99)
	m.run("")
	m.target.AwaitOffsets("other", e2e.Offsets{"t/0": 4})
	m.target.AwaitOffsets("beyond", e2e.Offsets{"t/0": 5})
	m.awaitRound()
	requireLines(t, m.state().Report.Problems, "group early in t are not copied")
	require.Regexp(t, "warning: .*group early", m.promote(""))
	require.Equal(t, "c\n", m.target.CLIf("consume t -q --group early -n 1 --timeout 1m").RequireExit(0).Output())
}

func TestMirrorAfterPromotion(t *testing.T) {
	e2e.Parallel(t)
	m := newMirrorTest(t)
	for _, topic := range []string{"first", "second"} {
		m.source.CreateUnreplicated(topic, 1)
		m.source.Send(topic, 0, "a")
	}
	c := m.start("")
	m.awaitCopy("first", "second")
	m.promote("first")
	m.promote("first") // a rerun is harmless
	require.Equal(t, []string{"first"}, m.promoted())
	require.Contains(t, m.exits(7, "delete", ""), "second")

	sendAsImportedProducer(t, m.target, "first", "b")
	batches := logsOf(t, m.target, "first")[0].Batches
	require.Equal(t, []string{"0:a", "1:b"}, m.target.CommittedValues("first"))
	require.Equal(t, []any{batches[0].ProducerID, batches[0].BaseSequence}, []any{batches[1].ProducerID, batches[1].BaseSequence})

	require.False(t, writable(t, m.target, "second"))
	promoted := logsOf(t, m.target, "first")
	m.source.Send("first", 0, "stranded", "too")
	m.source.DeleteRecords("first", 0, 1)
	m.source.CommitOffset("g", "first", 3)
	for _, topic := range []string{"first", "second"} {
		m.source.AlterConfig(topic, "retention.bytes", "1000000")
	}
	m.source.Send("second", 0, "b")
	m.source.CommitOffset("g", "second", 2)
	e2e.AwaitEqual(t, 2, func() int64 { return m.partition("first", 0).Stranded })
	m.awaitCopy("second")
	m.target.AwaitConfig("second", "retention.bytes", "1000000")
	m.target.AwaitOffsets("g", e2e.Offsets{"second/0": 2})
	require.Equal(t, promoted, logsOf(t, m.target, "first"))
	require.Equal(t, "-1", m.target.Config("first", "retention.bytes"))
	require.Contains(t, c.log(), "first/0 is promoted, but its source has 2 more offsets")

	m.target.DeleteTopic("first")
	m.awaitRound()
	require.Equal(t, []string{"second"}, m.target.TopicNames())
	m.promote("")
	require.Contains(t, m.exits(20, "verify", "first"), "the topic was deleted here")
	require.Equal(t, []string{"exit 20", "different topic/first"}, m.unexplained(""))
	m.exits(0, "delete", "")
	c.exits(0)
	require.Equal(t, logsOf(t, m.source, "second"), logsOf(t, m.target, "second"))
	require.Equal(t, e2e.Offsets{"second/0": 2}, m.target.GroupOffsets("g"))
}

// The source gets a record or a commit just when promote has found it idle.
func TestMirrorPromoteChecksAgainAfterFencing(t *testing.T) {
	e2e.Parallel(t)
	m, proxy := newMirrorTest(t).proxied()
	m.source.CreateUnreplicated("t", 1)
	m.source.Send("t", 0, "a")
	c := m.start("")
	for _, write := range []func(){func() { m.source.Send("t", 0, "b") }, func() { m.source.CommitOffset("g", "t", 2) }} {
		m.awaitCaughtUp("t")
		held := proxy.hold(t, isStep("fence"))
		promote := m.command("promote", "--settle 100ms")
		require.NoError(t, promote.Start())
		e2e.Receive(t, e2e.LongWait, held.reached, "the fence")
		write()
		close(held.released)
		require.EqualError(t, promote.Wait(), "exit status 7")
		require.Empty(t, m.promoted())
	}

	// A leader change during the last check is no reason to give up.
	c.stop()
	var moving atomic.Bool
	proxy.intercept(func(req kmsg.Request, forward func() kmsg.Response) kmsg.Response {
		moving.CompareAndSwap(false, copierStep(req) == "fence")
		return forward()
	})
	m.from.intercept(func(_ kmsg.Request, forward func() kmsg.Response) kmsg.Response {
		resp := forward()
		if listed, ok := resp.(*kmsg.ListOffsetsResponse); ok && moving.Swap(false) {
			listed.Topics[0].Partitions[0].ErrorCode = kerr.NotLeaderForPartition.Code
		}
		return resp
	})
	m.promote("")
	require.Equal(t, logsOf(t, m.source, "t"), logsOf(t, m.target, "t"))
	require.Equal(t, e2e.Offsets{"t/0": 2}, m.target.GroupOffsets("g"))
}

func TestMirrorFailoverReportsLoss(t *testing.T) {
	e2e.Parallel(t)
	source := startMirrorNodes(t, 1, harness.Options{})
	m := mirrorOf(t, source.Bootstrap()[0])
	m.source.CreateUnreplicated("t", 3)
	m.source.BeginTransaction("t", "open")
	m.source.Send("t", 1, "copied")
	m.source.CommitOffset("g", "t", 0)
	c := m.start("")
	m.awaitCaughtUp("t")

	m.from.editFetches(m.source.Metadata("t").TopicID, func(p *kmsg.FetchResponseTopicPartition) {
		if p.Partition%2 == 1 {
			p.RecordBatches = []byte{}
		}
	})
	c.kill() // it must not see the new partition while that is empty
	m.source.Send("t", 1, "lost", "too")
	m.source.CLIf("topic add-partitions t --to 4 --timeout 1m").RequireExit(0)
	m.source.Send("t", 3, "never", "at", "all")
	c = m.run("")
	e2e.AwaitEqual(t, []any{false, int64(2), false, int64(3)}, func() []any {
		return []any{m.partition("t", 0).Behind, m.partition("t", 1).Lag, m.partition("t", 2).Behind, m.partition("t", 3).Lag}
	})
	c.kill()
	require.NoError(t, source.Kill())

	type partition struct {
		Partition, End, Lag, AbortedFrom int
		NeverCaughtUp                    bool
	}
	var report struct {
		Lag        int
		Partitions []partition
	}
	m.exits(2, "failover", "")
	m.decode(0, "failover", "--dry-run", &report)
	require.Equal(t, 5, report.Lag)
	require.Equal(t, []partition{{0, 1, 0, 0, false}, {1, 1, 2, -1, false}, {3, 0, 3, -1, true}}, report.Partitions)
	require.False(t, writable(t, m.target, "t"))
	requireLines(t, strings.Split(m.exits(0, "failover", "--yes -q"), "\n")[1:6],
		`^t/0 +1 +0 +open transactions from offset 0 on are aborted`, `^t/1 +1 +2 +-`, `^t/3 +0 +3 +never caught up`, "failed over 1 topic",
		"the lag was 5")
	require.True(t, writable(t, m.target, "t"))
	require.Equal(t, []string{"2:local"}, m.target.CommittedValues("t"))
}

func TestMirrorLimitsRate(t *testing.T) {
	e2e.Parallel(t)
	m := newMirrorTest(t)
	m.source.CreateUnreplicated("t", 2)
	for i := range int32(12) {
		m.source.Send("t", i%2, fmt.Sprint(i, "=", strings.Repeat(".", 256<<10)))
	}
	m.exits(0, "create", "")
	m.exits(2, "run", "--rate fast")
	began := time.Now()
	m.run("--rate 1MiB")
	m.awaitCopy("t")
	require.Greater(t, time.Since(began), 1500*time.Millisecond, "3 MiB, of which the first fetch is free")
}
