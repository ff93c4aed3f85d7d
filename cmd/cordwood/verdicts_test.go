package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/clitest"
	"cordwood/transport/client/clienttest"
)

// succeeded requires exit code 0 and returns standard output.
func (r result) succeeded(t *testing.T) string {
	t.Helper()
	require.Equal(t, cli.ExitDone, r.code, "%s%s", r.out, r.err)
	return r.out
}

func TestVerdictsAreUnknownWhileTopicsAreHidden(t *testing.T) {
	t.Parallel()
	n := serveSecured(t, "enforce")
	as := func(user, command string) result { return n.as(t, user, strings.Fields(command)...) }
	as("admin", "topic create payroll public").succeeded(t)
	as("admin", "user add bob --new-password-file "+n.password).succeeded(t)
	as("admin", "acl add --user bob --operation describe --topic public").succeeded(t)
	assert.Equal(t, cli.ExitUnauthorised, as("bob", "topic safety public --if-down 1").code, "the result depends on the voters")

	as("admin", "acl add --user bob --operation describe,alter-configs --cluster").succeeded(t)
	commands := map[string]int{"health": cli.ExitUnhealthy, "node drain 1 --dry-run": cli.ExitPartial, "node info 1": cli.ExitDone}
	for command, code := range commands {
		r := as("bob", command)
		assert.Equal(t, code, r.code, command)
		assert.Contains(t, r.out, "not authorized to describe", command)
		assert.NotContains(t, r.out, "payroll", command)
	}
	as("admin", "acl add --user bob --operation describe --topic *").succeeded(t)
	for command := range commands {
		assert.NotContains(t, as("bob", command).out, "not authorized", command)
	}
}

func TestACLWhyNamesDenyRulesForOtherHosts(t *testing.T) {
	t.Parallel()
	n := serveSecured(t, "enforce")
	admin := func(command string) string { return n.as(t, "admin", strings.Fields(command)...).succeeded(t) }
	admin("acl add --user bob --operation read,write --topic t")
	admin("acl add --user bob --operation write --topic t --deny --host 127.0.0.2")
	assert.Contains(t, admin("acl why bob write t"), "denied from 127.0.0.2")
	assert.NotContains(t, admin("acl why bob write t --host 127.0.0.1"), "denied")
	assert.NotContains(t, admin("acl why bob read t"), "denied")
}

func TestHealthReportsPossibleDataLoss(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("CORDWOOD_NODE_DATA_DIR", dir)
	t.Run("before", func(t *testing.T) {
		node, _ := serveNode(t, "")
		cordwood(t, node, "", "topic", "create", "orders").succeeded(t)
		cordwood(t, node, "a\n", "produce", "orders").succeeded(t)
		require.NotContains(t, cordwood(t, node, "", "health").out, "data-loss-possible")
	})
	segments, err := filepath.Glob(filepath.Join(dir, "orders-0", "*.log"))
	require.NoError(t, err)
	require.Len(t, segments, 1)
	require.NoError(t, os.Truncate(segments[0], 0))

	node, _ := serveNode(t, "")
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		assert.Contains(c, cordwood(t, node, "", "partition", "history", "orders/0").out, "DataLossPossible")
		r := cordwood(t, node, "", "health")
		assert.Equal(c, cli.ExitUnhealthy, r.code)
		assert.Contains(c, r.out, "data-loss-possible  1  orders/0: records from offset 0 may have been lost")
	}, 15*time.Second, 50*time.Millisecond)
	assert.Contains(t, cordwood(t, node, "", "health", "--accept-loss").out, "warning: data-loss-possible")
	assert.NotContains(t, cordwood(t, node, "", "health", "--accept-loss", "-o", "name").out, "data-loss-possible")
}

func TestVerifyReportsThatNothingWasChecked(t *testing.T) {
	t.Parallel()
	f := clienttest.Start(t, "127.0.0.1:0")
	log := f.Topic("t", 1).Partitions[0]
	acked, empty := clitest.FileWith(t, "acked", nil), clitest.FileWith(t, "empty", nil)
	cordwood(t, f.Addr, "", "produce", "t", "--count", "2", "--acked", acked).succeeded(t)
	for _, file := range []string{empty, clitest.FileWith(t, "blank", []byte("\r\n")), clitest.FileWith(t, "torn", []byte("0\t0"))} {
		r := cordwood(t, f.Addr, "", "verify", "t", file)
		assert.Equal(t, cli.ExitOther, r.code)
		assert.Contains(t, r.out, "verdict: unchecked")
		assert.Contains(t, r.err, "nothing was checked")
	}
	r := cordwood(t, f.Addr, "", "verify", "t", acked, empty)
	assert.Contains(t, r.succeeded(t), "verdict: ok")
	assert.Contains(t, r.err, empty+" lists no acknowledged records")

	f.Change(func() { log.Start = log.End })
	r = cordwood(t, f.Addr, "", "verify", "t", acked)
	assert.Contains(t, r.succeeded(t), "expired 2")
	assert.Contains(t, r.err, "none could be compared")
}
