package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/fsm/metadata"
	"cordwood/transport/client/clienttest"
	"cordwood/transport/dialect"
)

func TestACLAndQuotaHostsAreAddresses(t *testing.T) {
	t.Parallel()
	n := serveSecured(t, "enforce")
	do := func(t *testing.T, args string) result {
		t.Helper()
		r := n.as(t, "admin", strings.Fields(args)...)
		require.Equal(t, cli.ExitDone, r.code, "%s: %s", args, r.err)
		return r
	}
	const add = "acl add --operation describe --cluster "
	t.Run("enforced", func(t *testing.T) {
		do(t, add+"--user ANONYMOUS --host 127.0.0.0/8")
		require.Equal(t, cli.ExitDone, cordwood(t, n.open, "", "user", "list").code)
		require.Contains(t, do(t, "acl why ANONYMOUS describe cluster --host 127.0.0.9").out, "YES")
		do(t, add+"--user ANONYMOUS --host 127.0.0.0/24 --deny")
		require.Equal(t, cli.ExitUnauthorised, cordwood(t, n.open, "", "user", "list").code)
	})
	t.Run("validated", func(t *testing.T) {
		for args, want := range map[string]string{
			"--user a --host 10.0.0.0/33":      "not a valid CIDR block",
			"--user a --host localhost --deny": "would never match",
			"--principal user:a --deny":        "would never match",
		} {
			require.Contains(t, n.as(t, "admin", strings.Fields(add+args)...).err, want)
		}
		require.Empty(t, do(t, "acl list --user a --principal user:a -o name").out)
		require.Contains(t, do(t, add+"--user b --host localhost").err, "would never match")
		do(t, "acl remove --user b --host localhost --yes")
	})
	t.Run("hidden characters", func(t *testing.T) {
		added := n.as(t, "admin", "acl", "add", "--deny", "--operation", "read,write", "--user", "ana ", "--topic", "orders\u00a0")
		require.Equal(t, cli.ExitDone, added.code, added.err)
		require.Equal(t, 2, strings.Count(added.err, "applies only to exactly that name"), added.err)
		listed := do(t, "acl list").out
		require.Contains(t, listed, `"User:ana "`)
		require.Contains(t, listed, `topic "orders\u00a0"`)
		require.Contains(t, do(t, "acl list -o json").out, `"User:ana "`)
		require.Equal(t, cli.ExitDone, n.as(t, "admin", "acl", "remove", "--user", "ana ", "--yes").code)
	})
	t.Run("other spelling", func(t *testing.T) {
		do(t, add+"--user c --host 0:0:0:0:0:0:0:1")
		require.Contains(t, do(t, "acl remove --user c --host ::1 --yes").out, "0:0:0:0:0:0:0:1")
	})
	t.Run("quota", func(t *testing.T) {
		require.Contains(t, do(t, "quota set --ip 2001:DB8:0:0:0:0:0:1 --connection-rate 5").out, "2001:db8::1")
	})
}

func TestUpgradeListsACLsThatBeginToMatch(t *testing.T) {
	f := clienttest.ThreeNodes(t)
	f.Handle(kmsg.UpdateFeatures, kmsg.Request.ResponseKind)
	f.Handle(kmsg.DescribeCluster, func(r kmsg.Request) kmsg.Response {
		resp := r.ResponseKind().(*kmsg.DescribeClusterResponse)
		resp.ControllerID, resp.Brokers = 1, []kmsg.DescribeClusterResponseBroker{{NodeID: 1}}
		info := dialect.NodeInfo{State: dialect.NodeAlive, Level: metadata.AccessLevel, MaxLevel: metadata.MembershipLevel}
		resp.Brokers[0].UnknownTags.Set(dialect.TagNodeInfo, info.Encode())
		return resp
	})
	f.Handle(kmsg.DescribeACLs, func(r kmsg.Request) kmsg.Response {
		resp := r.ResponseKind().(*kmsg.DescribeACLsResponse)
		topic := kmsg.NewDescribeACLsResponseResource()
		topic.ResourceType, topic.ResourceName = kmsg.ACLResourceTypeTopic, "orders"
		for _, host := range []string{"*", "10.0.0.1", "::1", "10.0.0.0/8", "0:0:0:0:0:0:0:1", "10.0.0.0/33", "localhost"} {
			for _, p := range []kmsg.ACLPermissionType{kmsg.ACLPermissionTypeAllow, kmsg.ACLPermissionTypeDeny} {
				topic.ACLs = append(topic.ACLs,
					kmsg.DescribeACLsResponseResourceACL{Principal: "User:a", Host: host, Operation: kmsg.ACLOperationRead, PermissionType: p})
			}
		}
		resp.Resources = append(resp.Resources, topic)
		return resp
	})
	require.Contains(t, cordwood(t, f.Addr, "", "cluster", "upgrade", "--dry-run").out, "10.0.0.0/8")
	r := cordwood(t, f.Addr, "", "cluster", "upgrade", "-o", "json")
	type acl struct{ Permission, Host string }
	var got struct{ ActivatedACLs []acl }
	require.NoError(t, json.Unmarshal([]byte(r.out), &got), r.err)
	require.Equal(t, []acl{{"allow", "0:0:0:0:0:0:0:1"}, {"allow", "10.0.0.0/8"}}, got.ActivatedACLs)
}
