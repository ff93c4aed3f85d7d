//go:build integration

package dev

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/internal/e2e"
	"cordwood/integration/load"
)

const maxWait = 90 * time.Second

// instance is a running `cordwood dev`.
type instance struct {
	Brokers         []string
	URL, Token, Dir string

	cmd    *exec.Cmd
	tmp    string // its TMPDIR
	out    *bufio.Reader
	stderr bytes.Buffer // valid after cmd.Wait
}

func limited(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), maxWait)
	t.Cleanup(cancel)
	return ctx
}

// launch starts an instance on free ports, and does not wait for it.
func launch(t *testing.T, tmp string, args ...string) *instance {
	d := &instance{tmp: tmp, cmd: exec.Command(e2e.Binary(t), append([]string{"dev", "--port", "0", "-o", "json"}, args...)...)}
	d.cmd.Env, d.cmd.Stderr, d.cmd.WaitDelay = append(os.Environ(), "TMPDIR="+tmp), &d.stderr, time.Second
	out, err := d.cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, d.cmd.Start())
	d.out = bufio.NewReader(out)
	t.Cleanup(func() {
		if d.cmd.ProcessState == nil {
			d.stop(syscall.SIGTERM)
		}
		if t.Failed() {
			t.Log(d.stderr.String())
		}
	})
	return d
}

func (d *instance) awaitReady(t *testing.T) *instance {
	line, err := d.out.ReadBytes('\n')
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(line, d))
	return d
}

func startInstance(t *testing.T, args ...string) *instance {
	return launch(t, t.TempDir(), args...).awaitReady(t)
}

// stop returns the exit code.
func (d *instance) stop(s syscall.Signal) int {
	_ = d.cmd.Process.Signal(s)
	return d.wait()
}

func (d *instance) wait() int {
	_ = d.cmd.Wait()
	return d.cmd.ProcessState.ExitCode()
}

func requireNothingLeft(t *testing.T, tmp string) {
	e2e.Await(t, maxWait, "nothing is left in "+tmp, func() error {
		pids, err := load.ProcessesNaming(tmp)
		files, unreadable := os.ReadDir(tmp)
		return errors.Join(err, unreadable, e2e.Check(len(pids) == 0 && len(files) == 0, pids, files))
	})
}

// cli runs a command against the instance, and returns its output and exit code.
func (d *instance) cli(t *testing.T, args ...string) (string, int) {
	e := e2e.At(t)
	e.CommandLimit = maxWait
	e.Env = []string{"CORDWOOD_DEV_URL=" + d.URL, "CORDWOOD_DEV_TOKEN=" + d.Token, "CORDWOOD_BROKERS=" + strings.Join(d.Brokers, ",")}
	result := e.CLI(args...)
	return result.Output(), result.Code
}

// fault runs a subcommand of `cordwood fault` that returns one fault.
func (d *instance) fault(t *testing.T, format string, args ...any) Fault {
	t.Helper()
	out, code := d.cli(t, append([]string{"fault"}, strings.Fields(fmt.Sprintf(format, args...)+" -o json")...)...)
	require.Zero(t, code, out)
	var list FaultList
	require.NoError(t, json.Unmarshal([]byte(out), &list), out)
	require.Len(t, list.Faults, 1)
	return list.Faults[0]
}

// fired clears a fault and returns how often it has fired.
func (d *instance) fired(t *testing.T, f Fault) int {
	t.Helper()
	f = d.fault(t, "clear %d", f.ID)
	require.Empty(t, f.Failure)
	require.False(t, f.Active)
	return f.Fired
}

func (d *instance) client(t *testing.T, topic string, opts ...kgo.Opt) *kgo.Client {
	return e2e.At(t, d.Brokers...).Client(append([]kgo.Opt{
		kgo.DefaultProduceTopic(topic), kgo.AllowAutoTopicCreation(), kgo.UnknownTopicRetries(-1),
		kgo.MetadataMinAge(50 * time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
		kgo.HeartbeatInterval(50 * time.Millisecond), kgo.FetchMaxWait(100 * time.Millisecond), kgo.ProducerLinger(0),
	}, opts...)...)
}

func send(t *testing.T, c *kgo.Client, value string) (*kgo.Record, error) {
	return c.ProduceSync(limited(t), kgo.StringRecord(value)).First()
}

func mustSend(t *testing.T, c *kgo.Client, value string) *kgo.Record {
	t.Helper()
	r, err := send(t, c, value)
	require.NoError(t, err)
	return r
}

// requireLog checks all records of a topic with one partition, which c consumes from its start. Polling alone would miss extra records
// at the end.
func requireLog(t *testing.T, c *kgo.Client, topic string, want []string) {
	t.Helper()
	require.Equal(t, want, poll(t, c, len(want)))
	e2e.Await(t, maxWait, "the end offset", func() error {
		ends, err := kadm.NewClient(c).ListEndOffsets(limited(t), topic)
		return errors.Join(err, ends.Error(), e2e.Check(ends[topic][0].Offset == int64(len(want)), ends))
	})
}

// poll returns at least n values.
func poll(t *testing.T, c *kgo.Client, n int) (values []string) {
	t.Helper()
	for ctx := limited(t); len(values) < n; {
		c.PollFetches(ctx).EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
		require.NoError(t, ctx.Err(), "got only %v", values)
	}
	return values
}
