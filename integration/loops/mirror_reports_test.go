//go:build integration

package loops

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

func TestMirrorKeepsTheProblemsOfTopicsApart(t *testing.T) {
	e2e.Parallel(t)
	m := newMirrorTest(t)
	for _, topic := range []string{"app-changelog", "fine"} {
		m.source.CreateUnreplicated(topic, 1)
		m.source.Send(topic, 0, "a")
	}
	c := m.start("")
	m.awaitCaughtUp("app-changelog", "fine")
	c.stop()
	m.source.Send("app-changelog", 0, "b", "c")
	m.source.DeleteRecords("app-changelog", 0, 3)
	m.source.CommitOffset("both", "app-changelog", 1)
	for _, group := range []string{"app", "both", "unrelated"} {
		m.source.CommitOffset(group, "fine", 1)
	}
	m.run("")
	m.target.AwaitOffsets("unrelated", e2e.Offsets{"fine/0": 1})
	m.awaitOffsetsHeldBy("app-changelog/0")
	require.Empty(t, m.target.GroupOffsets("both"))
	require.Empty(t, m.target.GroupOffsets("app"))

	ctx, stop := context.WithCancel(t.Context())
	var writing sync.WaitGroup
	defer writing.Wait()
	defer stop()
	producer := m.source.Client()
	writing.Go(func() {
		for client.Pause(ctx, 300*time.Millisecond) {
			producer.ProduceSync(ctx, &kgo.Record{Topic: "fine"})
		}
	})
	e2e.Await(t, e2e.LongWait, "the name of the topic", func() error {
		out := m.exits(7, "promote", "fine --settle 1m --wait 1s")
		return e2e.Check(strings.Contains(out, "a producer wrote to fine"), out)
	})
}

func TestMirrorSourceThatThrottles(t *testing.T) {
	e2e.OptIn(t, "mirror-kafka")
	m := newMirrorTest(t)
	m.source.CreateUnreplicated("t", 1)
	m.exits(0, "create", "")
	m.run("--rate 100KiB")
	m.awaitCaughtUp("t")
	m.from.intercept(func(req kmsg.Request, forward func() kmsg.Response) kmsg.Response {
		if req.Key() == kmsg.ListOffsets.Int16() {
			client.Pause(t.Context(), 4*time.Second) // as on a muted connection, beyond the timeout of a measurement
		}
		return forward()
	})
	m.awaitRound()
	m.source.CLIf("produce t --count 20000 --size 1000").RequireExit(0)
	e2e.AwaitValue(t, 40*time.Second, "a lag", func() int64 { return m.partition("t", 0).Lag }, func(lag int64) bool { return lag > 0 })
	e2e.Await(t, e2e.LongWait, "the cause", func() error {
		out := m.exits(0, "status", "")
		return e2e.Check(strings.Contains(out, "the lag may be higher than shown"), out)
	})
}

func TestMirrorSourceWithAReservedNameAndLargeMetadata(t *testing.T) {
	e2e.OptIn(t, "mirror-kafka")
	kafka := startKafka(t, "offsets.topic.num.partitions=1\noffset.metadata.max.bytes=8000")
	m, dir, note := mirrorOf(t, kafka.Seeds()[0]), t.TempDir(), strings.Repeat("x", 5000)
	m.source.CreateUnreplicated("__audit", 1)
	m.source.Send("__audit", 0, "a")
	m.source.CommitOffset("g", "__audit", 0)
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: "__audit", At: 1, LeaderEpoch: -1, Metadata: note})
	require.NoError(t, m.source.KafkaAdmin().CommitAllOffsets(t.Context(), "g", offsets))

	require.Contains(t, m.source.CLIf("backup create %s --topics __audit|__consumer_offsets", dir).RequireExit(0).Stderr,
		"__consumer_offsets is left out")
	require.Contains(t, m.target.CLIf("backup restore %s", dir).RequireExit(7).Stderr, "--rename __audit=NAME")
	require.Contains(t, m.target.CLIf("backup restore %s --rename __audit=restored", dir).RequireExit(0).Stderr, "bytes of metadata")
	require.Contains(t, m.exits(0, "create", "--topics __audit --dry-run"), "--rename __audit=NAME")
	m.start("--topics __audit --rename __audit=mirrored")
	m.target.AwaitOffsets("g", e2e.Offsets{"restored/0": 1, "mirrored/0": 1})
	require.Contains(t, m.promote(""), "bytes of metadata")
	copied, err := m.target.KafkaAdmin().FetchOffsets(t.Context(), "g")
	require.NoError(t, err)
	for _, topic := range []string{"restored", "mirrored"} {
		require.Equal(t, []string{"0:a"}, m.target.CommittedValues(topic))
		require.Equal(t, note, copied[topic][0].Metadata)
	}
}
