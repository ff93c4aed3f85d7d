//go:build integration

package loops

import (
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/systems"
	"cordwood/logstore/record"
	"cordwood/transport/dialect"
)

// copierSteps are the ways in which a copier changes its target.
var copierSteps = []string{
	"claim", "create topic", "add topic", "raise source epoch", "import", "delete records", "commit offsets", "add partitions",
	"alter configs", "report",
}

func isStep(step string) func(kmsg.Request) bool {
	return func(req kmsg.Request) bool { return copierStep(req) == step }
}

// copierStep returns one of copierSteps, "fence" or "promote" for the steps of a promotion, or "" for any other request.
func copierStep(req kmsg.Request) string {
	switch req := req.(type) {
	case *kmsg.CreateTopicsRequest:
		if !req.ValidateOnly {
			return "create topic"
		}
	case *kmsg.ProduceRequest:
		for _, topic := range req.Topics {
			if slices.ContainsFunc(topic.Partitions, func(p kmsg.ProduceRequestTopicPartition) bool { return len(p.Records) > 0 }) {
				return "import"
			}
		}
	case *kmsg.DeleteRecordsRequest:
		return "delete records"
	case *kmsg.OffsetCommitRequest:
		return "commit offsets"
	case *kmsg.CreatePartitionsRequest:
		return "add partitions"
	case *kmsg.IncrementalAlterConfigsRequest:
		switch change, _ := dialect.ReadImportChange(&req.UnknownTags); {
		case change == nil:
			return "alter configs"
		case change.Promote:
			return "promote"
		}
		return "fence"
	case *kmsg.AlterPartitionAssignmentsRequest:
		field, _ := dialect.Field(&req.UnknownTags, dialect.TagMirror)
		if change, err := dialect.DecodeMirrorRequest(field); err == nil {
			return mirrorStep(change)
		}
	}
	return ""
}

func mirrorStep(change dialect.MirrorRequest) string {
	switch {
	case change.Claim != nil:
		return "claim"
	case change.Update == nil:
		return ""
	case change.Update.Report != nil:
		return "report"
	}
	for _, topic := range change.Update.Topics {
		if topic.Source != "" {
			return "add topic"
		}
		if slices.ContainsFunc(topic.Partitions, func(p metadata.MirrorPartitionUpdate) bool { return p.SourceEpoch != nil }) {
			return "raise source epoch"
		}
	}
	return ""
}

// changeEverything gives a copier work for each of its steps. It needs the topic t0.
func changeEverything(t *testing.T, source *e2e.Endpoint, round int) {
	topic := fmt.Sprint("t", round)
	source.CreateUnreplicated(topic, 1)
	source.Send(topic, 0, "a", "b")
	source.DeleteRecords(topic, 0, 1)
	source.Send("t0", 0, topic)
	source.CommitOffset("g", "t0", int64(round))
	source.AlterConfig("t0", "retention.bytes", fmt.Sprint(1_000_000+round))
	added, err := source.KafkaAdmin().CreatePartitions(t.Context(), 1, "t0")
	require.NoError(t, err)
	require.NoError(t, added.Error())
}

func (m *mirrorTest) awaitEverything(round int) {
	m.t.Helper()
	m.awaitCopy(m.source.TopicNames()...)
	m.target.AwaitOffsets("g", e2e.Offsets{"t0/0": int64(round)})
	m.target.AwaitConfig("t0", "retention.bytes", fmt.Sprint(1_000_000+round))
	m.awaitStops(stopReasons{})
}

// The fault comes after the target has applied a step, and before the copier gets the response.
func TestMirrorSurvivesFaultAtEachStep(t *testing.T) {
	e2e.Parallel(t)
	for _, fault := range []string{"ResponseLost", "CopierKilled", "TargetKilled"} {
		t.Run(fault, func(t *testing.T) {
			t.Parallel()
			m, proxy := newMirrorTest(t).proxied()
			m.source.CreateUnreplicated("t0", 1)
			m.exits(0, "create", "")
			var c *copier
			for i, step := range copierSteps {
				ready := make(chan struct{})
				lost := proxy.loseResponse(isStep(step), func() {
					switch fault {
					case "CopierKilled":
						<-ready
						assert.NoError(t, c.Signal(syscall.SIGKILL))
					case "TargetKilled":
						assert.NoError(t, m.nodes.Kill())
					}
				})
				changeEverything(t, m.source, i+1)
				if i == 0 || fault == "CopierKilled" {
					c = m.run("")
				}
				close(ready)
				e2e.Receive(t, e2e.LongWait, lost, step)
				m.nodes.StartAll(e2e.LongWait)
				if fault == "CopierKilled" {
					c.exits(-1)
				}
			}
			if fault == "CopierKilled" {
				m.run("")
			}
			m.awaitEverything(len(copierSteps))
			lost := proxy.loseResponse(isStep("promote"), func() {})
			m.promote("")
			e2e.Receive(t, e2e.LongWait, lost, "promote")
			require.Equal(t, m.source.TopicNames(), m.promoted())
		})
	}
}

// A request of the first copier is delayed, and arrives once newer data has replaced it.
func TestMirrorFencesPausedCopier(t *testing.T) {
	e2e.Parallel(t)
	clusters := newMirrorTest(t)
	for i, tc := range []struct{ step, then string }{
		{"import", "run"}, {"commit offsets", "run"}, {"delete records", "run"}, {"import", "failover"}, {"commit offsets", "promote"},
	} {
		topic := fmt.Sprint("t", i)
		m := clusters.named(topic)
		m.source.CreateUnreplicated(topic, 1)
		m.source.Send(topic, 0, "a", "b", "c")
		slow, proxy := m.proxied()
		paused := slow.start("--topics " + topic)
		m.awaitCopy(topic)

		held := proxy.hold(t, isStep(tc.step))
		switch tc.step {
		case "import":
			m.source.Send(topic, 0, "late")
		case "commit offsets":
			m.source.CommitOffset(topic, topic, 1)
		case "delete records":
			m.source.DeleteRecords(topic, 0, 1)
		}
		e2e.Receive(t, e2e.LongWait, held.reached, tc.step)
		paused.signal(syscall.SIGSTOP)
		m.source.CommitOffset(topic, topic, 2)

		var successor *copier
		switch tc.then {
		case "run":
			successor = m.run("")
			m.awaitCopy(topic)
			m.target.AwaitOffsets(topic, e2e.Offsets{topic + "/0": 2})
		case "promote":
			m.promote("")
			require.Equal(t, e2e.Offsets{topic + "/0": 2}, m.target.GroupOffsets(topic))
		case "failover":
			m.exits(0, "failover", "--yes")
		}
		logs, offsets := logsOf(t, m.target, topic), m.target.GroupOffsets(topic)
		close(held.released)
		require.Equal(t, kerr.ProducerFenced.Code, firstErrorCode(e2e.Receive(t, e2e.LongWait, held.response, "the response")), "%+v", tc)
		if paused.signal(syscall.SIGCONT); successor != nil {
			paused.exits(7)
			successor.stop()
		} else {
			m.awaitRound()
			paused.stop()
		}
		require.Equal(t, logs, logsOf(t, m.target, topic), "%+v", tc)
		require.Equal(t, offsets, m.target.GroupOffsets(topic), "%+v", tc)
	}
}

func firstErrorCode(resp kmsg.Response) int16 {
	switch resp := resp.(type) {
	case *kmsg.ProduceResponse:
		return resp.Topics[0].Partitions[0].ErrorCode
	case *kmsg.OffsetCommitResponse:
		return resp.Topics[0].Partitions[0].ErrorCode
	case *kmsg.DeleteRecordsResponse:
		return resp.Topics[0].Partitions[0].ErrorCode
	}
	return kerr.UnknownServerError.Code
}

// Under the quorum rule, each new leader would write an epoch marker at an offset that the source needs.
func TestMirrorSurvivesTargetFailoverAndDefersQuorum(t *testing.T) {
	e2e.Parallel(t)
	source, target := startMirrorNodes(t, 1, harness.Options{}), startMirrorNodes(t, 3, harness.Options{})
	m := mirrorBetween(t, source.Bootstrap()[0], target)
	m.source.CreateUnreplicated("orders", 3, "commit.rule=quorum", "commit.durability=disk")
	c := m.start("-r 3")
	w := source.StartWriter("orders", "w", 300)
	e2e.Await(t, e2e.LongWait, "the first import", func() error {
		return e2e.Check(m.target.EndOffset("orders", 0) > 0, "an empty partition")
	})
	require.Equal(t, "isr", m.target.Config("orders", "commit.rule"))
	require.Equal(t, "disk", m.target.Config("orders", "commit.durability"))
	for _, victim := range []func() int{
		func() int { return target.Leader("orders", 0).ID }, func() int { return target.Info().Controller },
	} {
		target.AwaitInSync("orders")
		require.NoError(t, target.Node(victim()).Kill())
		require.NoError(t, w.WaitAcked(t.Context(), 30))
		end := m.source.EndOffset("orders", 0)
		e2e.Await(t, e2e.LongWait, "imports continue", func() error {
			imported := m.target.EndOffset("orders", 0)
			return e2e.Check(imported >= end, imported)
		})
		target.StartAll(e2e.LongWait)
	}
	require.NoError(t, w.Stop(e2e.LongWait))
	m.awaitCopy("orders")
	m.promote("")
	e2e.AwaitEqual(t, "quorum", func() string { return m.target.Config("orders", "commit.rule") })
	v := target.Verify("orders", w.File)
	require.Equal(t, e2e.Verified{Acknowledged: w.Acked(), Found: w.Acked(), Verdict: "ok"}, v)
	c.stop()
}

// A clean election at the source is no divergence.
func TestMirrorSurvivesSourceFailover(t *testing.T) {
	e2e.Parallel(t)
	source := startMirrorNodes(t, 3, harness.Options{})
	m := mirrorOf(t, source.Bootstrap()[0])
	m.source, m.sourceFlags = e2e.At(t, source.Bootstrap()...), "--from-brokers "+strings.Join(source.Bootstrap(), ",")
	source.CreateTopic("isr", 3)
	source.CreateTopic("quorum", 3, "commit.rule=quorum")
	m.start("-r 1 -c min.insync.replicas=1")
	isr, quorum := source.StartWriter("isr", "w", 200), source.StartWriter("quorum", "w", 200)
	for _, n := range source.Nodes[:2] {
		source.AwaitInSync("isr")
		source.AwaitCertified("quorum")
		require.NoError(t, n.Kill())
		require.NoError(t, isr.WaitAcked(t.Context(), 30))
		require.NoError(t, quorum.WaitAcked(t.Context(), 30))
		source.StartAll(e2e.LongWait)
	}
	require.NoError(t, isr.Stop(e2e.LongWait))
	require.NoError(t, quorum.Stop(e2e.LongWait))
	m.source.CommitOffset("g", "isr", 1)
	m.awaitCopy("isr", "quorum")
	m.target.AwaitOffsets("g", e2e.Offsets{"isr/0": 1})
	m.awaitStops(stopReasons{})
	m.promote("")
}

// The source is idle, so no failed import tells the copier of the loss.
func TestMirrorCopiesLostTailAgain(t *testing.T) {
	e2e.Parallel(t)
	m := newMirrorTest(t)
	m.source.CreateUnreplicated("t", 1)
	m.source.Send("t", 0, "a")
	m.source.Send("t", 0, "b", "c")
	c := m.start("")
	m.awaitCaughtUp("t")
	require.NoError(t, m.nodes.Kill())
	loseTail(t, m.nodes.Node(1).DataDir(), "t")
	m.nodes.StartAll(e2e.LongWait)
	m.awaitCopy("t")
	m.source.Send("t", 0, "d")
	m.awaitCopy("t")
	m.awaitStops(stopReasons{})
	c.stop()
}

func TestMirrorRefusesAnotherCluster(t *testing.T) {
	e2e.Parallel(t)
	source := startMirrorNodes(t, 1, harness.Options{})
	m := mirrorOf(t, source.Bootstrap()[0])
	m.source.CreateUnreplicated("t", 1)
	m.source.Send("t", 0, "a")
	c := m.start("")
	m.awaitCopy("t")
	copied, id := logsOf(t, m.target, "t"), m.state().Spec.ClusterID

	require.NoError(t, source.Kill())
	require.NoError(t, os.RemoveAll(source.Node(1).DataDir()))
	source.StartAll(e2e.LongWait)
	m.source = e2e.At(t, source.Bootstrap()...)
	for _, topic := range []string{"t", "other"} {
		m.source.CreateUnreplicated(topic, 1)
		m.source.Send(topic, 0, "x")
		m.source.Send(topic, 0, "y")
	}
	c.exits(7)
	require.Contains(t, c.log(), id)
	epoch := m.state().Epoch
	for verb, args := range map[string]string{"run": "", "promote": "", "create": "--replace"} {
		require.Contains(t, m.exits(7, verb, args), id)
	}
	require.Equal(t, epoch, m.state().Epoch, "a copier with the wrong source must not fence another")
	require.Equal(t, []string{"t"}, m.target.TopicNames())
	require.Equal(t, copied, logsOf(t, m.target, "t"))
}

func TestMirrorStopsOnlyUnreadablePartitions(t *testing.T) {
	e2e.Parallel(t)
	m := newMirrorTest(t)
	m.source.CreateUnreplicated("t", 5)
	c := m.start("")
	m.awaitCopy("t")
	empty := logsOf(t, m.target, "t")
	m.from.editFetches(m.source.Metadata("t").TopicID, func(p *kmsg.FetchResponseTopicPartition) {
		if len(p.RecordBatches) == 0 {
			return
		}
		switch p.Partition {
		case 1:
			p.RecordBatches[len(p.RecordBatches)-1] ^= 1
		case 2:
			p.RecordBatches = (&kmsg.MessageV0{MessageSize: 15, Value: []byte("a")}).AppendTo(nil)
		case 3:
			p.RecordBatches = (&kmsg.MessageV1{MessageSize: 23, Magic: 1, Value: []byte("a")}).AppendTo(nil)
		case 4: // only the target looks inside a batch
			p.RecordBatches = record.AppendBatch(nil, record.NewHeader(0, make([]record.NewRecord, 1)), []byte("no record"))
		}
	})
	for n := range int32(5) {
		m.source.Send("t", n, "a")
	}
	const unreadable = metadata.StopUnreadable
	m.awaitStops(stopReasons{"t/1": unreadable, "t/2": unreadable, "t/3": unreadable, "t/4": unreadable})
	require.Contains(t, m.partition("t", 2).Stop.Detail, "format v0")
	require.Contains(t, m.partition("t", 3).Stop.Detail, "format v1")
	m.source.Send("t", 0, "b")
	m.awaitLogs("t", slices.Concat(logsOf(t, m.source, "t")[:1], empty[1:]))

	m.from.editFetches([16]byte{}, nil)
	m.exits(0, "resume", "t")
	m.awaitCopy("t")
	m.awaitStops(stopReasons{})
	c.stop()
}

// One empty batch cannot span either gap: that below the log start offset, or that between two records.
func TestMirrorCrossesHugeGaps(t *testing.T) {
	e2e.Parallel(t)
	m := newMirrorTest(t)
	const gap = math.MaxInt32 + 10
	source := &rawImporter{t: t, node: m.source.SharedClient().SeedBrokers()[0]}
	require.NoError(t, source.create())
	var end int64
	for _, value := range []string{"first", "last"} {
		batch := record.NewBatch(end+gap, record.NewRecord{Value: []byte(value), Timestamp: time.Now().UnixMilli()})
		_, err := source.append(1, end, record.NewFiller(end, end+99, 0), record.NewFiller(end+100, end+gap-1, 0), batch)
		require.NoError(t, err)
		end += gap + 1
	}
	require.NoError(t, source.change(1, true))
	m.source.DeleteRecords("t", 0, gap-1)
	m.start("")
	m.awaitCopy("t")
	require.Equal(t, []string{fmt.Sprint(gap, ":first"), fmt.Sprint(end-1, ":last")}, m.target.CommittedValues("t"))
	if *kafkaScript != "" {
		kafka := &systems.Kafka{Script: *kafkaScript, Heap: "400m"}
		out, err := kafka.Tool(t.Context(), "org.apache.kafka.tools.consumer.ConsoleConsumer", "--bootstrap-server", m.target.Seeds()[0],
			"--topic", "t", "--partition", "0", "--offset", "earliest", "--max-messages", "2", "--timeout-ms", "120000")
		require.NoError(t, err)
		require.Contains(t, out, "first\nlast\n")
	}
}
