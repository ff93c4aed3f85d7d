package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/clitest"
	"cordwood/transport/client"
	"cordwood/transport/client/clienttest"
	"cordwood/transport/dialect"
)

func TestAuditShowsAndFilters(t *testing.T) {
	t.Parallel()
	f := clienttest.Start(t, "127.0.0.1:0")
	r := cordwood(t, f.Addr, "", "audit")
	require.Equal(t, cli.ExitNotFound, r.code)
	require.Contains(t, r.err, "nothing was recorded yet")
	require.Contains(t, r.err, "audit.enabled")

	f.Topic(client.AuditTopic, 1)
	at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	var lines []string
	for _, one := range []client.AuditRecord{
		{Principal: "User:alice", Address: "10.0.0.7", ClientID: "kafka-configs", API: "IncrementalAlterConfigs", Action: "alter settings of",
			Resource: dialect.AuditResource{Type: "topic", Name: "orders"}, Outcome: dialect.AuditDone,
			Before: map[string]string{"retention.ms": "1000", "segment.ms": "5"}, After: map[string]string{"retention.ms": "2000", "x": "y"}},
		{Principal: "User:bob", Address: "10.0.0.8", API: "Fetch", Action: "read",
			Resource: dialect.AuditResource{Type: "topic", Name: "orders"}, Outcome: dialect.AuditRefused, Count: 17},
		{Principal: "User:bob", Address: "10.0.0.8", API: "CreateTopics", Action: "create",
			Resource: dialect.AuditResource{Type: "topic", Name: "a\x1b[2Jb"}, Outcome: dialect.AuditFailed, Error: "INVALID_TOPIC_EXCEPTION"},
		{Principal: "User:ANONYMOUS", Address: "10.0.0.8", API: "CreateTopics", Action: "create",
			Resource: dialect.AuditResource{Type: "group", Name: "orders"}, Outcome: dialect.AuditTolerated},
	} {
		one.Time, one.Node = at, 2
		lines = append(lines, string(one.Encode()))
	}
	require.Zero(t, cordwood(t, f.Addr, strings.Join(append(lines, "not one"), "\n"), "produce", client.AuditTopic).code)

	r = cordwood(t, f.Addr, "", "audit")
	require.Zero(t, r.code, r.err)
	require.Contains(t, r.err, "__audit/0: offset 4 is left out")
	clitest.Golden(t, "audit.txt", r.out)
	for filter, want := range map[string][]int{
		"--user bob": {1, 2}, "--user User:alice": {0}, "--resource orders": {0, 1, 3}, "--resource topic:orders": {0, 1}, "--refused": {1, 3},
		"--user bob --refused": {1}, "--since 1h": {0, 1, 2, 3}, "--since beginning": {0, 1, 2, 3}, "--since @-1h": nil,
	} {
		var lines []string
		for _, i := range want {
			lines = append(lines, linesOf(t, f.Addr)[i])
		}
		r := cordwood(t, f.Addr, "", append(strings.Fields("audit -o json "+filter), "-q")...)
		if want == nil {
			require.Equal(t, cli.ExitUsage, r.code)
			continue
		}
		require.Equal(t, strings.Join(lines, "\n")+"\n", r.out, filter)
	}
}

// linesOf returns the whole audit as JSON.
func linesOf(t *testing.T, addr string) []string {
	return strings.Split(cordwood(t, addr, "", "audit", "-o", "json", "-q").out, "\n")
}
