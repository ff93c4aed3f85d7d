//go:build integration

package loops

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/configs/logmsg"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/logstore/vfs"
	"cordwood/transport/client"
)

// commitKinds are all combinations of commit rule and durability.
var commitKinds = []commitKind{{"isr", "memory"}, {"isr", "disk"}, {"quorum", "memory"}, {"quorum", "disk"}}

type commitKind struct{ rule, durability string }

func (k commitKind) name() string { return k.rule + "-" + k.durability }
func (k commitKind) settings() []string {
	return []string{"commit.rule=" + k.rule, "commit.durability=" + k.durability}
}

// sessionDefault is how long a node that does not come back keeps its leaderships at most in these tests.
const sessionDefault = 4 * time.Second

// TestPowerLossEverywhereKeepsWhatIsOnDisk cuts the power of all three nodes under load. Topics whose copies count from disk
// must lose nothing and be led again at once, in every second round while one node is still away. The others may only be led
// again once all nodes are back. An event must then name the records that may be lost, and no other may be. No step may need an
// operator.
func TestPowerLossEverywhereKeepsWhatIsOnDisk(t *testing.T) {
	e2e.Exclusive(t, "it asserts leadAgainTimeout")
	rng := e2e.Random(t)
	table := resultTable(t, "round", "came back", "topic", "stopped unsafe", "loss from", "led again in", "acknowledged", "lost", "named lost",
		"verdict")
	for round := range e2e.Rounds(2) {
		p := newPowerCut(t, rng, round%2 == 1)
		p.run(t, rng)
		for _, k := range commitKinds {
			p.checkTopic(t, k, round, table)
		}
		require.NoError(t, p.c.Close())
	}
}

// powerCut is one round.
type powerCut struct {
	c      *e2e.Cluster
	mark   e2e.LogMark
	before e2e.Writers // by topic
	after  e2e.Writers
	late   *harness.Node // comes back once the durable topics are led again; nil: all nodes together
}

const cutPartitions = 2 // of each topic

func newPowerCut(t *testing.T, rng *rand.Rand, staged bool) *powerCut {
	t.Helper()
	p := &powerCut{c: e2e.Start(t, 3, harness.Options{Settings: "log: { level: debug }"}), // the level at which new leaders log
		before: e2e.Writers{}, after: e2e.Writers{}}
	for _, k := range commitKinds {
		p.c.CreateTopic(k.name(), cutPartitions, k.settings()...)
	}
	for _, k := range commitKinds {
		p.c.AwaitInSync(k.name())
		p.before[k.name()] = p.c.StartWriter(k.name(), "before-"+k.name(), 150)
	}
	if staged {
		p.late = p.c.Nodes[rng.IntN(3)]
	}
	return p
}

func (p *powerCut) run(t *testing.T, rng *rand.Rand) {
	t.Helper()
	ctx := e2e.Context(t, 3*time.Minute)
	p.before.AwaitAcked(ctx, t, 100+rng.IntN(200))
	p.mark = p.c.MarkLogs()
	require.NoError(t, p.c.Kill())
	mode := vfs.CrashLose
	if rng.IntN(2) == 0 {
		mode = vfs.CrashTear
	}
	seed := rng.Uint64()
	for _, n := range p.c.Nodes {
		_, err := n.LosePower(mode, seed)
		require.NoError(t, err)
	}
	p.before.Abandon()
	for _, n := range p.c.Nodes {
		if n != p.late {
			require.NoError(t, n.Start())
		}
	}
	if p.late != nil {
		p.withoutTheLateOne(t)
		require.NoError(t, p.late.Start())
	}
	require.NoError(t, p.c.WaitReady(ctx, 60*time.Second))
	for _, k := range commitKinds {
		p.c.AwaitInSync(k.name())
		p.c.AwaitCertified(k.name())
		p.after[k.name()] = p.c.StartWriter(k.name(), "after-"+k.name(), 150)
	}
	p.after.AwaitAcked(ctx, t, 50)
	require.Zero(t, p.c.MetricSum("cordwood_replicas_quarantined"), "no replica waits for an operator")
}

// withoutTheLateOne checks that two of three nodes lead the topics that count from disk, and no others.
func (p *powerCut) withoutTheLateOne(t *testing.T) {
	t.Helper()
	by := p.c.Answering()[0]
	e2e.AwaitFenced(t, by, p.late, 30*time.Second)
	for _, k := range commitKinds {
		if k.durability == "disk" {
			e2e.AwaitPartitions(t, by, k.name(), 20*time.Second, "led by one of the two",
				func(v client.Partition) bool { return v.Leader >= 0 && int(v.Leader) != p.late.ID })
		}
	}
	for _, k := range commitKinds {
		if k.durability == "memory" {
			e2e.AwaitPartitions(t, by, k.name(), 20*time.Second, "nobody leads", func(v client.Partition) bool { return v.Leader < 0 })
		}
	}
}

// checkTopic checks one topic and adds its row.
func (p *powerCut) checkTopic(t *testing.T, k commitKind, round int, table *Table) {
	t.Helper()
	var lines []e2e.LogLine
	for _, l := range p.c.LogsSince(p.mark) {
		if l.Topic == k.name() || l.Kind == "BrokerRegistered" {
			lines = append(lines, l)
		}
	}
	unsafe := map[int]bool{}
	for _, l := range e2e.Events(lines, "PartitionOfflineUnsafe") {
		unsafe[l.Partition] = true
	}
	from := map[int]int64{}
	for _, l := range e2e.Events(lines, "DataLossPossible") {
		_, twice := from[l.Partition]
		require.False(t, twice, "two loss events of %s/%d", k.name(), l.Partition)
		from[l.Partition] = electedLogEnd(t, l)
	}
	before, after := p.before[k.name()], p.after[k.name()]
	e2e.StopWriter(t, after, 30*time.Second)
	lost := lostFrom(t, before.File, from)
	limit := 60 * time.Second
	if lost > 0 {
		limit = 3 * time.Second
	}
	v := p.c.VerifyWithin(limit, k.name(), before.File, after.File)
	came, took := "together", ledAfter(t, lines, p.c, k)
	if p.late != nil {
		came = fmt.Sprintf("node %d late", p.late.ID)
	}
	table.Add(round, came, k.name(), len(unsafe), fmt.Sprint(from), took, v.Acknowledged, v.Lost, lost, v.Verdict)
	require.Zero(t, v.Duplicated+v.Reordered, "%+v", v)
	require.Equal(t, before.Acked()+after.Acked(), v.Acknowledged)
	require.Equal(t, lost, v.Lost, "gone is what the elected logs lack: %v", from)
	if k.durability == "disk" {
		require.Empty(t, from, "nothing that counts from disk is said to be lost")
		require.Empty(t, unsafe, "somebody has everything")
		limit := leadAgainTimeout
		if p.late != nil {
			limit += sessionDefault // the late node keeps its leaderships until its session ends
		}
		require.LessOrEqual(t, took, limit)
		return
	}
	require.Len(t, from, cutPartitions, "every partition is led again with an event only")
	require.Len(t, unsafe, cutPartitions, "and stopped before")
}

// ledAfter is the time from the last registration that was needed to the first leader of the last partition.
func ledAfter(t *testing.T, lines []e2e.LogLine, c *e2e.Cluster, k commitKind) (took time.Duration) {
	t.Helper()
	led := map[int]time.Time{}
	var registered time.Time
	for _, l := range lines {
		if l.Msg != logmsg.Leading {
			continue
		}
		if _, ok := led[l.Partition]; !ok {
			led[l.Partition] = l.Time
		}
	}
	require.Len(t, led, cutPartitions, "every partition of %s leads again", k.name())
	// Only registrations before the last of these elections count: nobody waited for a node that came later.
	var last time.Time
	for _, at := range led {
		if at.After(last) {
			last = at
		}
	}
	for _, l := range e2e.Events(lines, "BrokerRegistered") {
		if l.Time.Before(last) && l.Time.After(registered) {
			registered = l.Time
		}
	}
	require.False(t, registered.IsZero(), "registrations are logged")
	return last.Sub(registered)
}
