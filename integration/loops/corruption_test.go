//go:build integration

package loops

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/internal/ondisk"
	"cordwood/transport/client"
)

const ledgerRecords = 6000

// The nodes run without dev_mode, so they send records with sendfile.
func TestCorruptionOfClosedSegmentOnLeader(t *testing.T) {
	e2e.Parallel(t)
	sideBySide(t, e2e.Start(t, 3, harness.Options{Production: true}), map[string]func(*testing.T, *e2e.Cluster){
		"flipped bit": func(t *testing.T, c *e2e.Cluster) {
			l := newLedger(t, c, "flipped", "segment.bytes=1048576").write(ledgerRecords).aged()
			l.flip(2500, l.leader())
			l.requireWhole()
		},
		"zeroed block": func(t *testing.T, c *e2e.Cluster) {
			l := newLedger(t, c, "zeroed", "segment.bytes=1048576").write(ledgerRecords).aged()
			leader := l.leader()
			both := []ondisk.Batch{l.batchAt(leader, l.records[2490].Offset), l.batchAt(leader, l.records[2500].Offset)}
			block := both[1].Pos / 4096 * 4096 // has the end of one batch and the header of the next
			require.NoError(t, ondisk.Edit(both, block, block+4096, func(b []byte) { clear(b) }))
			l.requireWhole()
		},
	})
}

func ledgersUnderBothRules(t *testing.T, c *e2e.Cluster) []*ledger {
	isr := newLedger(t, c, "isr", "commit.rule=isr").write(ledgerRecords)
	quorum := newLedger(t, c, "quorum", "commit.rule=quorum", "commit.durability=disk").write(ledgerRecords)
	return []*ledger{isr.aged(), quorum.aged()}
}

func TestCorruptionOfTwoReplicasAndLossOfTheThird(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{Production: true})
	ledgers := ledgersUnderBothRules(t, c)
	for _, l := range ledgers {
		l.flip(500, c.Node(1))
		l.flip(1500, c.Node(2))
	}
	require.NoError(t, c.Node(3).Kill())
	require.NoError(t, c.Node(3).Wipe())
	e2e.StartNode(t, c.Node(3))
	eachLedger(t, ledgers, func(l *ledger) {
		l.c.AwaitInSync(l.topic) // the new replica is the first reader
		l.requireWhole()
	})
}

func TestCorruptionOfAllReplicasAfterKill(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{Production: true})
	ledgers := ledgersUnderBothRules(t, c)
	require.NoError(t, c.Kill())
	for _, l := range ledgers {
		for i, n := range c.Nodes {
			l.flip(500*(i+1), n)
		}
	}
	c.StartAll(e2e.LongWait)
	eachLedger(t, ledgers, (*ledger).requireWhole)
}

func TestCorruptionOfTheOnlyReplica(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 1, harness.Options{Production: true})
	l := newLedger(t, c, "single").write(ledgerRecords)
	require.NoError(t, c.Kill())
	b := l.batchAt(c.Node(1), l.records[500].Offset)
	lost := l.flip(500, c.Node(1))
	require.EqualValues(t, ledgerBatch, lost.End-lost.From)
	damaged := e2e.ReadFile(t, b.File)[b.Pos:b.EndPos()]
	c.StartAll(e2e.LongWait)
	l.requireOnlyLoss(lost)

	dir := filepath.Dir(b.File)
	kept := false
	require.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && strings.Contains(name, "aside") {
			kept = kept || strings.Contains(e2e.ReadFile(t, filepath.Join(dir, name)), damaged)
		}
		return err
	}))
	require.True(t, kept, "the damaged bytes are set aside")
}

func TestCorruptionOnFollowerIsFoundByPeriodicScrub(t *testing.T) {
	e2e.OptIn(t, "damage")
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{Settings: "storage: { scrub_period: 5s }"})
	l := newLedger(t, c, "unread", smallSegments).write(300)
	follower := c.Others(l.leader())[0]
	l.flip(100, follower)
	l.awaitRepair(follower, 100)
	e2e.AwaitEqual(t, 1, func() float64 { return e2e.Metric(t, follower, "cordwood_damaged_ranges_repaired_total") })
	require.EqualValues(t, 1, c.MetricSum("cordwood_damaged_ranges_found_total"))
	l.requireWhole()

	e2e.StopNodes(t, follower)
	l.scrub(8)
}

// The released nodes do not know the repair request, and cannot scrub.
func TestCorruptionBesideReleasedNodes(t *testing.T) {
	e2e.OptIn(t, "damage")
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{Binary: beforeRangeRepair.build(t)})
	upgraded := c.Node(1)
	e2e.RestartAs(t, upgraded, e2e.Binary(t))
	var ledgers []*ledger
	for _, rule := range bothRules {
		ledgers = append(ledgers, newLedger(t, c, rule, smallSegments, "commit.rule="+rule).write(300))
	}
	eachLedger(t, ledgers, func(l *ledger) {
		require.Equal(l.t, upgraded.ID, l.aged().leader().ID)
		l.flip(100, upgraded)
		l.requireRecords()
		l.awaitRepair(upgraded, 100)
		l.scrub(8)
		require.Empty(l.t, l.lossEvents())
	})
}

// A released node forwards the request for a scrub to the controller, whose own disk says nothing about it.
func TestCorruptionOnAReleasedNodeIsUnknownToANewController(t *testing.T) {
	e2e.OptIn(t, "damage")
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{Binary: beforeRangeRepair.build(t)})
	l := newLedger(t, c, "unknown", smallSegments).write(300)
	released := c.Node(3)
	for _, n := range c.Others(released) {
		e2e.RestartAs(t, n, e2e.Binary(t))
	}
	e2e.RestartAs(t, released, beforeRangeRepair.build(t)) // so that it is not the controller
	c.AwaitInSync(l.topic)
	l.flip(100, released)
	nodes := l.scrub(8)
	require.Equal(t, client.ScrubIntact, nodes[0].Verdict)
	require.Equal(t, client.ScrubIntact, nodes[1].Verdict)
	require.Equal(t, client.ScrubUnknown, nodes[2].Verdict)
}
