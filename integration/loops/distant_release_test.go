//go:build integration

package loops

import (
	"testing"
	"time"

	"cordwood/integration/internal/e2e"
)

// TestPreviousVersionReplicatesAtADistance moves the leadership between a released node and two that stream to each other. So the
// released node both leads and follows, and each change of leader finds records in flight.
func TestPreviousVersionReplicatesAtADistance(t *testing.T) {
	e2e.OptIn(t, "mixed")
	e2e.Parallel(t)
	c := e2e.Prepare(t, 3, e2e.WithRoundTrip(t, 40*time.Millisecond))
	c.Node(1).Use(releases[len(releases)-1].build(t)) // it creates the cluster, at a level that it supports
	c.StartAll(time.Minute)
	writers := writeToReplicas(c, []int32{1, 2, 3})
	ctx := e2e.Context(t, 5*time.Minute)
	writers.AwaitAcked(ctx, t, 100)

	for _, leader := range []int{2, 3, 1} {
		for _, topic := range bothRules {
			e2e.Await(t, e2e.LongWait, "the election", func() error {
				elected := c.CLIf("partition elect %s/0 --to %d", topic, leader)
				return e2e.Check(elected.Code == 0, elected)
			})
		}
		writers.AwaitAcked(ctx, t, 100)
	}
	for topic, w := range writers {
		c.AwaitInSync(topic)
		c.StopAndVerify(topic, w).RequireOK(t)
	}
}
