//go:build integration

package loops

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// TestStoredDefaultIsInheritedAndCopied: Terraform must not take a node's default for the topic's own config, but a copy of the topic in
// a cluster with another default needs it.
func TestStoredDefaultIsInheritedAndCopied(t *testing.T) {
	e2e.Parallel(t)
	const minISR = "min.insync.replicas"
	source := e2e.Start(t, 3, harness.Options{Settings: "topics: { min_insync_replicas: 1 }"})
	for _, topic := range []string{"saved", "mirrored"} {
		source.CreateTopic(topic, 1)
		source.Send(topic, 0, "a")
	}
	described, err := source.KafkaAdmin().DescribeTopicConfigs(t.Context(), "saved")
	require.NoError(t, err)
	for _, c := range described[0].Configs {
		require.NotEqual(t, kmsg.ConfigSourceDynamicTopicConfig, c.Source, c.Key)
	}
	require.Contains(t, source.CLI("topic", "describe", "saved").RequireExit(0).Stdout, "MIN ISR 1")

	target := startMirrorNodes(t, 3, harness.Options{})
	backup := t.TempDir()
	source.CLIf("backup create %s --topics saved", backup).RequireExit(0)
	target.CLIf("backup restore %s", backup).RequireExit(0)
	target.AwaitConfig("saved", minISR, "1")

	m := mirrorBetween(t, source.Seeds()[0], target)
	m.sourceFlags = "--from-brokers " + source.Seeds()[0] // the fixture's proxy serves a single node
	m.start("--topics mirrored")
	m.awaitCaughtUp("mirrored")
	target.AwaitConfig("mirrored", minISR, "1")
}
