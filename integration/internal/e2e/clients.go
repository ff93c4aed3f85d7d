package e2e

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
	"cordwood/integration/torture/workload"
	"cordwood/transport/client"
	"cordwood/transport/rpc"
)

// Client returns a franz-go client with default settings. It is closed when the test ends.
func (e *Endpoint) Client(opts ...kgo.Opt) *kgo.Client {
	e.t.Helper()
	c, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(e.Seeds()...)}, opts...)...)
	require.NoError(e.t, err)
	e.t.Cleanup(c.Close)
	return c
}

// ManualClient returns a Client that produces to the partition that a record names, and notices new topics and leaders soon.
func (e *Endpoint) ManualClient(opts ...kgo.Opt) *kgo.Client {
	e.t.Helper()
	return e.Client(append([]kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(100 * time.Millisecond),
		kgo.FetchMaxWait(100 * time.Millisecond), kgo.UnknownTopicRetries(600)}, opts...)...)
}

// Admin returns the client that Cordwood's commands use. It is closed when the test ends.
func (e *Endpoint) Admin() *client.Client {
	e.t.Helper()
	admin, err := client.Connect(e.t.Context(), client.Options{Seeds: e.Seeds(), Timeout: 10 * time.Second})
	require.NoError(e.t, err)
	e.t.Cleanup(admin.Close)
	return admin
}

// Request sends a request to one node over a new connection. The response is nil if the node closes the connection instead.
func Request(t *testing.T, n *harness.Node, version int16, req kmsg.Request) kmsg.Response {
	t.Helper()
	resp, err := TryRequest(t.Context(), n, version, req)
	if errors.Is(err, rpc.ErrClosed) && !errors.Is(err, context.DeadlineExceeded) {
		return nil
	}
	require.NoError(t, err, kmsg.NameForKey(req.Key()))
	return resp
}

// TryRequest is Request for nodes that may be down, and for other goroutines than the test's.
func TryRequest(ctx context.Context, n *harness.Node, version int16, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	conn, err := rpc.Dial(ctx, n.External, rpc.Options{ClientID: "tester"})
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	req.SetVersion(version)
	return conn.Do(ctx, req)
}

// UntilAccepted sends a request to every node until one responds with error code 0.
func UntilAccepted[R kmsg.Response](c *Cluster, version int16, req kmsg.Request, errorCode func(R) int16) (resp R) {
	c.t.Helper()
	Await(c.t, 30*time.Second, kmsg.NameForKey(req.Key()), func() error {
		for _, n := range c.Answering() {
			var responded bool
			resp, responded = Request(c.t, n, version, req).(R)
			if responded && errorCode(resp) == 0 {
				return nil
			}
		}
		return Check(false, resp)
	})
	return resp
}

// StartWriter starts an idempotent acks=all producer of rate records per second. The ids of its records begin with the tag.
func (c *Cluster) StartWriter(topic, tag string, rate int) *workload.Writer {
	c.t.Helper()
	return c.StartWriterWith(workload.WriterOptions{Topic: topic, Tag: tag, Rate: rate, Timed: true})
}

// StartWriterWith is StartWriter with all options. Seeds, File and Size have defaults.
func (c *Cluster) StartWriterWith(opt workload.WriterOptions) *workload.Writer {
	c.t.Helper()
	if opt.Seeds == nil {
		opt.Seeds = c.Bootstrap()
	}
	opt.File = cmp.Or(opt.File, filepath.Join(c.t.TempDir(), "acked"))
	opt.Size = cmp.Or(opt.Size, 200)
	w, err := workload.StartWriter(opt)
	require.NoError(c.t, err)
	c.t.Cleanup(func() { _ = w.Stop(0) }) // after a failure it would load the other tests
	return w
}

// StopWriter waits for a writer's records in flight. None of its records may have failed.
func StopWriter(t *testing.T, w *workload.Writer, limit time.Duration) {
	t.Helper()
	require.NoError(t, w.Stop(limit))
	require.Empty(t, w.Errors(), "failed writes")
}

// AckedSoFar copies the acknowledgements of a running writer to a file for Verify, and returns its path.
func AckedSoFar(t *testing.T, w *workload.Writer) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "so-far")
	require.NoError(t, w.SoFar(name))
	return name
}

// Verified is the result of `cordwood verify`.
type Verified struct {
	Acknowledged, Found, Lost, Duplicated, Reordered, UnacknowledgedPresent, Expired int
	Verdict                                                                          string
}

// RequireOK fails the test unless the verdict is ok.
func (v Verified) RequireOK(t *testing.T) {
	t.Helper()
	require.Equal(t, "ok", v.Verdict, "%+v", v)
}

// Verify compares a topic with files of acknowledgements.
func (e *Endpoint) Verify(topic string, files ...string) Verified {
	e.t.Helper()
	return e.VerifyWithin(time.Minute, topic, files...)
}

// VerifyWithin limits each step of Verify. If records are missing, it waits that long for the high watermark to reach them.
func (e *Endpoint) VerifyWithin(limit time.Duration, topic string, files ...string) (v Verified) {
	e.t.Helper()
	args := append([]string{"verify", topic, "-o", "json", "--timeout", limit.String()}, files...)
	e.CLI(args...).RequireExit(0, 20, 21).DecodeJSON(&v)
	return v
}

// StopAndVerify stops a writer, which must not have failed, and verifies its records and those in the files of earlier writers.
func (e *Endpoint) StopAndVerify(topic string, w *workload.Writer, earlier ...string) Verified {
	e.t.Helper()
	StopWriter(e.t, w, time.Minute)
	return e.Verify(topic, append(earlier, w.File)...)
}

// Writers are running writers, by topic.
type Writers map[string]*workload.Writer

// AwaitAcked waits until each writer has got n more acknowledgements.
func (writers Writers) AwaitAcked(ctx context.Context, t *testing.T, n int) {
	t.Helper()
	for topic, w := range writers {
		require.NoError(t, w.WaitAcked(ctx, n), topic)
	}
}

// Abandon stops the writers of a cluster that is down. Their records in flight have no outcome.
func (writers Writers) Abandon() {
	for _, w := range writers {
		_ = w.Stop(time.Millisecond)
	}
}
