//go:build integration

package loops

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// TestMirrorSourceWithShareGroup backs up and mirrors a share group of Apache Kafka.
func TestMirrorSourceWithShareGroup(t *testing.T) {
	e2e.OptIn(t, "mirror-kafka")
	kafka := startKafka(t, "share.coordinator.state.topic.num.partitions=1\noffsets.topic.num.partitions=1")
	m, dir := mirrorOf(t, kafka.Seeds()[0]), t.TempDir()
	m.source.CreateUnreplicated("jobs", 1)
	m.source.CLIf("group set workers share.auto.offset.reset=earliest share.record.lock.duration.ms=60s").RequireExit(0)
	require.NotContains(t, m.source.CLIf("group set workers").Stdout, "backoff")
	m.source.Send("jobs", 0, "0", "1", "2", "3")
	worker := newQueueWorker(t, m.source, "workers", "jobs", "worker", 3)
	held := worker.take("0", "1", "2")
	worker.acknowledge(kgo.AckAccept, held[0], held[2])
	e2e.AwaitEqual(t, 1, func() int64 { return describeQueue(m.source, "workers").Partitions[0].Committed })
	requireCopy := func(target *e2e.Endpoint) {
		require.Regexp(t, `share.record.lock.duration.ms +60000 +group workers`, target.CLIf("group set workers").Stdout)
		require.Equal(t, []string{"1", "2", "3"}, drainQueue(target, "workers", "jobs"))
	}

	m.source.CLIf("backup create %s", dir).RequireExit(0)
	restored := e2e.Start(t, 1, harness.Options{}).Endpoint
	restored.CLIf("backup restore %s", dir).RequireExit(0)
	requireCopy(restored)

	m.start("")
	m.awaitCaughtUp("jobs")
	m.refusesPromotion("group workers still has members on the source")
	worker.Close()
	awaitEmptyQueue(t, m.source, "workers")
	require.Equal(t, "1\n3\n", m.source.CLIf("consume jobs --share-group workers --acknowledge release -e").RequireExit(0).Stdout)
	awaitEmptyQueue(t, m.source, "workers")
	m.promote("")
	require.Equal(t, []string{"exit 0"}, m.unexplained(""))
	requireCopy(m.target)
}
