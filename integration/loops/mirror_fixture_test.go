//go:build integration

package loops

import (
	"context"
	"fmt"
	"os"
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
	"cordwood/transport/client"
)

const mirrorSettings = "\ntopics: { internal_partitions: 1 }\ngroups: { initial_rebalance_delay: 0s }\n"

// readOnlyAPIs are all that a mirror may send to its source.
var readOnlyAPIs = []kmsg.Key{
	kmsg.ApiVersions, kmsg.Metadata, kmsg.DescribeCluster, kmsg.Fetch, kmsg.ListOffsets, kmsg.OffsetForLeaderEpoch, kmsg.DescribeConfigs,
	kmsg.FindCoordinator, kmsg.ListGroups, kmsg.DescribeGroups, kmsg.ConsumerGroupDescribe, kmsg.OffsetFetch, kmsg.DescribeProducers,
	kmsg.DescribeACLs, kmsg.DescribeClientQuotas, kmsg.DescribeUserSCRAMCredentials,
}

// startMirrorNodes starts a cluster whose groups and transactions are ready soon.
func startMirrorNodes(t *testing.T, n int, opt harness.Options) *harness.Cluster {
	t.Helper()
	opt.Settings += mirrorSettings
	c := prepare(t, n, opt)
	startAll(t, c)
	return c
}

// startAll starts the nodes that are down, and waits until all are ready.
func startAll(t *testing.T, c *harness.Cluster) {
	t.Helper()
	require.NoError(t, c.Start())
	require.NoError(t, c.WaitReady(t.Context(), mirrorPatience))
}

// mirrorTest runs the commands of one mirror.
type mirrorTest struct {
	t              *testing.T
	name           string
	source, target *side
	nodes          *harness.Cluster // of the target
	from           *kafkaProxy      // the commands reach the source through it
	to             []string         // their seeds of the target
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
func mirrorBetween(t *testing.T, source string, target *harness.Cluster) *mirrorTest {
	from := startKafkaProxy(t, source, func(req kmsg.Request) {
		metadata, isMetadata := req.(*kmsg.MetadataRequest)
		creates := isMetadata && metadata.AllowAutoTopicCreation && len(metadata.Topics) > 0
		if creates || !slices.Contains(readOnlyAPIs, kmsg.Key(req.Key())) {
			t.Errorf("the mirror sent its source %T%+v", req, req)
		}
	})
	c, err := client.Connect(t.Context(), client.Options{Seeds: target.Bootstrap(), Timeout: mirrorPatience})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return &mirrorTest{t: t, name: "m", source: newSide(t, []string{source}), target: newSide(t, target.Bootstrap()), nodes: target,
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

func (m *mirrorTest) command(verb, args string) *exec.Cmd {
	if slices.Contains([]string{"create", "run", "promote", "verify"}, verb) {
		args = m.sourceFlags + " " + args
	}
	cmd := cliCommand(m.t, m.to, "mirror %s %s --timeout 1m %s", verb, m.name, args)
	cmd.Env = append(harness.Environment(), m.env...)
	return cmd
}

// exits runs a mirror command, and returns both its outputs. The arguments contain no spaces.
func (m *mirrorTest) exits(code int, verb, args string) string {
	m.t.Helper()
	cmd := m.command(verb, args)
	out, _ := cmd.CombinedOutput()
	require.Equal(m.t, code, cmd.ProcessState.ExitCode(), "%s: %s", cmd, out)
	return string(out)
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
	ctx, cancel := context.WithTimeout(m.t.Context(), mirrorPatience)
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
	converges(m.t, want, func() stopReasons {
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
		m.awaitLogs(topic, m.source.logs(topic))
	}
}

func (m *mirrorTest) awaitLogs(topic string, want []partitionLog) {
	m.t.Helper()
	converges(m.t, want, func() []partitionLog { return m.target.logs(topic) })
}

// awaitCaughtUp is awaitCopy, and also waits until the copier has reported it.
func (m *mirrorTest) awaitCaughtUp(topics ...string) {
	m.t.Helper()
	m.awaitCopy(topics...)
	m.awaitRound()
	for _, topic := range topics {
		eventually(m.t, mirrorPatience, topic+" has caught up", func() bool {
			return !slices.ContainsFunc(m.state().Topics[topic].Partitions, func(p metadata.MirrorPartition) bool { return p.Behind })
		})
	}
}

// awaitRound waits until the copier has completed an interval that began after the call. A test then knows what it has left alone.
func (m *mirrorTest) awaitRound() {
	m.t.Helper()
	for range 2 {
		now := time.Now().UnixMilli()
		eventually(m.t, mirrorPatience, "a report of the copier", func() bool { return m.state().Report.CheckedAt > now })
	}
}

// awaitOffsetsHeldBy waits until group offsets are held back by a topic or partition.
func (m *mirrorTest) awaitOffsetsHeldBy(name string) {
	m.t.Helper()
	m.awaitRound()
	converges(m.t, name, func() string { return m.state().Report.OffsetsHeldBy })
}

// copier is a process of mirror run.
type copier struct {
	t       *testing.T
	cmd     *exec.Cmd
	logFile string
	exited  chan struct{}
}

// run starts a copier, which is killed at the end of the test.
func (m *mirrorTest) run(args string) *copier {
	t := m.t
	t.Helper()
	c := &copier{t: t, cmd: m.command("run", "--interval 200ms "+args), logFile: filepath.Join(t.TempDir(), "log"),
		exited: make(chan struct{})}
	log, err := os.Create(c.logFile)
	require.NoError(t, err)
	defer func() { _ = log.Close() }()
	c.cmd.Stdout, c.cmd.Stderr = log, log
	require.NoError(t, c.cmd.Start())
	go func() {
		defer close(c.exited)
		_ = c.cmd.Wait() // see exits
	}()
	t.Cleanup(func() {
		if <-c.exited; t.Failed() {
			t.Logf("%s: %s\n%s", c.cmd, c.cmd.ProcessState, c.log())
		}
	})
	return c
}

func (c *copier) log() string {
	text, err := os.ReadFile(c.logFile)
	require.NoError(c.t, err)
	return string(text)
}

func (c *copier) signal(sig syscall.Signal) {
	c.t.Helper()
	require.NoError(c.t, c.cmd.Process.Signal(sig))
}

func (c *copier) exits(code int) {
	c.t.Helper()
	receive(c.t, c.exited, "the copier's exit")
	require.Equal(c.t, code, c.cmd.ProcessState.ExitCode())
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
