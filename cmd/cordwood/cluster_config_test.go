package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/clitest"
)

func TestClusterConfigChangesAndShowsBrokerConfigs(t *testing.T) {
	t.Parallel()
	node, _ := serveNode(t, "")
	run := func(code int, args string) result {
		t.Helper()
		r := cordwood(t, node, "", strings.Fields("cluster config "+args)...)
		require.Equal(t, code, r.code, "%s: %s", args, r.err)
		return r
	}
	require.Contains(t, run(cli.ExitDone, "log.retention.ms=259200000 commit.durability=disk").err, "commit.durability applies to new topics")
	set := run(cli.ExitDone, "--node 1 log.level=WARN").out
	clitest.Golden(t, "cluster-config.txt", set)
	require.Equal(t, set, run(cli.ExitDone, "log.level=error --dry-run").out)
	require.Contains(t, run(cli.ExitRefused, "log.roll.ms=5 log.retention.ms=soon").err, "must be a 64-bit integer")
	require.Equal(t, set, run(cli.ExitDone, "").out)

	effective := run(cli.ExitDone, "--node 1").out
	for _, line := range []string{`log.level +warn +node 1`, `log.retention.ms +259200000 +cluster`, `min.insync.replicas +1 +default`} {
		require.Regexp(t, "(?m)^"+line+"$", effective)
	}
	require.NotContains(t, effective, "read-only")
	require.Regexp(t, `(?s)allow.everyone.if.no.acl.found +false +default, read-only.*connections.max.reauth.ms +0 +default, read-only`,
		run(cli.ExitDone, "--node 1 --all").out)

	require.Equal(t, "log.level\n", run(cli.ExitDone, "--unset log.retention.ms --unset commit.durability -o name").out)
	require.Contains(t, run(cli.ExitDone, "--unset log.levle").err, "nothing to unset")
	run(cli.ExitNotFound, "--node 7")
	run(cli.ExitRefused, "--node 7 log.level=info")
	for _, args := range []string{"log.level", "--all", "--dry-run", "--node -1"} {
		run(cli.ExitUsage, args)
	}
}

func TestAllowEveryoneIfNoACLFound(t *testing.T) {
	t.Parallel()
	node, _ := serveNode(t, fmt.Sprintf("cluster: { secret_file: %q }\naccess: { mode: enforce, allow_everyone_if_no_acl_found: true }",
		clitest.FileWith(t, "cluster", []byte("shared"))))
	run := func(code int, args string) string {
		t.Helper()
		r := cordwood(t, node, "", strings.Fields(args)...)
		require.Equal(t, code, r.code, "%s: %s", args, r.err)
		return r.out
	}
	run(cli.ExitDone, "topic create orders payments")
	run(cli.ExitDone, "acl add --user bob --operation read --topic pay*")
	run(cli.ExitDone, "produce orders --count 1")
	run(cli.ExitUnauthorised, "produce payments --count 1")
	require.Equal(t, "YES  topic orders has no ACL, and access.allow_everyone_if_no_acl_found is true\n",
		run(cli.ExitDone, "acl why ANONYMOUS write orders"))
	require.Contains(t, run(cli.ExitDone, "acl why ANONYMOUS write payments"),
		"NO  no ACL allows User:ANONYMOUS write on topic payments; it has")

	run(cli.ExitDone, "acl add --user bob --operation describe --cluster")
	run(cli.ExitUnauthorised, "acl list")
	run(cli.ExitDone, "produce orders --count 1") // an idempotent producer needs no cluster ACL while some topic is open
}
