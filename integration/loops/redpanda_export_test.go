//go:build integration

package loops

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

func TestRedpandaIsExported(t *testing.T) {
	e2e.Parallel(t)
	s := newStandIn(t, redpanda26, harness.Options{})
	s.create("t", "segment.ms=-1", "compression.type=none")
	applyText(t, s.nodes, s.asSource().CLIf("export").RequireExit(0).Stdout).RequireExit(0)
	require.Equal(t, "disk", s.target.Config("t", "commit.durability"))

	s.locked(func() {
		s.release = redpanda24
		s.sourceQuotas = append(s.sourceQuotas, prefixQuota("app-"))
	})
	file := s.asSource().CLIf("export").RequireExit(8).Stdout
	for _, part := range []string{"users: the cluster cannot list them", "the quotas of client-id-prefix app-", "commit.durability: disk"} {
		require.Contains(t, file, part)
	}

	kafka := newStandIn(t, plainKafka, harness.Options{})
	require.Contains(t, kafka.asSource().CLIf("export").RequireExit(8).Stdout, "ACLs may hide topics")
}
