//go:build integration

package loops

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

// TestAuditHasEveryChangeOnce creates topics through every node while the leader of the audit is killed, and while another node stops in
// order right after its last change. Each change must be recorded once, by the node that received the request.
func TestAuditHasEveryChangeOnce(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{Settings: "audit: { enabled: true }"})
	want := map[string]int{}
	through := func(n *harness.Node) {
		t.Helper()
		name := fmt.Sprintf("topic-%d", len(want))
		want[name] = n.ID
		a := newAdmin(t, n, 0)
		defer a.client.Close()
		create := kmsg.NewPtrCreateTopicsRequest()
		create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: 1, ReplicationFactor: 3}}
		resp, err := a.client.SeedBrokers()[0].Request(t.Context(), create)
		require.NoError(t, err)
		require.Zero(t, resp.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode)
	}
	recorded := func() map[string]int {
		audit := c.CLI("audit", "--since", "beginning", "-o", "json")
		if audit.Code != 0 {
			require.Contains(t, audit.Stderr, "nothing was recorded yet")
			return nil
		}
		got := map[string]int{}
		for line := range strings.Lines(audit.Stdout) {
			var r client.AuditRecord
			require.NoError(t, json.Unmarshal([]byte(line), &r))
			require.Equal(t, []string{"create", "done"}, []string{r.Action, r.Outcome}, line)
			require.NotContains(t, got, r.Resource.Name, "recorded twice")
			got[r.Resource.Name] = int(r.Node)
		}
		return got
	}
	complete := func(why string) {
		t.Helper()
		e2e.Await(t, 20*time.Second, "every change is in the audit "+why, func() error {
			got := recorded()
			return e2e.Check(len(got) >= len(want), got)
		})
		require.Equal(t, want, recorded())
	}
	for _, n := range c.Nodes {
		through(n)
	}
	complete("at first")

	killed := c.Leader(client.AuditTopic, 0)
	require.NoError(t, killed.Kill())
	for range 5 {
		for _, n := range c.Others(killed) {
			through(n)
		}
	}
	complete("after its leader was killed")

	require.NoError(t, killed.Start())
	require.NoError(t, c.WaitReady(t.Context(), 30*time.Second))
	for _, n := range c.Nodes {
		through(n)
		require.NoError(t, n.Stop(30*time.Second))
		require.NoError(t, n.Start())
		require.NoError(t, c.WaitReady(t.Context(), 30*time.Second))
	}
	complete("after a rolling restart")
}
