//go:build integration

package loops

import (
	"flag"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/systems"
)

var kafkaScript = flag.String("kafka", "", "path of kafka.sh, for make backup-kafka and make mirror-kafka")

func TestBackupOfKafkaRestoresIntoCordwood(t *testing.T) {
	e2e.OptIn(t, "backup-kafka")
	kafka, dir := startKafka(t, ""), t.TempDir()
	want := backUpTwice(t, e2e.At(t, kafka.Seeds()...), dir)
	target := e2e.Start(t, 3, harness.Options{}).Endpoint
	t.Log(target.CLIf("backup restore %s -r 3", dir).RequireExit(0).Output())
	require.Equal(t, want, content(t, target, backedUpTopics...))
}

// startKafka starts one node of Apache Kafka that compacts soon, with more lines for server.properties.
func startKafka(t *testing.T, properties string) *systems.Kafka {
	return startKafkaVersion(t, "", properties)
}

func startKafkaVersion(t *testing.T, version, properties string) *systems.Kafka {
	kafka := &systems.Kafka{Script: *kafkaScript, Version: version, Dir: t.TempDir(), Nodes: 1, Heap: "400m",
		Properties: "log.cleaner.backoff.ms=100\n" + properties}
	t.Cleanup(func() { require.NoError(t, kafka.Stop()) })
	_, err := kafka.Start(t.Context())
	require.NoError(t, err)
	return kafka
}
