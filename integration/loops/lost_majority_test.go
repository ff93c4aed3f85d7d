//go:build integration

package loops

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/configs/logmsg"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

// TestLostMajorityIsExplained kills two of three nodes and reads what the last one and the command line say about it, down to the word:
// who is missing, what is needed, and nothing else in the log however long it lasts.
func TestLostMajorityIsExplained(t *testing.T) {
	e2e.Exclusive(t, "it asserts how soon commands respond")
	c := e2e.Start(t, 3, harness.Options{})
	left := c.Nodes[0]
	c.CreateTopicOn("orders", [][]int32{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}})
	c.AwaitInSync("orders")
	for i := c.Info(); i.Controller != left.ID; i = c.Info() { // it founded the cluster, but a busy machine may have moved it on
		n := c.Node(i.Controller)
		require.NotNil(t, n)
		require.NoError(t, n.Stop(30*time.Second))
		e2e.StartNode(t, n)
		c.AwaitInSync("orders")
	}
	mark := c.MarkLogs()
	require.NoError(t, c.Kill(c.Nodes[1], c.Nodes[2]))
	logged := func(message string) (times int) {
		for _, l := range c.LogsSince(mark) {
			if l.Node == left && l.Msg == message {
				times++
			}
		}
		return times
	}
	e2e.Await(t, 30*time.Second, "the lost majority is logged, and that two nodes are gone", func() error {
		return e2e.Check(logged(logmsg.MajorityLost) == 1 && logged(logmsg.NodeGone) == 2, c.LogsSince(mark))
	})
	awaitReason(t, left, client.WritesRejected) // after replication.lag_time_max

	var all strings.Builder
	for _, args := range []string{"cluster info", "cluster health", "topic describe orders"} {
		begun := time.Now()
		result := c.CLI(strings.Fields(args)...)
		require.Less(t, time.Since(begun), 8*time.Second, "cordwood %s", args)
		fmt.Fprintf(&all, "$ cordwood %s\n%sexit code %d\n\n", args, result.Output(), result.Code)
	}
	all.WriteString("log of node 1:\n")
	var lines []string
	for _, l := range c.LogsSince(mark) {
		if l.Node == left {
			lines = append(lines, masked(l.Raw)) // without its time, so that it can be sorted
		}
	}
	slices.Sort(lines)
	for _, l := range lines {
		all.WriteString(l + "\n")
	}
	compare(t, "majority-lost.txt", masked(all.String()))
	output := c.CLI("topic", "create", "another", "--timeout", "2s").RequireExit(3).Output()
	require.Contains(t, output, "start node 2 or 3", "whoever gives up first, the node or the command")

	require.NoError(t, c.Nodes[1].Start())
	e2e.Await(t, 30*time.Second, "the end of it is logged", func() error {
		return e2e.Check(logged(logmsg.MajorityBack) == 1, c.LogsSince(mark))
	})
	require.Contains(t, c.CLI("cluster", "info").RequireExit(0).Stdout, "CONTROLLER ")
}

// masks hide what differs between two runs.
var masks = []struct {
	what *regexp.Regexp
	by   string
}{
	{regexp.MustCompile(`"time":"[^"]*",`), ""},
	{regexp.MustCompile(`127\.0\.0\.1:\d+`), "ADDRESS"},
	{regexp.MustCompile(`(CLUSTER|ID) [\w-]{22}`), "$1 ID"},
	{regexp.MustCompile(`"(lasts|took)":"[^"]*"`), `"$1":"TIME"`},
	{regexp.MustCompile(`"term":\d+`), `"term":N`},
	{regexp.MustCompile(`  +`), "  "}, // columns are as wide as what was in them
}

func masked(text string) string {
	for _, m := range masks {
		text = m.what.ReplaceAllString(text, m.by)
	}
	return text
}

// compare compares with a file of testdata; -update writes it.
func compare(t *testing.T, file, got string) {
	t.Helper()
	path := filepath.Join("testdata", file)
	if *update {
		require.NoError(t, os.MkdirAll("testdata", 0o755))
		require.NoError(t, os.WriteFile(path, []byte(got), 0o644))
	}
	require.Equal(t, e2e.ReadFile(t, path), got)
}

func TestLostMajorityLetsAnIdempotentProducerStart(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{})
	left := c.Nodes[0]
	c.CreateTopicOn("orders", [][]int32{{int32(left.ID)}}, "min.insync.replicas=1")
	c.AwaitInSync("orders")
	require.NoError(t, c.Kill(c.Others(left)...))

	written, err := c.Client().ProduceSync(e2e.Context(t, time.Minute), &kgo.Record{Topic: "orders"}).First()
	require.NoError(t, err)
	require.Zero(t, written.Offset)
	require.GreaterOrEqual(t, written.ProducerID, int64(0))
}
