//go:build integration

package loops

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

// authenticate returns a node's response to a SASL attempt.
func authenticate(t *testing.T, c *client.Conn) error {
	ctx, cancel := context.WithTimeout(t.Context(), e2e.ViewTimeout)
	defer cancel()
	_, err := c.View(ctx)
	return err
}

// Password changes and user deletions apply on every node, whichever node received them.
func TestUsersChangeOnEveryNodeAtOnce(t *testing.T) {
	e2e.Exclusive(t, "a change must reach every node within a second")
	c := e2e.Start(t, 3, e2e.WithSASL(t))
	old, next := e2e.SecretFile(t, "old"), e2e.SecretFile(t, "next")
	c.CLI("user", "add", "admin", "--super", "--new-password-file", old).RequireExit(0) // the last super user cannot go
	c.CLI("user", "add", "alice", "--super", "--new-password-file", old).RequireExit(0)
	alice := func(n *harness.Node, password string) *client.Conn {
		conn, err := client.Security{User: "alice", Password: password}.Open(n.More["login"])
		require.NoError(t, err)
		t.Cleanup(conn.Close)
		return conn
	}
	// logsIn tries a password until the node has decided as wanted.
	logsIn := func(n *harness.Node, password string, wanted bool, limit time.Duration) {
		t.Helper()
		e2e.Await(t, limit, fmt.Sprintf("node %d lets alice in with the password %s: %t", n.ID, password, wanted), func() error {
			conn := alice(n, password)
			defer conn.Close()
			err := authenticate(t, conn)
			return e2e.Check(err == nil && wanted || errors.Is(err, kerr.SaslAuthenticationFailed) && !wanted, err)
		})
	}
	for _, n := range c.Nodes {
		logsIn(n, "old", true, time.Second)
	}

	c.CLI("user", "password", "alice", "--new-password-file", next).RequireExit(0)
	changed := time.Now()
	for _, n := range c.Nodes {
		logsIn(n, "next", true, time.Second-time.Since(changed))
		logsIn(n, "old", false, time.Second-time.Since(changed))
	}

	open := map[*harness.Node]*client.Conn{}
	for _, n := range c.Nodes {
		open[n] = alice(n, "next")
		require.NoError(t, authenticate(t, open[n]))
	}
	c.CLI("user", "remove", "alice", "--yes").RequireExit(0)
	for _, n := range c.Nodes { // an open connection would go on to answer, a new one needs a login
		e2e.Await(t, 5*time.Second, fmt.Sprintf("node %d ends the connection of alice", n.ID), func() error {
			return e2e.Check(authenticate(t, open[n]) != nil, "a response")
		})
		require.ErrorIs(t, authenticate(t, open[n]), kerr.SaslAuthenticationFailed)
	}
}

// A node is ready once the user exists who can log in: whatever starts with the cluster logs in at once.
func TestFirstUserExistsWhenNodesAreReady(t *testing.T) {
	e2e.Parallel(t)
	for range 2 {
		opt := e2e.WithSASL(t)
		opt.Settings = fmt.Sprintf(`access: { mode: enforce, first_user_file: %q }`, e2e.SecretFile(t, "admin:first"))
		c := e2e.Prepare(t, 3, opt)
		require.NoError(t, c.Start())
		for _, n := range c.Nodes {
			for !n.Ready(t.Context()) { // at once: the gap would be a fraction of a second
				require.NoError(t, t.Context().Err())
			}
			conn, err := client.Security{User: "admin", Password: "first"}.Open(n.More["login"])
			require.NoError(t, err)
			require.NoError(t, authenticate(t, conn), "node %d", n.ID)
			conn.Close()
		}
		require.NoError(t, c.Close())
	}
}

// Each node records its own ACL denials, and acl suggest queries every node.
func TestSuggestsRulesFromWhatAllNodesRefused(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, e2e.WithSASL(t))
	password := e2e.SecretFile(t, "secret")
	c.CLI("user", "add", "bob", "--new-password-file", password).RequireExit(0)
	c.AwaitMetadata()
	bob := []string{"--user", "bob", "--password-file", password}
	for _, n := range c.Nodes {
		denied := c.CLI(append(bob, "-b", n.More["login"], "user", "list")...).RequireExit(6)
		require.Contains(t, denied.Stderr, "cordwood acl add --user bob --operation describe --cluster")
	}
	var s struct {
		Refusals int
		Commands []string
	}
	c.CLI("acl", "suggest", "-o", "json").RequireExit(0).DecodeJSON(&s)
	require.GreaterOrEqual(t, s.Refusals, 3)
	require.Equal(t, []string{"cordwood acl add --user bob --operation describe --cluster"}, s.Commands)
	c.CLI("acl", "add", "--user", "bob", "--operation", "describe", "--cluster").RequireExit(0)
	c.AwaitMetadata()
	c.CLI(append(bob, "-b", c.Nodes[1].More["login"], "user", "list")...).RequireExit(0)
	require.Empty(t, c.CLI("acl", "suggest").RequireExit(0).Stdout)
}
