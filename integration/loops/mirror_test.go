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
	t.Parallel()
	source := startMirrorNodes(t, 1, harness.Options{Settings: "storage: { retention_ms: 30d }"})
	m := mirrorOf(t, source.Bootstrap()[0])
	for _, topic := range []string{"app-a", "app-b", "app-tmp", "other"} {
		m.source.create(topic, 1, "max.message.bytes=2000000", "retention.bytes=1000000")
		m.source.send(topic, 0, topic)
		m.source.commit("g", topic, 1)
	}
	const definition = "--exclude .*-tmp --rename app-b=renamed -c max.message.bytes=50"
	m.start("--topics app-.* " + definition)
	m.awaitCopy("app-a") // although its batch exceeds max.message.bytes
	m.awaitLogs("renamed", m.source.logs("app-b"))
	m.target.awaitOffsets("g", groupOffsets{"app-a/0": 1, "renamed/0": 1})
	require.Equal(t, []string{"app-a", "renamed"}, m.target.topics())
	require.Equal(t, "2592000000", m.target.config("app-a", "retention.ms"), "the source's default")

	m.source.create("app-new", 2)
	m.source.send("app-new", 1, "new")
	m.source.cli("topic add-partitions app-b --to 3")
	m.source.send("app-b", 2, "grown")
	m.source.commit("g", "app-a", 0) // a rewind
	m.source.alter("app-b", "retention.ms", "86400000")
	_, err := m.source.client.Request(t.Context(), &kmsg.AlterConfigsRequest{ // removes all overrides
		Resources: []kmsg.AlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "app-a"}}})
	require.NoError(t, err)
	m.target.cli("topic alter renamed -c retention.bytes=5000000")
	m.awaitCopy("app-new")
	m.awaitLogs("renamed", m.source.logs("app-b"))
	m.target.awaitOffsets("g", groupOffsets{"app-a/0": 0, "renamed/0": 1})
	m.target.awaitConfig("renamed", "retention.ms", "86400000")
	m.target.awaitConfig("renamed", "retention.bytes", "1000000")
	m.target.awaitConfig("app-a", "retention.bytes", "-1")
	require.Equal(t, "50", m.target.config("app-a", "max.message.bytes"))

	// The running copier adopts a new definition, and keeps the topics that it has.
	m.exits(5, "create", "--topics other")
	m.exits(0, "create", "--replace --topics other -c max.message.bytes=60")
	m.source.send("app-b", 0, "still")
	m.awaitCopy("other")
	m.awaitLogs("renamed", m.source.logs("app-b"))
	m.target.awaitConfig("app-a", "max.message.bytes", "60")
	m.target.awaitOffsets("g", groupOffsets{"app-a/0": 0, "renamed/0": 1, "other/0": 1})
	require.Equal(t, []string{"app-a", "app-new", "other", "renamed"}, m.target.topics())
}

func TestMirrorLeavesLocalTopicAlone(t *testing.T) {
	t.Parallel()
	m := newMirrorTest(t)
	m.source.create("input", 1)
	m.source.send("input", 0, "a")
	m.start("")
	m.target.create("output", 1)
	m.target.send("output", 0, "mine")
	m.source.create("output", 1)
	m.source.send("output", 0, "A")
	m.source.send("output", 0, "B")
	m.source.commit("g", "input", 1)
	m.awaitOffsetsHeldBy("output")
	requireLines(t, m.state().Report.Problems, "output.*already exists")
	require.Empty(t, m.target.offsets("g"))
	m.refusesPromotion("output is not mirrored")

	m.exits(0, "create", "--replace --rename output=output-copy")
	m.awaitLogs("output-copy", m.source.logs("output"))
	m.target.awaitOffsets("g", groupOffsets{"input/0": 1})
	require.Equal(t, []string{"0:mine"}, m.target.committed("output"))
	converges(t, 0, func() int { return len(m.state().Report.Problems) })
}

func TestMirrorCreateChecksFirst(t *testing.T) {
	t.Parallel()
	m := mirrorOf(t, startMirrorNodes(t, 1, withSASL(t)).Bootstrap()[0])
	m.source.create("a", 2, "segment.jitter.ms=5")
	m.source.create("b", 1)
	m.source.commit("g", "a", 0)
	m.source.cli("user add alice --new-password-file %s", secretFile(t, "a long password"))
	m.source.cli("quota set --user alice --write-rate 1MiB")
	m.target.create("b", 1)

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
	m.source.cli("acl add --user alice --operation read --topic a")
	requireLines(t, m.plan(7, "--topics a").Problems, "does not enforce.*--acls none")
	require.Contains(t, cli(t, m.to, 7, "mirror create m --from-brokers %s", m.to[0]), "the same cluster")
	m.exits(2, "create", "--topics (")
	cli(t, m.to, 2, "mirror create m")
	for verb, args := range map[string]string{"run": "", "promote": "", "failover": "--yes", "resume": "a", "delete": ""} {
		m.exits(4, verb, args)
	}

	require.True(t, m.plan(0, "--topics a --acls none").Created)
	require.Equal(t, []string{"b"}, m.target.topics())
	require.Equal(t, metadata.MirrorSpec{ClusterID: m.state().Spec.ClusterID, Topics: "a", ACLs: "none"}, m.state().Spec)
}

func TestMirrorKeepsCommitOfEarlyConsumer(t *testing.T) {
	t.Parallel()
	m := newMirrorTest(t)
	m.source.create("t", 1)
	m.source.send("t", 0, "a", "b", "c", "d", "e")
	m.source.commit("early", "t", 1)
	c := m.start("")
	m.target.awaitOffsets("early", groupOffsets{"t/0": 1})
	require.Equal(t, "b\n", m.target.cli("consume t -q --group early -n 1"))

	c.kill()
	require.NoError(t, m.nodes.Kill()) // the coordinator must still know whose commit it is
	startAll(t, m.nodes)
	m.source.commit("early", "t", 4)
	m.source.commit("other", "t", 4)
	m.source.commit("beyond", "t", 99)
	m.run("")
	m.target.awaitOffsets("other", groupOffsets{"t/0": 4})
	m.target.awaitOffsets("beyond", groupOffsets{"t/0": 5})
	m.awaitRound()
	requireLines(t, m.state().Report.Problems, "group early in t are not copied")
	require.Regexp(t, "warning: .*group early", m.promote(""))
	require.Equal(t, "c\n", m.target.cli("consume t -q --group early -n 1"))
}

func TestMirrorAfterPromotion(t *testing.T) {
	t.Parallel()
	m := newMirrorTest(t)
	for _, topic := range []string{"first", "second"} {
		m.source.create(topic, 1)
		m.source.send(topic, 0, "a")
	}
	c := m.start("")
	m.awaitCopy("first", "second")
	m.promote("first")
	m.promote("first") // a rerun is harmless
	require.Equal(t, []string{"first"}, m.promoted())
	require.Contains(t, m.exits(7, "delete", ""), "second")

	// Both clusters allocate producer ids from zero. Were the imported state kept, this batch would be dropped as a duplicate.
	m.target.send("first", 0, "b")
	batches := m.target.logs("first")[0].Batches
	require.Equal(t, []string{"0:a", "1:b"}, m.target.committed("first"))
	require.Equal(t, []any{batches[0].ProducerID, batches[0].BaseSequence}, []any{batches[1].ProducerID, batches[1].BaseSequence})

	require.False(t, m.target.writable("second"))
	promoted := m.target.logs("first")
	m.source.send("first", 0, "stranded", "too")
	m.source.deleteBefore("first", 0, 1)
	m.source.commit("g", "first", 3)
	for _, topic := range []string{"first", "second"} {
		m.source.alter(topic, "retention.bytes", "1000000")
	}
	m.source.send("second", 0, "b")
	m.source.commit("g", "second", 2)
	converges(t, 2, func() int64 { return m.partition("first", 0).Stranded })
	m.awaitCopy("second")
	m.target.awaitConfig("second", "retention.bytes", "1000000")
	m.target.awaitOffsets("g", groupOffsets{"second/0": 2})
	require.Equal(t, promoted, m.target.logs("first"))
	require.Equal(t, "-1", m.target.config("first", "retention.bytes"))
	require.Contains(t, c.log(), "first/0 is promoted, but its source has 2 more offsets")

	m.target.remove("first")
	m.awaitRound()
	require.Equal(t, []string{"second"}, m.target.topics())
	m.promote("")
	m.exits(0, "delete", "")
	c.exits(0)
	require.Equal(t, m.source.logs("second"), m.target.logs("second"))
	require.Equal(t, groupOffsets{"second/0": 2}, m.target.offsets("g"))
}

// The source gets a record or a commit just when promote has found it idle.
func TestMirrorPromoteChecksAgainAfterFencing(t *testing.T) {
	t.Parallel()
	m, proxy := newMirrorTest(t).proxied()
	m.source.create("t", 1)
	m.source.send("t", 0, "a")
	c := m.start("")
	for _, write := range []func(){func() { m.source.send("t", 0, "b") }, func() { m.source.commit("g", "t", 2) }} {
		m.awaitCaughtUp("t")
		held := proxy.hold(t, isStep("fence"))
		promote := m.command("promote", "--settle 100ms")
		require.NoError(t, promote.Start())
		receive(t, held.reached, "the fence")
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
	require.Equal(t, m.source.logs("t"), m.target.logs("t"))
	require.Equal(t, groupOffsets{"t/0": 2}, m.target.offsets("g"))
}

func TestMirrorFailoverReportsLoss(t *testing.T) {
	t.Parallel()
	source := startMirrorNodes(t, 1, harness.Options{})
	m := mirrorOf(t, source.Bootstrap()[0])
	m.source.create("t", 3)
	m.source.begin("t", "open")
	m.source.send("t", 1, "copied")
	m.source.commit("g", "t", 0)
	c := m.start("")
	m.awaitCaughtUp("t")

	m.from.editFetches(m.source.metadata("t").TopicID, func(p *kmsg.FetchResponseTopicPartition) {
		if p.Partition%2 == 1 {
			p.RecordBatches = []byte{}
		}
	})
	c.kill() // it must not see the new partition while that is empty
	m.source.send("t", 1, "lost", "too")
	m.source.cli("topic add-partitions t --to 4")
	m.source.send("t", 3, "never", "at", "all")
	c = m.run("")
	converges(t, []any{false, int64(2), false, int64(3)}, func() []any {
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
	require.False(t, m.target.writable("t"))
	requireLines(t, strings.Split(m.exits(0, "failover", "--yes -q"), "\n")[1:6],
		`^t/0 +1 +0 +open transactions from offset 0 on are aborted`, `^t/1 +1 +2 +-`, `^t/3 +0 +3 +never caught up`, "failed over 1 topic",
		"the lag was 5")
	require.True(t, m.target.writable("t"))
	require.Equal(t, []string{"2:local"}, m.target.committed("t"))
}

func TestMirrorLimitsRate(t *testing.T) {
	t.Parallel()
	m := newMirrorTest(t)
	m.source.create("t", 2)
	for i := range int32(12) {
		m.source.send("t", i%2, fmt.Sprint(i, "=", strings.Repeat(".", 256<<10)))
	}
	m.exits(0, "create", "")
	m.exits(2, "run", "--rate fast")
	began := time.Now()
	m.run("--rate 1MiB")
	m.awaitCopy("t")
	require.Greater(t, time.Since(began), 1500*time.Millisecond, "3 MiB, of which the first fetch is free")
}
