//go:build integration

package loops

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

// The guarantees that topic alter prints, also in a dry run, must be those that the nodes report before and after the change.
func TestAlterPredictsTheGuarantees(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{})
	c.CLIf("topic create t -p 2 -r 3 --acks quorum").RequireExit(0)
	c.AwaitTopic("t")
	admin := c.Admin()
	inForce := func() client.Guarantees {
		c.AwaitEverywhere("t", 30*time.Second, "the end of the change", e2e.Settled)
		topics, err := admin.Describe(e2e.Context(t, 30*time.Second), "t")
		require.NoError(t, err)
		g := client.Guarantees{Commit: topics[0].Commit, MinISR: int(topics[0].Partitions[0].Info.MinISR)}
		require.EqualValues(t, topics[0].Partitions[0].Info.Rule, g.Rule)
		return withoutLiveState(g)
	}
	alter := func(flags string) *client.GuaranteesChange {
		var out struct {
			Topics []struct{ Guarantees *client.GuaranteesChange }
		}
		c.CLIf("topic alter t -o json --timeout 30s %s", flags).RequireExit(0).DecodeJSON(&out)
		c.AwaitMetadata()
		return out.Topics[0].Guarantees
	}

	text := c.CLIf("topic alter t --acks 2 --dry-run --timeout 30s").RequireExit(0).Stdout
	require.Contains(t, text, "t before: quorum, memory, min.acks=all, min.insync.replicas=2")
	require.Contains(t, text, "t after: isr, memory, min.acks=2, min.insync.replicas=2")
	require.Nil(t, alter("-c retention.ms=3600000"))
	for _, flags := range []string{
		"--acks 2", "--durability disk", "-c min.insync.replicas=3 -c recovery.policy=manual", "--acks quorum",
		"--delete-config min.insync.replicas --delete-config min.acks --delete-config recovery.policy",
		"--delete-config commit.rule", "--delete-config commit.durability",
	} {
		before := inForce()
		predicted := alter(flags + " --dry-run")
		require.Equal(t, before, inForce(), "a dry run of %s", flags)
		require.Equal(t, predicted, alter(flags), flags)
		require.Equal(t, before, withoutLiveState(predicted.Before), flags)
		require.Equal(t, inForce(), withoutLiveState(predicted.After), flags)
		require.NotEqual(t, predicted.Before, predicted.After, flags)
	}
}

// withoutLiveState drops the one line in which topic describe counts the replicas that are alive.
func withoutLiveState(g client.Guarantees) client.Guarantees {
	promise := *g.Promise
	promise.BlockedBy = ""
	g.Promise = &promise
	return g
}
