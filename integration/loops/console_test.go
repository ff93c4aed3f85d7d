//go:build integration

package loops

import (
	"bytes"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/internal/e2e"
	"cordwood/transport/console"
)

type object = map[string]any

// consoleClient sends console requests, as a user or anonymously.
type consoleClient struct{ user, password string }

// request sends a request, decodes the response into out unless that is nil, and returns its status.
func (v consoleClient) request(t *testing.T, address, method, path string, body, out any) int {
	t.Helper()
	b, err := json.Marshal(body)
	require.NoError(t, err)
	r, err := http.NewRequestWithContext(t.Context(), method, "http://"+address+path, bytes.NewReader(b))
	require.NoError(t, err)
	r.Header.Set("Content-Type", "application/json")
	if v.user != "" {
		r.SetBasicAuth(v.user, v.password)
	}
	resp, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	if resp.StatusCode != http.StatusOK {
		t.Logf("%s %s: %s", method, path, text)
	}
	if out != nil && resp.StatusCode == http.StatusOK {
		require.NoError(t, json.Unmarshal(text, out), "%s", text)
	}
	return resp.StatusCode
}

// must is request for one that has to succeed.
func (v consoleClient) must(t *testing.T, address, method, path string, body, out any) {
	t.Helper()
	require.Equal(t, http.StatusOK, v.request(t, address, method, path, body, out), "%s %s", method, path)
}

// TestConsoleEnforcesTheUsersACLs: the console acts as the requesting principal, so that principal's ACLs apply. What was read
// stands in the audit.
func TestConsoleEnforcesTheUsersACLs(t *testing.T) {
	e2e.Parallel(t)
	opt := e2e.WithSASL(t)
	opt.Settings = `access: { mode: enforce, super_users: ["User:ANONYMOUS"] }
audit: { enabled: true }`
	c := e2e.Start(t, 3, opt)
	at := c.Nodes[0].HTTP
	password := e2e.SecretFile(t, "secret")
	for _, user := range []string{"alice", "bob", "carol", "eve"} {
		c.CLI("user", "add", user, "--new-password-file", password).RequireExit(0)
	}
	c.CLI("user", "add", "root", "--super", "--new-password-file", password).RequireExit(0)
	c.CLI("topic", "create", "orders", "payroll", "-p", "2", "-r", "3").RequireExit(0)
	c.CLI("acl", "add", "--user", "alice", "--user", "bob", "--operation", "describe", "--cluster").RequireExit(0)
	c.CLI("acl", "add", "--user", "carol", "--operation", "describe", "--cluster", "--topic", "orders", "--group", "billing").RequireExit(0)
	c.CLI("acl", "add", "--user", "alice", "--operation", "read,write,describe", "--topic", "orders").RequireExit(0)
	nobody, guess := consoleClient{}, consoleClient{"alice", "wrong"}
	alice, bob, eve := consoleClient{"alice", "secret"}, consoleClient{"bob", "secret"}, consoleClient{"eve", "secret"}
	carol, root := consoleClient{"carol", "secret"}, consoleClient{"root", "secret"}

	require.Equal(t, http.StatusUnauthorized, nobody.request(t, at, "GET", "/", nil, nil))
	require.Equal(t, http.StatusUnauthorized, guess.request(t, at, "GET", "/v1/cluster", nil, nil))
	require.Equal(t, http.StatusForbidden, eve.request(t, at, "GET", "/v1/cluster", nil, nil), "it takes the right to describe the cluster")

	names := func(v consoleClient) (names []string) {
		var all console.Topics
		require.Equal(t, http.StatusOK, v.request(t, at, "GET", "/v1/topics", nil, &all))
		for _, x := range all.Topics {
			names = append(names, x.Name)
		}
		return names
	}
	e2e.Await(t, 5*time.Second, "alice sees her topic", func() error {
		visible := names(alice)
		return e2e.Check(len(visible) > 0, visible)
	}) // rules reach the nodes one by one
	require.Equal(t, []string{"orders"}, names(alice))
	require.Empty(t, names(bob))

	text := "hello"
	record := console.NewRecord{Value: &text, Acks: "all"}
	var written console.Written
	require.Equal(t, http.StatusOK, alice.request(t, at, "POST", "/v1/topics/orders/records", record, &written))
	require.Len(t, written.Reached, 3)
	var read console.Records
	require.Equal(t, http.StatusOK, alice.request(t, at, "GET", "/v1/topics/orders/records", nil, &read))
	require.Len(t, read.Records, 1)
	require.Equal(t, text, read.Records[0].Value.Text)

	readOrders := func(user string) object {
		return object{"acls": []object{
			{"principal": "User:" + user, "host": "*", "operation": "read", "resourceType": "topic", "resourceName": "orders"},
		}}
	}
	bobsQuota := object{"entity": object{"user": "bob"}, "set": object{"producer_byte_rate": 1 << 20}}
	logLevel := object{"name": "log.level", "value": "debug"}
	c.CommitOffset("billing", "orders", 1)
	c.CommitOffset("hidden", "orders", 1)
	var groups console.Groups
	e2e.Await(t, e2e.LongWait, "carol sees her group", func() error {
		return e2e.Check(carol.request(t, at, "GET", "/v1/groups", nil, &groups) == http.StatusOK && len(groups.Groups) == 1, groups)
	})
	require.Equal(t, "billing", groups.Groups[0].Name)
	require.Contains(t, groups.Missing, "1 group: left out, because you may not describe them")
	for _, refused := range []struct {
		who          consoleClient
		method, path string
		body         any
	}{
		{alice, "GET", "/v1/topics/payroll/records", nil},
		{alice, "GET", "/v1/topics/payroll", nil},
		{alice, "POST", "/v1/topics/payroll/records", record},
		{alice, "POST", "/v1/topics", console.NewTopic{Name: "mine", Partitions: 1}},
		{alice, "DELETE", "/v1/topics/orders", nil},
		{alice, "PATCH", "/v1/topics/orders/settings", console.Change{Name: "retention.ms", Value: &text}},
		{bob, "GET", "/v1/topics/orders/records", nil},
		{bob, "POST", "/v1/topics/orders/records", record},
		{alice, "GET", "/v1/audit", nil},
		{bob, "POST", "/v1/topics/orders/search", object{}},
		{carol, "POST", "/v1/topics/orders/search", object{"q": "absent"}},
		{alice, "DELETE", "/v1/topics/orders/records", nil},
		{alice, "POST", "/v1/groups/billing/reset", object{"partitions": []object{{"topic": "orders", "from": 1, "to": 0}}}},
		{carol, "POST", "/v1/groups/billing/reset", object{"partitions": []object{{"topic": "orders", "from": 1, "to": 0}}}},
		{carol, "DELETE", "/v1/groups/billing", nil},
		{alice, "POST", "/v1/acls", readOrders("bob")},
		{alice, "POST", "/v1/acls/delete", readOrders("alice")},
		{alice, "POST", "/v1/users", object{"name": "dave", "password": "secret"}},
		{alice, "PATCH", "/v1/users/alice", object{"super": true}},
		{alice, "PATCH", "/v1/users/bob", object{"password": "other"}},
		{alice, "DELETE", "/v1/users/bob", nil},
		{alice, "GET", "/v1/quotas", nil},
		{alice, "PATCH", "/v1/quotas", bobsQuota},
		{alice, "GET", "/v1/nodes/1/configs", nil},
		{alice, "PATCH", "/v1/configs", logLevel},
	} {
		status := refused.who.request(t, at, refused.method, refused.path, refused.body, nil)
		require.Contains(t, []int{http.StatusForbidden, http.StatusNotFound}, status, "%s: %s %s", refused.who.user, refused.method, refused.path)
	}
	require.NotEmpty(t, c.Partitions("orders"), "it is still there")
	require.Equal(t, e2e.Offsets{"orders/0": 1}, c.GroupOffsets("billing"))

	// A search is audited even if it finds nothing, and each change as the Kafka request that makes it.
	require.Empty(t, root.search(t, at, "orders", object{"q": "absent"}).Records)
	root.must(t, at, "POST", "/v1/acls", readOrders("bob"), nil)
	root.must(t, at, "POST", "/v1/acls/delete", readOrders("bob"), nil)
	root.must(t, at, "POST", "/v1/users", object{"name": "dave", "password": "secret"}, nil)
	root.must(t, at, "DELETE", "/v1/users/eve", nil, nil)
	root.must(t, at, "PATCH", "/v1/quotas", bobsQuota, nil)
	root.must(t, at, "PATCH", "/v1/configs", logLevel, nil)
	root.must(t, at, "POST", "/v1/groups/billing/reset", object{"partitions": []object{{"topic": "orders", "from": 1, "to": 0}}}, nil)
	root.must(t, at, "DELETE", "/v1/groups/billing", nil, nil)
	root.must(t, at, "DELETE", "/v1/topics/orders/records", nil, nil)
	e2e.AwaitEqual(t, []string{
		"AlterClientQuotas", "AlterUserSCRAMCredentials", "CreateACLs", "DeleteACLs", "DeleteGroups", "DeleteRecords", "IncrementalAlterConfigs",
		"OffsetCommit", "console",
	}, func() []string {
		var audit console.Audit
		root.request(t, at, "GET", "/v1/audit", nil, &audit)
		apis := map[string]bool{}
		for i := range audit.Deeds {
			if audit.Deeds[i].Principal == "User:root" {
				apis[audit.Deeds[i].API] = true
			}
		}
		return slices.Sorted(maps.Keys(apis))
	})

	e2e.Await(t, 30*time.Second, "the audit tells who read records", func() error {
		audit := c.CLI("audit", "--since", "beginning", "--user", "alice", "--resource", "orders")
		return e2e.Check(audit.Code == 0 && strings.Contains(audit.Stdout, "read records of topic orders"), audit)
	})
}
