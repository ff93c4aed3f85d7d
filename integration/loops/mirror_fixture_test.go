//go:build integration

package loops

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/internal/proc"
	"cordwood/transport/client"
)

const mirrorSettings = "\ntopics: { internal_partitions: 1 }\ngroups: { initial_rebalance_delay: 0s }\n"

// readOnlyAPIs are all that a mirror may send to its source.
var readOnlyAPIs = []kmsg.Key{
	kmsg.ApiVersions, kmsg.Metadata, kmsg.DescribeCluster, kmsg.Fetch, kmsg.ListOffsets, kmsg.OffsetForLeaderEpoch, kmsg.DescribeConfigs,
	kmsg.FindCoordinator, kmsg.ListGroups, kmsg.DescribeGroups, kmsg.ConsumerGroupDescribe, kmsg.OffsetFetch, kmsg.DescribeProducers,
	kmsg.DescribeACLs, kmsg.DescribeClientQuotas, kmsg.DescribeUserSCRAMCredentials, kmsg.ShareGroupDescribe, kmsg.DescribeShareGroupOffsets,
	kmsg.ListPartitionReassignments,
}

// startMirrorNodes starts a cluster whose groups and transactions are ready soon.
func startMirrorNodes(t *testing.T, n int, opt harness.Options) *e2e.Cluster {
	t.Helper()
	opt.Settings += mirrorSettings
	return e2e.Start(t, n, opt)
}

// mirrorTest runs the commands of one mirror.
type mirrorTest struct {
	t              *testing.T
	name           string
	source, target *e2e.Endpoint
	nodes          *e2e.Cluster // of the target
	from           *kafkaProxy  // the commands reach the source through it
	to             []string     // their seeds of the target
	sourceFlags    string
	env            []string
	client         *client.Client // of the target
}

// newMirrorTest starts a source and a target of one node each.
func newMirrorTest(t *testing.T) *mirrorTest {
	return mirrorOf(t, startMirrorNodes(t, 1, harness.Options{}).Bootstrap()[0])
}

// mirrorOf starts a target of one node.
func mirrorOf(t *testing.T, source string) *mirrorTest {
	return mirrorBetween(t, source, startMirrorNodes(t, 1, harness.Options{}))
}

// mirrorBetween fails the test if a command sends the source a request that could change it.
func mirrorBetween(t *testing.T, source string, target *e2e.Cluster) *mirrorTest {
	from := startKafkaProxy(t, source, func(req kmsg.Request) {
		metadata, isMetadata := req.(*kmsg.MetadataRequest)
		creates := isMetadata && metadata.AllowAutoTopicCreation && len(metadata.Topics) > 0
		if creates || !slices.Contains(readOnlyAPIs, kmsg.Key(req.Key())) {
			t.Errorf("the mirror sent its source %T%+v", req, req)
		}
	})
	c, err := client.Connect(t.Context(), client.Options{Seeds: target.Bootstrap(), Timeout: e2e.LongWait})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return &mirrorTest{t: t, name: "m", source: e2e.At(t, source), target: e2e.At(t, target.Bootstrap()...), nodes: target,
		from: from, to: target.Bootstrap(), sourceFlags: "--from-brokers " + from.address.String(), client: c,
		env: []string{"XDG_CONFIG_HOME=" + t.TempDir()}}
}

// named returns another mirror between the same clusters.
func (m *mirrorTest) named(name string) *mirrorTest {
	other := *m
	other.name = name
	return &other
}

// proxied returns the same mirror, whose commands reach the target through a proxy.
func (m *mirrorTest) proxied() (*mirrorTest, *kafkaProxy) {
	proxy, other := startKafkaProxy(m.t, m.to[0], nil), *m
	other.to = []string{proxy.address.String()}
	return &other, proxy
}

// commandLine returns the endpoint of a mirror command, and its arguments.
func (m *mirrorTest) commandLine(verb, args string) (*e2e.Endpoint, string) {
	if slices.Contains([]string{"create", "run", "promote", "verify"}, verb) {
		args = m.sourceFlags + " " + args
	}
	target := e2e.At(m.t, m.to...)
	target.Env = m.env
	return target, fmt.Sprintf("mirror %s %s --timeout 1m %s", verb, m.name, args)
}

func (m *mirrorTest) command(verb, args string) *exec.Cmd {
	target, line := m.commandLine(verb, args)
	return target.Commandf("%s", line)
}

// exits runs a mirror command, and returns both its outputs. The arguments contain no spaces.
func (m *mirrorTest) exits(code int, verb, args string) string {
	m.t.Helper()
	target, line := m.commandLine(verb, args)
	return target.CLIf("%s", line).RequireExit(code).Output()
}

// start creates the mirror and starts its copier.
func (m *mirrorTest) start(createArgs string) *copier {
	m.t.Helper()
	m.exits(0, "create", createArgs)
	return m.run("")
}

func (m *mirrorTest) promote(args string) string {
	m.t.Helper()
	return m.exits(0, "promote", "--settle 300ms --wait 2m "+args)
}

// refusesPromotion requires that promote names a blocker, and promotes nothing.
func (m *mirrorTest) refusesPromotion(blocker string) {
	m.t.Helper()
	before := m.promoted()
	require.Regexp(m.t, blocker, m.exits(7, "promote", "--settle 100ms --wait 500ms"))
	require.Equal(m.t, before, m.promoted())
}

func (m *mirrorTest) state() *client.MirrorState {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), e2e.LongWait)
	defer cancel()
	state, err := m.client.Mirror(ctx, m.name)
	require.NoError(m.t, err)
	return state
}

func (m *mirrorTest) promoted() []string {
	m.t.Helper()
	state := m.state()
	return slices.DeleteFunc(state.TopicNames(), func(name string) bool { return !state.Topics[name].Promoted })
}

// partition returns the state of a partition; zero until the mirror has it.
func (m *mirrorTest) partition(topic string, n int) metadata.MirrorPartition {
	m.t.Helper()
	if mirrored := m.state().Topics[topic]; mirrored != nil && n < len(mirrored.Partitions) {
		return mirrored.Partitions[n]
	}
	return metadata.MirrorPartition{}
}

// stopReasons say why partitions are stopped, by topic/partition.
type stopReasons = map[string]metadata.StopReason

// awaitStops waits until exactly these partitions are stopped.
func (m *mirrorTest) awaitStops(want stopReasons) {
	m.t.Helper()
	e2e.AwaitEqual(m.t, want, func() stopReasons {
		stops := stopReasons{}
		for name, topic := range m.state().Topics {
			for n, p := range topic.Partitions {
				if p.Stop != nil {
					stops[fmt.Sprint(name, "/", n)] = p.Stop.Reason
				}
			}
		}
		return stops
	})
}

// awaitCopy waits until the topics are equal in both clusters.
func (m *mirrorTest) awaitCopy(topics ...string) {
	m.t.Helper()
	for _, topic := range topics {
		m.awaitLogs(topic, logsOf(m.t, m.source, topic))
	}
}

func (m *mirrorTest) awaitLogs(topic string, want []partitionLog) {
	m.t.Helper()
	e2e.AwaitEqual(m.t, want, func() []partitionLog { return logsOf(m.t, m.target, topic) })
}

// awaitCaughtUp is awaitCopy, and also waits until the copier has reported it.
func (m *mirrorTest) awaitCaughtUp(topics ...string) {
	m.t.Helper()
	m.awaitCopy(topics...)
	m.awaitRound()
	for _, topic := range topics {
		e2e.Await(m.t, e2e.LongWait, topic+" has caught up", func() error {
			partitions := m.state().Topics[topic].Partitions
			return e2e.Check(!slices.ContainsFunc(partitions, func(p metadata.MirrorPartition) bool { return p.Behind }), partitions)
		})
	}
}

// awaitRound waits until the copier has completed an interval that began after the call. A test then knows what it has left alone.
func (m *mirrorTest) awaitRound() {
	m.t.Helper()
	for range 2 {
		now := time.Now().UnixMilli()
		e2e.Await(m.t, e2e.LongWait, "a report of the copier", func() error {
			report := m.state().Report
			return e2e.Check(report.CheckedAt > now, report)
		})
	}
}

// awaitOffsetsHeldBy waits until group offsets are held back by a topic or partition.
func (m *mirrorTest) awaitOffsetsHeldBy(name string) {
	m.t.Helper()
	m.awaitRound()
	e2e.AwaitEqual(m.t, name, func() string { return m.state().Report.OffsetsHeldBy })
}

// copier is a process of mirror run.
type copier struct {
	*proc.Process
	t *testing.T
}

// run starts a copier, which is killed at the end of the test.
func (m *mirrorTest) run(args string) *copier {
	t := m.t
	t.Helper()
	cmd := m.command("run", "--interval 200ms "+args)
	process, err := proc.Start(cmd, filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	c := &copier{Process: process, t: t}
	t.Cleanup(func() {
		code := c.ExitCode() // the test's context has killed it
		if t.Failed() {
			t.Logf("%s: exit code %d\n%s", cmd, code, c.log())
		}
	})
	return c
}

func (c *copier) log() string {
	text, err := c.Output()
	require.NoError(c.t, err)
	return text
}

func (c *copier) signal(sig syscall.Signal) {
	c.t.Helper()
	require.NoError(c.t, c.Signal(sig))
}

func (c *copier) exits(code int) {
	c.t.Helper()
	e2e.Receive(c.t, e2e.LongWait, c.Exited(), "the copier's exit")
	require.Equal(c.t, code, c.ExitCode())
}

func (c *copier) stop() {
	c.t.Helper()
	c.signal(syscall.SIGTERM)
	c.exits(0)
}

func (c *copier) kill() {
	c.t.Helper()
	c.signal(syscall.SIGKILL)
	c.exits(-1)
}
