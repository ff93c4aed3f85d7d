package proc

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const maxWait = time.Minute

func shell(script string) *exec.Cmd { return exec.Command("sh", "-c", script) }

// startPiped returns once the command has printed a line, with the rest of its output.
func startPiped(t *testing.T, cmd *exec.Cmd) (*Process, io.Reader) {
	p, output, err := StartPiped(cmd)
	require.NoError(t, err)
	t.Cleanup(func() {
		require.NoError(t, p.Kill())
		require.NoError(t, output.Close())
	})
	require.NoError(t, output.SetReadDeadline(time.Now().Add(maxWait)))
	rest := bufio.NewReader(output)
	_, err = rest.ReadString('\n')
	require.NoError(t, err)
	return p, rest
}

func TestStartAppendsToTheLogAndReportsAnUnexpectedExit(t *testing.T) {
	log := filepath.Join(t.TempDir(), "log")
	require.NoError(t, os.WriteFile(log, []byte("earlier\n"), 0o600))
	p, err := Start(shell("echo out; echo err >&2; exit 3"), log)
	require.NoError(t, err)
	require.Equal(t, 3, p.ExitCode())
	require.EqualError(t, p.Fault(), "sh exited unexpectedly: exit status 3")
	require.Equal(t, "earlier\nout\nerr", p.Tail(5))
	require.Equal(t, "err", p.Tail(1))
}

func TestStopSignalsTheWholeGroup(t *testing.T) {
	p, output := startPiped(t, shell("sh -c 'echo ready; exec sleep 100' & wait"))
	require.NoError(t, p.Stop(syscall.SIGTERM, maxWait))
	require.NoError(t, p.Fault())
	_, err := io.ReadAll(output)
	require.NoError(t, err, "the output ends with the grandchild")
}

func TestStopKillsAfterTheLimit(t *testing.T) {
	p, _ := startPiped(t, shell("trap '' TERM; echo ready; read line"))
	require.EqualError(t, p.Stop(syscall.SIGTERM, 10*time.Millisecond), `sh did not exit within 10ms after signal "terminated"`)
	require.EqualError(t, p.Err(), "signal: killed")
}

func TestStartReadyReturnsTheFirstLineAndDiscardsTheRest(t *testing.T) {
	p, line, err := StartReady(shell("echo address; head -c 1000000 /dev/zero; cat"), maxWait)
	require.NoError(t, err)
	require.Equal(t, "address", line)
	require.NoError(t, p.Stdin.Close())
	require.NoError(t, p.Wait(maxWait))
	require.NoError(t, p.Err())
}

func TestStartReadyFailsWithoutALine(t *testing.T) {
	_, _, err := StartReady(shell("exit 1"), maxWait)
	require.ErrorIs(t, err, io.EOF)
	_, _, err = StartReady(shell("read line"), 10*time.Millisecond)
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	_, _, err = StartReady(exec.Command(filepath.Join(t.TempDir(), "missing")), maxWait)
	require.ErrorIs(t, err, os.ErrNotExist)
}

func TestChildEndsWithItsParent(t *testing.T) {
	const parentVariable = "PROC_TEST_PARENT"
	if runtime.GOOS != "linux" {
		t.Skip("needs Linux")
	}
	if os.Getenv(parentVariable) != "" {
		child := shell("echo ready; exec sleep 100")
		child.Stdout = os.Stdout
		p, err := Start(child, "")
		require.NoError(t, err)
		require.NoError(t, p.Err())
		return
	}
	cmd := exec.Command(os.Args[0], "-test.run", t.Name())
	cmd.Env = append(os.Environ(), parentVariable+"=1")
	parent, output := startPiped(t, cmd)
	require.NoError(t, parent.Kill())
	_, err := io.ReadAll(output)
	require.NoError(t, err, "the output ends with the child")
}
