//go:build integration

package loops

import (
	"bufio"
	"context"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/internal/e2e"
	"cordwood/integration/internal/proc"
)

// TestKilledDemoLeavesNothingBehind kills a demo with SIGKILL while its nodes run. The next demo must remove the directories
// of both.
func TestKilledDemoLeavesNothingBehind(t *testing.T) {
	e2e.Exclusive(t, "the demo prefers fixed ports")
	tmp := t.TempDir()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	first := exec.CommandContext(ctx, e2e.Binary(t), "demo")
	first.Env = append(os.Environ(), "TMPDIR="+tmp)
	out, err := first.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, first.Start())
	lines := bufio.NewScanner(out)
	for lines.Scan() && !strings.Contains(lines.Text(), "topic demo") {
	}
	require.NoError(t, lines.Err())
	require.NoError(t, first.Process.Kill())
	_, err = io.Copy(io.Discard, out) // ends once the last child is gone
	require.NoError(t, err)
	require.Error(t, first.Wait())
	left, err := os.ReadDir(tmp)
	require.NoError(t, err)
	require.Len(t, left, 1)

	second := exec.CommandContext(ctx, e2e.Binary(t), "demo")
	second.Env = first.Env
	output, err := second.CombinedOutput()
	require.NoError(t, err, "%s", output)
	require.Contains(t, string(output), left[0].Name()+", left by a demo")
	require.Contains(t, string(output), "verdict: ok")
	left, err = os.ReadDir(tmp)
	require.NoError(t, err)
	require.Empty(t, left)
}

// TestDemoStaysForOtherPrograms starts a demo without a terminal. A program may write to a topic that does not exist yet, and reads it as a
// group at once. After SIGTERM nothing of the demo is left.
func TestDemoStaysForOtherPrograms(t *testing.T) {
	e2e.Exclusive(t, "the demo prefers fixed ports")
	tmp := t.TempDir()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	demo := exec.CommandContext(ctx, e2e.Binary(t), "demo", "--stay")
	demo.Env = append(os.Environ(), "TMPDIR="+tmp)
	process, out, err := proc.StartPiped(demo)
	require.NoError(t, err)
	var seeds, output string
	for lines := bufio.NewScanner(out); seeds == "" && lines.Scan(); {
		output += lines.Text() + "\n"
		rest, _ := strings.CutPrefix(lines.Text(), "ready for your programs: ")
		if rest != lines.Text() {
			seeds, _, _ = strings.Cut(rest, " ")
		}
	}
	require.NotEmpty(t, seeds, "%s", output)

	c := e2e.At(t, strings.Split(seeds, ",")...).Client(kgo.AllowAutoTopicCreation(), kgo.ConsumerGroup("first"),
		kgo.ConsumeTopics("new"), kgo.DefaultProduceTopic("new"))
	require.NoError(t, c.ProduceSync(ctx, kgo.StringRecord("hello")).FirstErr())
	var got []string
	c.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	require.Equal(t, []string{"hello"}, got)
	c.Close()

	require.NoError(t, process.Signal(syscall.SIGTERM))
	_, err = io.Copy(io.Discard, out) // ends once the last child is gone
	require.NoError(t, err)
	require.NoError(t, process.Err(), "exit code")
	left, err := os.ReadDir(tmp)
	require.NoError(t, err)
	require.Empty(t, left)
}

// TestCommandEndsWithItsParent plays the parent, which holds the other end of the pipe.
func TestCommandEndsWithItsParent(t *testing.T) {
	e2e.Parallel(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	child, leash, err := os.Pipe()
	require.NoError(t, err)
	defer leash.Close()
	cmd := exec.CommandContext(ctx, e2e.Binary(t), "-b", "127.0.0.1:1", "--timeout", "50s", "cluster", "info", "--leash", "3")
	cmd.ExtraFiles = []*os.File{child}
	stderr, err := cmd.StderrPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	child.Close()
	leash.Close()
	output, err := io.ReadAll(stderr)
	require.NoError(t, err)
	require.Error(t, cmd.Wait())
	require.NoError(t, ctx.Err())
	require.Contains(t, string(output), "the parent process has exited")
	require.Equal(t, 1, cmd.ProcessState.ExitCode())
}
