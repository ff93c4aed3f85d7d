package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/clitest"
)

// Whoever does what the hints say ends with rights that are enough: each refusal names all that the command takes there.
func TestEachRefusalNamesThePermissionsThatAreMissing(t *testing.T) {
	t.Parallel()
	n := serveSecured(t, "enforce")
	admin := func(args ...string) {
		t.Helper()
		r := n.as(t, "admin", args...)
		require.Equal(t, cli.ExitDone, r.code, "%s: %s", args, r.err)
	}
	admin("topic", "create", "orders", "payments", "old")
	acked := clitest.FileWith(t, "acked", nil)
	admin("produce", "orders", "--count", "3", "--acked", acked)
	const grants = "a super user grants it with cordwood "
	for _, command := range []string{
		"topic create new", "produce orders --count 1", "topic describe orders", "topic safety orders", "topic latency orders",
		"topic users orders",
		"topic alter orders -c retention.ms=1000000", "topic add-partitions orders --to 2", "partition history orders/0",
		"partition elect orders/0",
		"consume orders -n 1", "consume orders -n 1 -g billing", "verify orders " + acked,
		"group describe billing", "group why billing", "group set billing consumer.session.timeout.ms=50000",
		"group reset billing orders/0 --to end --yes",
		"group delete billing --yes", "topic delete old --yes",
		"cluster config log.level=info",
		"user list", "user add carol --new-password-file " + n.password, "user remove carol --yes",
		"acl list", "acl add --user x --operation read --topic t", "acl remove --user x --yes", "acl suggest",
	} {
		admin("user", "add", "bob", "--new-password-file", n.password)
		var granted []string
		for range 8 {
			r := n.as(t, "bob", append(strings.Fields(command), "--timeout", "5s")...)
			if r.code != cli.ExitUnauthorised {
				require.NotContains(t, []int{cli.ExitOther, cli.ExitUsage, cli.ExitUnreachable, cli.ExitNotFound}, r.code, "%s, after %s: %s%s",
					command, granted,
					r.out, r.err)
				break
			}
			_, hint, ok := strings.Cut(r.err, grants)
			require.True(t, ok, "%s: %s", command, r.err)
			hint, _, _ = strings.Cut(hint, "\n")
			require.NotContains(t, granted, hint, "%s: that is granted already: %s", command, r.err)
			granted = append(granted, hint)
			admin(strings.Fields(strings.ReplaceAll(hint, "'", ""))...)
		}
		t.Logf("%s: %s", command, granted)
		if len(granted) > 0 {
			admin("acl", "remove", "--user", "bob", "--yes")
		}
		admin("user", "remove", "bob", "--yes")
	}
}
