//go:build integration

package loops

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// The restored source writes other records at the same offsets, in the same leader epoch.
func TestCopiesNoticeARestoredSource(t *testing.T) {
	e2e.Parallel(t)
	source, dir := startMirrorNodes(t, 1, harness.Options{}), t.TempDir()
	m := mirrorOf(t, source.Bootstrap()[0])
	unattended := m.named("unattended")
	for _, topic := range []string{"longer", "equal", "intact"} {
		source.CreateUnreplicated(topic, 1)
		source.Send(topic, 0, "a")
	}
	e2e.StopNodes(t, source.Nodes...)
	old := copyData(t, source.Node(1))
	source.StartAll(e2e.LongWait)
	m.source.Send("longer", 0, "lost")
	m.source.Send("equal", 0, "lost")
	m.start("--exclude equal")
	c := unattended.start("--topics equal")
	m.awaitCaughtUp("longer", "intact")
	unattended.awaitCaughtUp("equal")
	c.stop()
	source.CLIf("backup create %s", dir).RequireExit(0)
	source.CLIf("backup create %s", dir).RequireExit(0) // adds no batch

	m.from.intercept(func(kmsg.Request, func() kmsg.Response) kmsg.Response { return nil })
	require.NoError(t, source.Kill())
	restore(t, source.Node(1), old)
	source.StartAll(e2e.LongWait)
	m.source = e2e.At(t, source.Bootstrap()...)
	for _, topic := range []string{"longer", "longer", "equal", "intact"} {
		m.source.Send(topic, 0, "new")
	}
	m.from.interceptor.Store(nil)

	t.Run("backup", func(t *testing.T) {
		out := source.For(t).CLIf("backup create %s", dir).RequireExit(0).Output()
		require.NotContains(t, out, "intact/0")
		target := m.nodes.For(t)
		target.CLIf("backup restore %s --topics longer --rename longer=restored", dir).RequireExit(0)
		require.Equal(t, []string{"0:a", "1:new", "2:new"}, target.CommittedValues("restored"))
	})
	unattended.refusesPromotion("equal/0 has diverged")
	m.awaitCopy("intact")
	m.awaitStops(stopReasons{"longer/0": metadata.StopDiverged})
	require.Equal(t, []string{"0:a", "1:lost"}, m.target.CommittedValues("longer"))
}

// A tombstone comes and goes under configs that neither the backup nor the copier ever sees.
func TestCopiesNoticeATemporaryCompaction(t *testing.T) {
	e2e.Parallel(t)
	m, dir := mirrorOf(t, startMirrorNodes(t, 1, harness.Options{Settings: fastCompaction}).Bootstrap()[0]), t.TempDir()
	m.source.CreateUnreplicated("t", 1, "segment.ms=100", "min.cleanable.dirty.ratio=0", "delete.retention.ms=0")
	m.source.Send("t", 0, "key=value")
	m.source.Send("t", 0, "other=stays")
	c := m.start("")
	m.awaitCaughtUp("t")
	c.stop()
	m.source.CLIf("backup create %s", dir).RequireExit(0)

	m.source.AlterConfig("t", "cleanup.policy", "compact")
	require.NoError(t, m.source.SharedClient().ProduceSync(t.Context(), &kgo.Record{Topic: "t", Key: []byte("key")}).FirstErr())
	awaitCompactionOf(t, m.source, "t", 2)
	m.source.AlterConfig("t", "cleanup.policy", "delete")

	m.source.CLIf("backup create %s", dir).RequireExit(0)
	m.target.CLIf("backup restore %s --rename t=restored", dir).RequireExit(0)
	require.Equal(t, m.source.CommittedValues("t"), m.target.CommittedValues("restored"))
	m.run("")
	m.awaitStops(stopReasons{"t/0": metadata.StopStale})
}

// No member fetches between the loss and the backup, so the stored start offset is still that of the lost records.
func TestCopiesOfAShareGroupSkipNothingAfterALoss(t *testing.T) {
	e2e.Parallel(t)
	c, dir := startMirrorNodes(t, 1, harness.Options{}), t.TempDir()
	c.CreateUnreplicated("jobs", 1)
	c.Send("jobs", 0, "a")
	c.Send("jobs", 0, "b", "c")
	require.Equal(t, []string{"a", "b", "c"}, drainQueue(c.Endpoint, "workers", "jobs"))
	e2e.StopNodes(t, c.Nodes...)
	loseTail(t, c.Node(1).DataDir(), "jobs")
	c.StartAll(e2e.LongWait)
	e := e2e.At(t, c.Bootstrap()...)
	e.Send("jobs", 0, "x", "y")

	require.EqualValues(t, 2, describeQueue(e, "workers").Lag)
	require.Equal(t, "x\ny\n", e.CLIf("consume jobs --share-group workers --peek").RequireExit(0).Stdout)
	e.CLIf("backup create %s", dir).RequireExit(0)
	e.CLIf("backup restore %s --rename jobs=restored", dir).RequireExit(0)
	require.Equal(t, []string{"x", "y"}, drainQueue(e, "workers", "restored"))
	require.Equal(t, []string{"x", "y"}, drainQueue(e, "workers", "jobs"))
}

func TestMirrorFailoverAfterALossInTheStandby(t *testing.T) {
	e2e.Parallel(t)
	m := newMirrorTest(t)
	m.source.CreateUnreplicated("t", 1)
	m.source.Send("t", 0, "a")
	m.source.Send("t", 0, "b", "c")
	m.source.CommitOffset("g", "t", 3)
	copied := m.source.GroupOffsets("g")
	c := m.start("")
	m.awaitCaughtUp("t")
	m.target.AwaitOffsets("g", copied)
	c.stop()
	e2e.StopNodes(t, m.nodes.Nodes...)
	loseTail(t, m.nodes.Node(1).DataDir(), "t")
	m.nodes.StartAll(e2e.LongWait)
	e2e.AwaitEqual(t, 1, func() int64 { return m.target.EndOffset("t", 0) })
	m.target.AwaitOffsets("g", copied)

	require.Contains(t, m.exits(0, "failover", "--dry-run"), "t/0 may have lost copied records from offset 1 on")
	require.Equal(t, copied, m.target.GroupOffsets("g"))
	require.Contains(t, m.exits(0, "failover", "--yes"), "rewinds group g from offset 3 to 1")
	m.target.Send("t", 0, "x", "y", "z")
	require.Equal(t, "x\ny\nz\n", m.target.CLIf("consume t --group g -e --timeout 1m").RequireExit(0).Stdout)
}
