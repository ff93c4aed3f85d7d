package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/cmd/cordwood/internal/admincmd"
	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/integration/harness"
	"cordwood/transport/client"
)

// serveNode runs a node of its own in this process until the test ends. It returns the addresses for clients and for HTTP. More listeners
// are written like secure: { bind: … }.
func serveNode(t *testing.T, settings string, listeners ...string) (kafka, admin string) {
	t.Helper()
	ports, err := harness.FreePorts(5)
	require.NoError(t, err)
	at := func(i int) string { return fmt.Sprintf("127.0.0.1:%d", ports[i]) }
	dir := t.TempDir()
	file := filepath.Join(dir, "cordwood.yaml")
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, `
node: { data_dir: %q }
listeners: { internal: { bind: %q, advertise: %[2]q }, external: { bind: %[3]q, advertise: %[3]q }%[8]s }
raft: { bind: %[4]q, advertise: %[4]q }
gossip: { bind: %[5]q, advertise: %[5]q }
storage: { disk_stop: 1MiB, reserve_file: 0 }
%[7]s
http: { bind: %[6]q, kafka_exporter: true }
`, filepath.Join(dir, "data"), at(0), at(1), at(2), at(3), at(4), settings, strings.Join(append([]string{""}, listeners...), ", ")), 0o600))
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan result, 1)
	go func() { done <- cordwoodCtx(ctx, "", "", "serve", "--config", file) }()
	t.Cleanup(func() {
		stop()
		if r := <-done; r.code != cli.ExitDone && r.code != cli.ExitInterrupted || t.Failed() {
			t.Logf("the node ended with exit code %d:\n%s", r.code, r.err)
		}
	})
	r := cordwood(t, "", "", "health", "--local", "--config", file, "--exit-when-healthy", "--timeout", "20s")
	require.Equal(t, cli.ExitDone, r.code, r.err)
	return at(1), at(4)
}

// describedGroup asks for one group.
func describedGroup(t *testing.T, brokers, name string) client.Group {
	t.Helper()
	r := cordwood(t, brokers, "", "group", "describe", name, "-o", "json")
	require.Equal(t, cli.ExitDone, r.code, r.err)
	var v admincmd.GroupsView
	require.NoError(t, json.Unmarshal([]byte(r.out), &v))
	return v.Groups[0]
}

// scrape reads the metrics of a node, by their names and labels.
func scrape(t *testing.T, address string) map[string]float64 {
	t.Helper()
	resp, err := http.Get("http://" + address + "/metrics")
	require.NoError(t, err)
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	out := map[string]float64{}
	for line := range strings.Lines(string(b)) {
		if at := strings.LastIndexByte(line, ' '); !strings.HasPrefix(line, "#") {
			out[line[:at]], err = strconv.ParseFloat(strings.TrimSpace(line[at:]), 64)
			require.NoError(t, err, line)
		}
	}
	return out
}

// lines is output that another goroutine writes.
type lines struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(b)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.String()
}

func TestGroupFromItsFirstMemberToItsEnd(t *testing.T) {
	t.Parallel()
	node, admin := serveNode(t, "groups: { initial_rebalance_delay: 50ms }")
	done := func(args ...string) string {
		t.Helper()
		r := cordwood(t, node, "", args...)
		require.Equal(t, cli.ExitDone, r.code, r.err)
		return r.out
	}
	done("topic", "create", "orders", "-p", "1", "-r", "1")
	done("topic", "create", "past", "-p", "2", "-r", "1")
	c, err := kgo.NewClient(kgo.SeedBrokers(node), kgo.DefaultProduceTopic("orders"))
	require.NoError(t, err)
	defer c.Close()
	for i := range 10 {
		r := kgo.StringRecord(fmt.Sprint(i))
		r.Timestamp = time.Now().Add(time.Duration(i-10) * time.Hour)
		require.NoError(t, c.ProduceSync(t.Context(), r).FirstErr())
	}

	require.Equal(t, "0\n1\n2\n", done("consume", "orders", "-g", "billing", "-n", "3"))
	g := describedGroup(t, node, "billing")
	require.Equal(t, "Empty", g.State, "it has left the group")
	require.EqualValues(t, 7, g.Lag)
	require.InDelta(t, 7*3600, g.LagSeconds, 60, "record 3 has waited for 7 hours")
	require.InDelta(t, time.Now().Add(7*24*time.Hour).UnixMilli(), g.Partitions[0].Expires, 60_000)

	requireDocumented(t, admin)
	metrics := scrape(t, admin)
	for series, want := range map[string]float64{
		`cordwood_group_lag_records{group="billing",topic="orders"}`:                               7,
		`cordwood_group_members{group="billing"}`:                                                  0,
		`kafka_consumergroup_lag{consumergroup="billing",partition="0",topic="orders"}`:            7,
		`kafka_consumergroup_current_offset{consumergroup="billing",partition="0",topic="orders"}`: 3,
		`kafka_topic_partition_current_offset{partition="0",topic="orders"}`:                       10,
		`kafka_topic_partitions{topic="orders"}`:                                                   1,
		`kafka_brokers`:                                                                            1,
	} {
		require.Contains(t, metrics, series)
		require.Equal(t, want, metrics[series], series)
	}
	require.InDelta(t, 7*3600, metrics[`cordwood_group_lag_seconds{group="billing",topic="orders"}`], 60)
	require.InDelta(t, 7*24*3600, metrics[`cordwood_group_offsets_expire_seconds{group="billing"}`], 60)

	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var out, errOut lines
	member := make(chan int, 1)
	go func() {
		member <- run(ctx, []string{"-b", node, "consume", "orders", "-g", "billing"}, strings.NewReader(""), &out, &errOut)
	}()
	require.Eventually(t, func() bool { return describedGroup(t, node, "billing").Lag == 0 }, 20*time.Second, 20*time.Millisecond)
	require.Equal(t, "3\n4\n5\n6\n7\n8\n9\n", out.String(), errOut.String())
	g = describedGroup(t, node, "billing")
	require.Len(t, g.Members, 1)
	require.Equal(t, map[string][]int32{"orders": {0}}, g.Members[0].Assigned)
	require.Zero(t, g.LagSeconds)
	require.Zero(t, g.Partitions[0].Expires, "it is being read")
	for _, args := range []string{"group reset billing --to beginning --yes", "group delete billing --yes"} {
		r := cordwood(t, node, "", strings.Fields(args)...)
		require.Equal(t, cli.ExitRefused, r.code, r.err)
		require.Contains(t, r.err, "stop")
	}
	asked, err := client.Connect(t.Context(), client.Options{Seeds: []string{node}, Timeout: 10 * time.Second})
	require.NoError(t, err)
	defer asked.Close()
	var busy *client.BusyGroupError
	err = asked.CommitGroup(t.Context(), "billing", map[client.TopicPartition]int64{{Topic: "orders"}: 0})
	require.ErrorAs(t, err, &busy, "the cluster refuses too, should a member join after the check")
	interrupt()
	require.Equal(t, cli.ExitInterrupted, <-member)
	g = describedGroup(t, node, "billing")
	require.Empty(t, g.Members, "nobody waits for the session of a member that was interrupted")
	require.EqualValues(t, 10, g.Partitions[0].Committed, "a refused reset changes nothing")

	done("group", "reset", "billing", "--shift-by", "-4", "--yes")
	done("group", "reset", "billing", "--to", "beginning", "--dry-run")
	require.Equal(t, "6\n7\n8\n9\n", done("consume", "orders", "-g", "billing", "-e"))
	done("group", "reset", "billing", "orders", "--to", "@-150m", "--yes")
	require.EqualValues(t, 2, describedGroup(t, node, "billing").Lag)
	require.Equal(t, "billing\n", done("group", "list", "-o", "name"))

	done("produce", "past", "--count", "20", "-k", "{n}", "-q")
	done("consume", "past", "-g", "late", "-O", "end", "-e")
	for _, p := range describedGroup(t, node, "late").Partitions {
		require.Positive(t, p.Committed, "the group has begun at the end of every partition")
		require.Zero(t, p.Lag)
	}
	done("group", "delete", "late", "--yes")
	done("group", "delete", "billing", "--yes")
	require.Empty(t, done("group", "list", "-o", "name"))
}

func TestSetsAndShowsTimeoutsOfGroup(t *testing.T) {
	t.Parallel()
	node, _ := serveNode(t, "")
	shown := func(args ...string) map[string]string {
		t.Helper()
		r := cordwood(t, node, "", append([]string{"group", "set", "billing", "-o", "json"}, args...)...)
		require.Equal(t, cli.ExitDone, r.code, r.err)
		var v admincmd.GroupSettingsView
		require.NoError(t, json.Unmarshal([]byte(r.out), &v))
		out := map[string]string{}
		for _, s := range v.Settings {
			out[strings.TrimSuffix(strings.TrimPrefix(s.Name, "consumer."), ".ms")] = fmt.Sprint(s.Value, " ", s.Own)
		}
		return out
	}
	normal := map[string]string{"assignment.interval": "1000 false", "heartbeat.interval": "5000 false", "session.timeout": "45000 false"}
	require.Equal(t, normal, shown())
	require.Equal(t, map[string]string{
		"assignment.interval": "0 true", "heartbeat.interval": "5000 false", "session.timeout": "9000 true",
	}, shown("consumer.session.timeout.ms=9000", "consumer.assignment.interval.ms=0"))

	r := cordwood(t, node, "", "group", "set", "billing", "consumer.session.timeout.ms=10")
	require.Equal(t, cli.ExitRefused, r.code)
	require.Contains(t, r.err, "groups.session_timeout_min")
	require.Equal(t, "9000 true", shown()["session.timeout"])
	require.Equal(t, normal, shown("--unset", "consumer.session.timeout.ms", "--unset", "consumer.assignment.interval.ms"))
}

// Other requests tell of groups whose partitions the coordinator assigns.
func TestGroupsOfTheConsumerProtocolAreShownAndChangedLikeOthers(t *testing.T) {
	t.Parallel()
	node, _ := serveNode(t, "")
	done := func(args ...string) string {
		t.Helper()
		r := cordwood(t, node, "", args...)
		require.Equal(t, cli.ExitDone, r.code, r.err)
		return r.out
	}
	done("topic", "create", "orders", "-r", "1", "-p", "2")
	done("produce", "orders", "--count", "10", "-k", "{n}", "-q")
	member, err := kgo.NewClient(kgo.SeedBrokers(node), kgo.ClientID("app"), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"),
		kgo.ServerSideBalancer(), kgo.AutoCommitInterval(100*time.Millisecond))
	require.NoError(t, err)
	defer member.Close()
	for read := 0; read < 10; {
		read += member.PollFetches(t.Context()).NumRecords()
	}
	go member.PollFetches(t.Context()) // the client commits what came before this
	require.Eventually(t, func() bool {
		r := cordwood(t, node, "", "group", "describe", "billing", "-o", "json")
		return r.code == cli.ExitDone && strings.Contains(r.out, `"lag": 0,`)
	}, 20*time.Second, 50*time.Millisecond)
	g := describedGroup(t, node, "billing")
	require.Equal(t, client.GroupConsumer, g.Type)
	require.Len(t, g.Members, 1)
	require.Equal(t, "app", g.Members[0].ClientID)
	require.Equal(t, g.Epoch, g.Members[0].Epoch)
	require.Equal(t, map[string][]int32{"orders": {0, 1}}, g.Members[0].Assigned)
	require.Zero(t, g.Members[0].Lag)
	require.Contains(t, done("group", "list"), "consumer")
	for _, args := range []string{"group reset billing --to beginning --yes", "group delete billing --yes"} {
		r := cordwood(t, node, "", strings.Fields(args)...)
		require.Equal(t, cli.ExitRefused, r.code, r.err)
		require.Contains(t, r.err, "stop")
	}
	member.Close()
	done("group", "reset", "billing", "--to", "beginning", "--yes")
	require.EqualValues(t, 10, describedGroup(t, node, "billing").Lag)
	require.Contains(t, done("group", "why", "billing"), "billing is stalled: it has no members, and 10 records are unread")
	done("group", "delete", "billing", "--yes")
	require.Empty(t, done("group", "list", "-o", "name"))
}
