//go:build integration

package loops

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

var update = flag.Bool("update", false, "write what the commands print into the pages and golden files that show it")

// bothRules are the commit rules, and also the names of the topics that use them.
var bothRules = []string{"isr", "quorum"}

const shortSession = "session_timeout: 2s" // so that a paused node is fenced soon

// writeUnderBothRules creates a topic of three partitions for each commit rule, and starts a writer to it.
func writeUnderBothRules(c *e2e.Cluster, configs ...string) e2e.Writers {
	writers := e2e.Writers{}
	for _, rule := range bothRules {
		c.CreateTopic(rule, 3, append(configs, "commit.rule="+rule)...)
		c.AwaitInSync(rule)
		writers[rule] = c.StartWriter(rule, rule, 200)
	}
	return writers
}

// writeToReplicas is writeUnderBothRules with an assignment of replicas.
func writeToReplicas(c *e2e.Cluster, assignment ...[]int32) e2e.Writers {
	writers := e2e.Writers{}
	for _, rule := range bothRules {
		c.CreateTopicOn(rule, assignment, "commit.rule="+rule)
		c.AwaitInSync(rule)
		writers[rule] = c.StartWriter(rule, rule, 200)
	}
	return writers
}

// resultTable returns a table that is printed when the test ends.
func resultTable(t *testing.T, head ...string) *Table {
	table := NewTable(head...)
	t.Cleanup(func() { table.Print(t.Output()) })
	return table
}

// ids returns the ids of nodes.
func ids(nodes []*harness.Node) (out []int32) {
	for _, n := range nodes {
		out = append(out, int32(n.ID))
	}
	return out
}

// list formats node ids as the command line takes them.
func list(ids []int32) string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(ids), "[]"), " ", ",")
}

// percentile returns the value at share q of the sorted durations, 0 if there are none.
func percentile(sorted []time.Duration, q float64) time.Duration {
	if len(sorted) == 0 {
		return 0
	}
	return sorted[min(len(sorted)-1, int(q*float64(len(sorted))))]
}

// fine formats a duration with microseconds.
func fine(d time.Duration) string { return fmt.Sprintf("%.2f ms", float64(d.Microseconds())/1000) }
