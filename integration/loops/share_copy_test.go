//go:build integration

package loops

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

// startQueue leaves the group workers with record 1 locked, and records 0 and 2 accepted.
func startQueue(t *testing.T, e *e2e.Endpoint) queueWorker {
	e.CreateUnreplicated("jobs", 1)
	e.CreateUnreplicated("dlq.jobs", 1, deadLetterConfig)
	e.CLIf("group set workers share.auto.offset.reset=earliest share.record.lock.duration.ms=60s " +
		"errors.deadletterqueue.topic.name=dlq.jobs").RequireExit(0)
	e.Send("jobs", 0, "0", "1", "2", "3")
	w := newQueueWorker(t, e, "workers", "jobs", "worker", 3)
	held := w.take("0", "1", "2")
	w.acknowledge(kgo.AckAccept, held[0], held[2])
	return w
}

func TestBackupCarriesShareGroups(t *testing.T) {
	e2e.OptIn(t, "share-groups")
	source, target, dir := e2e.Start(t, 1, harness.Options{}).Endpoint, e2e.Start(t, 1, harness.Options{}).Endpoint, t.TempDir()
	startQueue(t, source)
	source.CLIf("backup create %s", dir).RequireExit(0)
	require.Equal(t, "1\n3\n", source.CLIf("consume jobs --share-group workers --peek").RequireExit(0).Stdout)
	source.CLIf("backup verify %s", dir).RequireExit(0)

	require.Contains(t, target.CLIf("backup restore %s --rename dlq.jobs=dlq.old", dir).RequireExit(0).Output(), "1 group")
	require.Regexp(t, `errors.deadletterqueue.topic.name +dlq.old +group workers`, target.CLIf("group set workers").Stdout)
	require.Equal(t, []string{"1", "2", "3"}, drainQueue(target, "workers", "jobs"), "what was accepted above the start offset returns")

	// A group that exists keeps its configs and its progress.
	out := target.CLIf("backup restore %s --topics jobs --rename jobs=again", dir).RequireExit(0).Output()
	require.Contains(t, out, "group workers keeps its configs")
	require.Empty(t, drainQueue(target, "workers", "jobs"))
	require.Equal(t, []string{"1", "2", "3"}, drainQueue(target, "workers", "again"))
}

func TestMirrorCarriesShareGroups(t *testing.T) {
	e2e.OptIn(t, "share-groups")
	m := newMirrorTest(t)
	worker := startQueue(t, m.source)
	copier := m.start("")
	m.awaitCaughtUp("jobs", "dlq.jobs")
	e2e.AwaitEqual(t, "workers\n", func() string { return m.target.CLIf("group list -o name").Stdout })
	require.EqualValues(t, 1, describeQueue(m.target, "workers").Partitions[0].Committed)
	require.Equal(t, []string{"exit 0"}, m.unexplained(""))
	m.refusesPromotion("group workers still has members on the source")

	copier.stop()
	m.source.CLIf("group set workers share.delivery.count.limit=3").RequireExit(0)
	require.Equal(t, []string{"exit 20", "different group/workers"}, m.unexplained(""))
	m.target.CLIf("group set workers share.delivery.count.limit=3").RequireExit(0)
	require.Equal(t, []string{"exit 0"}, m.unexplained(""))
	worker.Close()
	require.Equal(t, "1\n", m.source.CLIf("consume jobs --share-group workers -n 1").RequireExit(0).Stdout)
	require.Contains(t, m.exits(0, "verify", "--all -o json"), "jobs/0: offset 3 in the source and 1 here")

	m.source.CLIf("group set workers share.redelivery.backoff.ms=5").RequireExit(0)
	m.promote("")
	require.Equal(t, []string{"exit 0"}, m.unexplained(""))
	require.Equal(t, []string{"3"}, drainQueue(m.target, "workers", "jobs"))
}

// A group would drop its dead letters without its configs, so a user who may not set them copies nothing of it.
func TestRestoreSkipsShareGroupWhoseConfigsAreForbidden(t *testing.T) {
	e2e.OptIn(t, "share-groups")
	source, target, dir := e2e.Start(t, 1, harness.Options{}).Endpoint, e2e.Start(t, 1, e2e.WithSASL(t)), t.TempDir()
	startQueue(t, source)
	source.CLIf("backup create %s", dir).RequireExit(0)
	password := e2e.SecretFile(t, "a password")
	target.CLIf("user add ann --new-password-file %s", password).RequireExit(0)
	target.CLIf("acl add --user ann --operation all --topic * --cluster").RequireExit(0)
	target.CLIf("acl add --user ann --operation read --group workers").RequireExit(0)
	ann := e2e.At(t, target.BootstrapOf("login")...)
	out := ann.CLIf("backup restore %s --user ann --password-file %s", dir, password).Output()
	require.Contains(t, out, "share group workers")
	require.Equal(t, []string{"dlq.jobs", "jobs"}, target.TopicNames())
	require.Empty(t, target.CLIf("group list -o name").RequireExit(0).Stdout)
}

func TestShareCopiesWarnOfMissingStartOffsets(t *testing.T) {
	e2e.Parallel(t)
	m, dir := newMirrorTest(t), t.TempDir()
	m.source.CreateUnreplicated("jobs", 3)
	m.source.Send("jobs", 0, "started")
	m.source.Send("jobs", 1, "skipped") // partition 2 has nothing to skip
	for group, starts := range map[string][]int64{"complete": {0, 0, 0}, "partial": {0, -1, -1}, "unstarted": {-1, -1, -1}} {
		topic := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: "jobs"}
		for p, start := range starts {
			topic.Partitions = append(topic.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: int32(p), StartOffset: start})
		}
		req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{topic}}
		admin := m.source.Client()
		e2e.Await(t, e2e.LongWait, "the start offsets are set", func() error {
			resp, err := req.RequestWith(t.Context(), admin)
			if err != nil {
				return err
			}
			return client.Refused(group, resp.ErrorCode, resp.ErrorMessage)
		})
	}
	backup := m.source.CLIf("backup create %s", dir).RequireExit(0).Output()
	backup += m.target.CLIf("backup restore %s --rename jobs=restored", dir).RequireExit(0).Output()
	m.start("")
	m.awaitCaughtUp("jobs")
	for topic, out := range map[string]string{"restored": backup, "jobs": m.promote("")} {
		require.Contains(t, out, "share group partial has no start offset in partitions [1] of ")
		require.Contains(t, out, "share group unstarted has no start offset in jobs")
		require.NotContains(t, out, "share group complete")
		require.Equal(t, "started\n", m.target.CLIf("consume %s --share-group partial -O end -e", topic).RequireExit(0).Stdout)
	}
}
