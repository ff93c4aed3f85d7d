//go:build integration

package loops

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/logstore/vfs"
	"cordwood/transport/client"
)

// TestSlowDiskMovesLeadership makes every write of records on one node take longer than half a second. Another node must lead soon, and
// the producer must be as fast as before.
func TestSlowDiskMovesLeadership(t *testing.T) {
	e2e.Parallel(t)
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	c := e2e.Start(t, 3, harness.Options{})
	for name, rule := range map[string]string{"i": "isr", "q": "quorum"} {
		c.CreateTopicOn(name, [][]int32{{1, 2, 3}}, "commit.rule="+rule)
		c.AwaitInSync(name)
	}
	i, q := c.StartWriter("i", "a", 200), c.StartWriter("q", "a", 200)
	require.NoError(t, i.WaitAcked(ctx, 200))
	require.NoError(t, os.WriteFile(vfs.RulesFile(c.Node(1).DataDir()), []byte(`[{"op":"write","path":"*.log","delay":"600ms"}]`), 0o644))
	began := time.Now()
	for _, name := range []string{"i", "q"} {
		e2e.AwaitPartitions(t, c.Node(3), name, 40*time.Second, "another leader", func(v client.Partition) bool { return v.Leader > 1 })
	}
	t.Logf("other nodes lead %s after the disk became slow", time.Since(began).Round(time.Millisecond))
	require.NoError(t, q.WaitAcked(ctx, 1000))
	require.NoError(t, os.WriteFile(vfs.RulesFile(c.Node(1).DataDir()), []byte(`[]`), 0o644))
	require.Equal(t, "ok", c.StopAndVerify("i", i).Verdict)
	require.Equal(t, "ok", c.StopAndVerify("q", q).Verdict)
}

// TestFullDiskMovesLeadership fills the disk of the node that leads a topic of each rule. Only that node may reject records.
// Within seconds another node must lead, and the same producers continue without an error. Once there is room again, the node
// must catch up and lead as before.
func TestFullDiskMovesLeadership(t *testing.T) {
	e2e.Parallel(t)
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	c := e2e.Start(t, 3, harness.Options{ClusterSettings: []string{shortSession}})
	full := c.Node(1)
	names := []string{"i", "q"}
	for _, name := range names {
		rule := "isr"
		if name == "q" {
			rule = "quorum"
		}
		c.CreateTopicOn(name, [][]int32{{1, 2, 3}}, "commit.rule="+rule)
		c.AwaitInSync(name)
	}
	leader := func(name string, is func(id int) bool) {
		e2e.AwaitPartitions(t, c.Node(3), name, 30*time.Second, "another leader", func(v client.Partition) bool { return is(int(v.Leader)) })
	}
	leader("i", func(id int) bool { return id == full.ID })
	leader("q", func(id int) bool { return id == full.ID })
	i, q := c.StartWriter("i", "a", 200), c.StartWriter("q", "a", 200)
	require.NoError(t, i.WaitAcked(ctx, 200))
	require.NoError(t, q.WaitAcked(ctx, 200))

	rules := vfs.RulesFile(full.DataDir())
	require.NoError(t, os.WriteFile(rules,
		[]byte(`[{"op":"write","path":"*.log","error":"ENOSPC","short":10},{"op":"write","path":"cordwood-reserve","error":"ENOSPC"}]`), 0o644))
	began := time.Now()
	for _, name := range names {
		leader(name, func(id int) bool { return id > 0 && id != full.ID })
	}
	moved := time.Since(began)
	require.NoError(t, i.WaitAcked(ctx, 200))
	require.NoError(t, q.WaitAcked(ctx, 200))

	require.NoError(t, os.WriteFile(rules, []byte(`[]`), 0o644))
	for _, name := range names {
		leader(name, func(id int) bool { return id == full.ID })
		c.AwaitInSync(name)
	}
	t.Logf("other nodes lead %s after the disk was full; the longest pause of a producer: isr %s, quorum %s", moved.Round(time.Millisecond),
		i.LongestGap(began).Round(time.Millisecond), q.LongestGap(began).Round(time.Millisecond))
	for _, w := range []struct {
		topic string
		v     e2e.Verified
	}{{"i", c.StopAndVerify("i", i)}, {"q", c.StopAndVerify("q", q)}} {
		require.Equal(t, "ok", w.v.Verdict, "%s: %+v", w.topic, w.v)
		require.Zero(t, w.v.Lost+w.v.Duplicated)
	}
}
