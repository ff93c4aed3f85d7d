//go:build integration

package loops

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/logstore/record"
	"cordwood/transport/client"
	"cordwood/transport/console"
	"cordwood/transport/dialect"
)

// fakeCopier reports for a mirror whose source does not exist. Its topics NAME-live and NAME-done have one partition each, and the second
// is promoted.
type fakeCopier struct {
	name       string
	client     *client.Client
	epoch      uint64
	live, done record.TopicID
	troubled   atomic.Bool // it reports every kind of trouble
	stop       func()
}

const hostileProblem = "<img src=x onerror=alert(1)>\x1b[2J"

func startFakeCopier(t *testing.T, c *e2e.Cluster, name string) *fakeCopier {
	admin, err := client.Connect(t.Context(), client.Options{Seeds: c.Bootstrap(), Timeout: time.Minute})
	require.NoError(t, err)
	t.Cleanup(admin.Close)
	f := &fakeCopier{name: name, client: admin}
	_, err = admin.ChangeMirror(t.Context(), client.MirrorRequest{
		Create: &metadata.CreateMirror{Name: name, Spec: metadata.MirrorSpec{ClusterID: "source"}}})
	require.NoError(t, err)
	f.epoch, err = admin.ChangeMirror(t.Context(), client.MirrorRequest{Claim: &metadata.ClaimMirror{Name: name}})
	require.NoError(t, err)
	f.live, f.done = createReadOnly(t, admin, name+"-live", metadata.MirrorOwner(name)),
		createReadOnly(t, admin, name+"-done", metadata.MirrorOwner(name))
	require.NoError(t, f.report(t.Context()))
	promote := kmsg.NewPtrIncrementalAlterConfigsRequest()
	dialect.SetImportChange(&promote.UnknownTags, dialect.ImportChange{Topics: []metadata.ImportRef{{Topic: f.done, Epoch: 1}}, Promote: true})
	resp, err := promote.RequestWith(t.Context(), admin.Broker(c.Nodes[0].ID))
	require.NoError(t, err)
	result, err := dialect.ReadImportResult(&resp.UnknownTags)
	require.NoError(t, err)
	require.Equal(t, &dialect.ImportResult{}, result)

	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for client.Pause(ctx, 200*time.Millisecond) {
			_ = f.report(ctx) // the next one repeats it
		}
	})
	f.stop = func() { cancel(); wg.Wait() }
	t.Cleanup(f.stop)
	return f
}

func createReadOnly(t *testing.T, admin *client.Client, name, owner string) record.TopicID {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: 1, ReplicationFactor: 1}}
	dialect.SetNewImport(&req.Topics[0].UnknownTags, metadata.Import{Owner: owner})
	resp, err := req.RequestWith(t.Context(), admin)
	require.NoError(t, err)
	require.Zero(t, resp.Topics[0].ErrorCode)
	return resp.Topics[0].TopicID
}

func (f *fakeCopier) report(ctx context.Context) error {
	now := time.Now().UnixMilli()
	report := metadata.MirrorReport{CheckedAt: now, OffsetsAt: now}
	live, done := metadata.MirrorPartitionUpdate{Progress: &metadata.MirrorProgress{}}, metadata.MirrorPartitionUpdate{}
	if f.troubled.Load() {
		earlier := now - time.Hour.Milliseconds()
		report = metadata.MirrorReport{CheckedAt: now, OffsetsAt: earlier, OffsetsHeldBy: f.name + "-live/0", Problems: []string{hostileProblem}}
		live.Progress = &metadata.MirrorProgress{Behind: true, Lag: 42, SyncedAt: earlier}
		live.Stop = &metadata.MirrorStop{Reason: metadata.StopOvertaken, Detail: "offsets 5 to 9 were deleted"}
		done.Progress = &metadata.MirrorProgress{Stranded: 3}
	}
	_, err := f.client.ChangeMirror(ctx, client.MirrorRequest{Update: &metadata.UpdateMirror{Name: f.name, Epoch: f.epoch, Report: &report,
		Topics: []metadata.MirrorTopicUpdate{
			{ID: f.live, Source: "live", Partitions: []metadata.MirrorPartitionUpdate{live}},
			{ID: f.done, Source: "done", Partitions: []metadata.MirrorPartitionUpdate{done}},
		}}})
	return err
}

func TestHealthMetricsAndConsoleShowAMirror(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 1, harness.Options{})
	n, copier := c.Node(1), startFakeCopier(t, c, "old")
	require.Equal(t, "HEALTHY\n", c.CLI("health", "--exit-when-healthy", "--timeout", "1m").RequireExit(0).Stdout)

	createReadOnly(t, copier.client, "restored", "restore of orders")
	require.Contains(t, c.CLI("topic", "describe", "restored").RequireExit(0).Stdout,
		"read-only: it belongs to an unfinished restore of orders")
	require.NotContains(t, c.CLI("topic", "describe", "old-done").RequireExit(0).Stdout, "read-only")
	var page console.Topic
	require.Equal(t, http.StatusOK, consoleClient{}.request(t, n.HTTP, "GET", "/v1/topics/old-live", nil, &page))
	require.Contains(t, page.ReadOnly, "cordwood mirror promote old")

	copier.stop()
	copier.troubled.Store(true)
	e2e.Await(t, time.Minute, "the trouble is reported, after any report that was under way", func() error {
		err := copier.report(t.Context())
		return e2e.Check(err == nil && e2e.Metric(t, n, `cordwood_mirror_problems{mirror="old"}`) == 1, err)
	})
	health := c.CLI("health").RequireExit(10).Stdout
	doctor := c.CLI("doctor", "-o", "name", "--timeout", "1m").RequireExit(10).Stdout
	for _, kind := range []string{client.MirrorStopped, client.MirrorProblems, client.MirrorBehind, client.MirrorOffsetsHeld,
		client.MirrorStranded} {
		require.Contains(t, health, kind)
		require.Contains(t, doctor, kind)
	}
	require.NotContains(t, health, "\x1b")
	for name, want := range map[string]float64{"lag_offsets": 42, "partitions": 1, "stopped_partitions": 1, "stranded_offsets": 3} {
		require.InDelta(t, want, e2e.Metric(t, n, "cordwood_mirror_"+name+`{mirror="old"}`), 0, name)
	}

	require.NoError(t, n.SetClock(2*time.Minute))
	var list struct{ Mirrors []metadata.MirrorSummary }
	e2e.Await(t, time.Minute, "the copier counts as silent", func() error {
		status := consoleClient{}.request(t, n.HTTP, "GET", "/v1/mirrors", nil, &list)
		return e2e.Check(status == http.StatusOK && list.Mirrors[0].State == metadata.MirrorSilent, status, list)
	})
	require.Equal(t, []string{hostileProblem}, list.Mirrors[0].Problems)
	require.Equal(t, "mirror-silent\nmirror-stopped\n", c.CLI("health", "-o", "name").RequireExit(10).Stdout)
}
