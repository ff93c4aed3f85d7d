//go:build integration

package loops

import (
	"bytes"
	"crypto/rand"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

func TestShareLargeRecordsAndHungMembers(t *testing.T) {
	e2e.Parallel(t)
	run := queueSubtests(t, startQueueCluster(t, 1))

	run("above-the-fetch-limit", nil, func(t *testing.T, q *jobQueue) {
		q.growTopic(3)
		s := q.session("a")
		s.partitions, s.maxBytes = []int32{0, 1, 2}, 100<<10
		for p := range int32(3) {
			q.c.Send(q.name, p, "loads the partition")
			s.next()
		}
		large := &kgo.Record{Topic: q.name, Partition: 1, Value: randomJob(t, 200<<10)}
		require.NoError(t, q.c.ManualClient().ProduceSync(t.Context(), large).FirstErr())
		var got string
		for range 2 {
			q.c.Send(q.name, 0, "small")
			q.c.Send(q.name, 2, "small")
			got += s.next() + " "
		}
		require.Contains(t, got, "1:1-1x1")
	})

	copies := []string{"errors.deadletterqueue.topic.name=dlq.large", "errors.deadletterqueue.copy.record.enable=true"}
	run("large", copies, func(t *testing.T, q *jobQueue) {
		q.c.CreateTopic("dlq.large", 1, deadLetterConfig, "max.message.bytes=100000")
		q.c.CreateTopic("retry", 1)
		producer := q.c.Client(kgo.ProducerBatchMaxBytes(2<<20), kgo.ProducerBatchCompression(kgo.GzipCompression()))
		for _, value := range [][]byte{bytes.Repeat([]byte("x"), 1_500_000), randomJob(t, 200_000)} {
			require.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: q.name, Value: value}).FirstErr())
		}
		q.c.CLIf("consume large --share-group large --acknowledge reject -e -o name").RequireExit(0)
		sizes := func(topic string) []string {
			return strings.Fields(q.c.CLI("consume", topic, "-e", "-f", "%S ").RequireExit(0).Stdout)
		}
		require.Equal(t, []string{"1500000", "-1"}, sizes("dlq.large"))
		require.Contains(t, q.c.CLIf("group dead-letters large --replay-to retry").RequireExit(0).Stdout, "no copy: the record is too large")
		require.ElementsMatch(t, []string{"1500000", "200000"}, sizes("retry"))
	})

	run("hung", []string{"share.record.lock.duration.ms=200"}, func(t *testing.T, q *jobQueue) {
		q.c.Send(q.name, 0, "job")
		newQueueWorker(t, q.c.Endpoint, q.name, q.name, "sleeper", 1).take("job")
		e2e.Await(t, e2e.LongWait, "the name of the member", func() error {
			answer := whyQueue(q.c.Endpoint, q.name).Answer
			return e2e.Check(strings.Contains(answer, "sleeper") && strings.Contains(answer, "let its locks in hung/0 expire"), answer)
		})
	})

	run("release-count", []string{"share.record.lock.duration.ms=60000"}, func(t *testing.T, q *jobQueue) {
		q.c.Send(q.name, 0, "a", "b")
		const release = "consume release-count --share-group release-count --acknowledge release -n 4"
		require.Equal(t, "a\nb\na\nb\n", q.c.CLIf(release).RequireExit(0).Stdout)
		q.c.CLIf("group set release-count share.delivery.count.limit=4 share.record.lock.duration.ms=5000").RequireExit(0)
		require.Equal(t, "a\nb\n", q.c.CLIf(release).RequireExit(8).Stdout, "a repeat would use the last delivery")
		require.Equal(t, []string{"a", "b"}, drainQueue(q.c.Endpoint, q.name, q.name))
	})

	run("release-at-limit", []string{"share.partition.max.record.locks=100"}, func(t *testing.T, q *jobQueue) {
		q.c.Send(q.name, 0, jobValues(150)...)
		out := q.c.CLIf("consume %s --share-group %[1]s --acknowledge release -e", q.name).RequireExit(8).Stdout
		require.Equal(t, jobValues(100), strings.Fields(out))
		require.Equal(t, "0-99x2", q.session("a").next())
	})
}

// randomJob returns a value that does not compress.
func randomJob(t *testing.T, size int) []byte {
	value := make([]byte, size)
	_, err := rand.Read(value)
	require.NoError(t, err)
	return value
}

func TestShareLocksOutliveTheMoveOfAFollower(t *testing.T) {
	e2e.OptIn(t, "share-groups")
	q := startSplitQueue(t, harness.Options{}, "share.record.lock.duration.ms=60000")
	q.c.Send("jobs", 0, jobValues(4)...)
	s := q.session("a")
	require.Equal(t, "0-3x1", s.next())
	q.c.CLIf("partition move jobs/0 --to %d,%d --wait", q.leader.ID, q.coordinator.ID).RequireExit(0)
	q.c.Send("jobs", 0, "job")
	require.Equal(t, "4-4x1", q.session("b").next())
	s.must(0, 3, kgo.AckAccept)
	require.Empty(t, s.fetch(100*time.Millisecond))
}

func TestShareCopiesCoverAPartitionAddedWithoutMembers(t *testing.T) {
	e2e.Parallel(t)
	m, dir := newMirrorTest(t), t.TempDir()
	m.source.CreateUnreplicated("jobs", 1)
	m.source.CLIf("group reset workers jobs --share --to end --yes").RequireExit(0)
	_, err := m.source.KafkaAdmin().UpdatePartitions(t.Context(), 2, "jobs")
	require.NoError(t, err)
	m.source.CLIf("produce jobs -p 1 --count 50").RequireExit(0)
	require.EqualValues(t, 50, describeQueue(m.source, "workers").Lag)

	m.source.CLIf("backup create %s", dir).RequireExit(0)
	m.target.CLIf("backup restore %s --rename jobs=restored", dir).RequireExit(0)
	m.start("")
	m.awaitCaughtUp("jobs")
	m.promote("")
	for _, topic := range []string{"restored", "jobs"} {
		out := m.target.CLIf("consume %s --share-group workers -O end -e", topic).RequireExit(0).Stdout
		require.Len(t, strings.Fields(out), 50, topic)
	}
}

func TestDeadLettersCopyOnlyWhatTheirAuthorMayRead(t *testing.T) {
	e2e.Parallel(t)
	c, password := e2e.Start(t, 1, e2e.WithSASL(t)), e2e.SecretFile(t, "a password")
	c.CreateTopic("jobs", 1)
	c.CreateTopic("dlq.jobs", 1, deadLetterConfig)
	c.CLIf("user add ann --new-password-file %s", password).RequireExit(0)
	c.CLIf("acl add --user ann --operation all --topic dlq.jobs --group workers").RequireExit(0)
	e2e.At(t, c.BootstrapOf("login")...).CLIf("group set workers errors.deadletterqueue.topic.name=dlq.jobs "+
		"errors.deadletterqueue.copy.record.enable=true --user ann --password-file %s", password).RequireExit(0)
	reject := func(value string) {
		c.Send("jobs", 0, value)
		c.CLIf("consume jobs --share-group workers --acknowledge reject -e").RequireExit(0)
	}
	reject("secret")
	c.CLIf("acl add --user ann --operation read --topic jobs").RequireExit(0)
	reject("shared")
	awaitDeadLetters(t, c, "dlq.jobs", "0:", "1:shared")
	require.Contains(t, c.CLIf("group dead-letters workers").RequireExit(0).Stdout, "may not read the topic")
}
