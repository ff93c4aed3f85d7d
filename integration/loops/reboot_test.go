//go:build integration

package loops

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/configs/logmsg"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/logstore/vfs"
)

const leadAgainTimeout = 5 * time.Second // after the last node has registered

// TestRebootedHostReportsWhatItLost cuts the power of all nodes at once, under load: unsynced bytes are lost and the boot id
// changes. The nodes must recover by themselves and report which acknowledged records may be lost. No other may be lost.
func TestRebootedHostReportsWhatItLost(t *testing.T) {
	e2e.Exclusive(t, "it asserts leadAgainTimeout")
	rng := e2e.Random(t)
	table := resultTable(t, "round", "nodes", "flushed every", "unsynced bytes", "files cut", "undone", "leads again", "loss from",
		"acknowledged", "lost", "verdict")
	for round := range e2e.Rounds(1) {
		for i, nodes := range []int{3, 1} {
			mode, unsynced := vfs.CrashLose, "all gone"
			if (round+i)%2 == 1 {
				mode, unsynced = vfs.CrashTear, "torn"
			}
			r := reboot{c: e2e.Start(t, nodes, harness.Options{Settings: "log: { level: debug }"}), // the level at which new leaders log
				round: round, partitions: 3, mode: mode, seed: rng.Uint64()}
			flush := "never"
			if rng.IntN(3) > 0 { // so that some of the records are synced
				flush = fmt.Sprintf("%dms", 300+rng.IntN(1500))
			}
			r.run(t, rng, flush)
			table.Add(round, nodes, flush, unsynced, r.filesCut, r.changesUndone, r.leaderless, fmt.Sprint(r.electedEnds),
				r.verified.Acknowledged, r.verified.Lost, r.verified.Verdict)
			require.NoError(t, r.c.Close())
		}
	}
}

// reboot is one round.
type reboot struct {
	c          *e2e.Cluster
	round      int
	partitions int
	mode       vfs.CrashMode
	seed       uint64

	filesCut, changesUndone int           // by the power loss
	leaderless              time.Duration // from the last registration to the last partition's leader
	electedEnds             map[int]int64 // ends of the elected logs, by partition
	verified                e2e.Verified
}

func (r *reboot) run(t *testing.T, rng *rand.Rand, flush string) {
	c := r.c
	var settings []string
	if d, err := time.ParseDuration(flush); err == nil {
		settings = append(settings, fmt.Sprintf("flush.ms=%d", d.Milliseconds()))
	}
	c.CreateTopic("loop", r.partitions, settings...)
	c.AwaitInSync("loop")
	ctx := e2e.Context(t, 2*time.Minute)

	before := c.StartWriter("loop", fmt.Sprintf("r%dbefore", r.round), 500)
	require.NoError(t, before.WaitAcked(ctx, 100+rng.IntN(3000)))
	mark := c.MarkLogs()
	require.NoError(t, c.Kill())
	_ = before.Stop(time.Millisecond) // open requests have no outcome
	for _, n := range c.Nodes {
		d, err := n.LosePower(r.mode, r.seed)
		require.NoError(t, err)
		r.filesCut += len(d.Cut)
		r.changesUndone += len(d.Undone)
	}
	c.StartAll(60 * time.Second)
	c.AwaitInSync("loop")
	after := c.StartWriter("loop", fmt.Sprintf("r%dafter", r.round), 500)
	require.NoError(t, after.WaitAcked(ctx, 200))
	e2e.StopWriter(t, after, 30*time.Second)

	lines := c.LogsSince(mark)
	r.readElections(t, lines)
	require.LessOrEqual(t, r.leaderless, leadAgainTimeout)
	require.Zero(t, c.MetricSum("cordwood_replicas_quarantined"), "no replica waits for an operator")

	lost := lostFrom(t, before.File, r.electedEnds)
	r.verified = c.VerifyWithin(3*time.Second, "loop", before.File, after.File)
	require.Equal(t, lost, r.verified.Lost, "gone is what the elected logs lack: %v of %d records acknowledged before",
		r.electedEnds, before.Acked())
	require.Zero(t, r.verified.Duplicated+r.verified.Reordered, "%+v", r.verified)
	require.Equal(t, before.Acked()+after.Acked(), r.verified.Acknowledged)
}

// readElections finds in the logs when each partition had a leader again, and what the loss events named.
func (r *reboot) readElections(t *testing.T, lines []e2e.LogLine) {
	t.Helper()
	r.electedEnds = map[int]int64{}
	for _, l := range e2e.Events(lines, "DataLossPossible") {
		_, twice := r.electedEnds[l.Partition]
		require.False(t, twice, "two loss events of partition %d", l.Partition)
		r.electedEnds[l.Partition] = electedLogEnd(t, l)
	}
	registered := map[int]time.Time{}
	led := map[int]time.Time{}
	for _, l := range lines {
		switch {
		case l.Kind == "BrokerRegistered":
			registered[l.Broker] = l.Time
		case l.Msg == logmsg.Leading && l.Topic == "loop":
			if _, ok := led[l.Partition]; !ok {
				led[l.Partition] = l.Time
			}
		}
	}
	require.Len(t, registered, len(r.c.Nodes))
	require.Len(t, led, r.partitions, "every partition leads again")
	var last time.Time
	for _, at := range registered {
		if at.After(last) {
			last = at
		}
	}
	for _, at := range led {
		r.leaderless = max(r.leaderless, at.Sub(last))
	}
}

// lostFrom counts the acknowledged records at or above an offset of their partition.
func lostFrom(t *testing.T, file string, from map[int]int64) (n int) {
	t.Helper()
	f, err := os.Open(file)
	require.NoError(t, err)
	defer f.Close()
	for s := bufio.NewScanner(f); s.Scan(); {
		cells := strings.Split(s.Text(), "\t")
		require.Len(t, cells, 3)
		p, err := strconv.Atoi(cells[0])
		require.NoError(t, err)
		offset, err := strconv.ParseInt(cells[1], 10, 64)
		require.NoError(t, err)
		if first, ok := from[p]; ok && offset >= first {
			n++
		}
	}
	return n
}
