package e2e

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
)

// Result is the outcome of a command.
type Result struct {
	Stdout, Stderr string
	Code           int

	t       *testing.T
	command string
}

// CLI runs cordwood against the endpoint, for at most CommandLimit.
func (e *Endpoint) CLI(args ...string) Result {
	e.t.Helper()
	ctx, cancel := context.WithTimeout(e.t.Context(), cmp.Or(e.CommandLimit, LongWait))
	defer cancel()
	return run(e.t, e.command(ctx, args))
}

// CLIf is CLI with a formatted command line, whose arguments contain no spaces.
func (e *Endpoint) CLIf(format string, args ...any) Result {
	e.t.Helper()
	return e.CLI(strings.Fields(fmt.Sprintf(format, args...))...)
}

// Commandf prepares the command of CLIf, for a test that starts it itself. It is killed when the test ends.
func (e *Endpoint) Commandf(format string, args ...any) *exec.Cmd {
	return e.command(e.t.Context(), strings.Fields(fmt.Sprintf(format, args...)))
}

func (e *Endpoint) command(ctx context.Context, args []string) *exec.Cmd {
	if seeds := e.Seeds(); len(seeds) > 0 {
		args = append([]string{"-b", strings.Join(seeds, ",")}, args...)
	}
	cmd := exec.CommandContext(ctx, Binary(e.t), args...)
	cmd.Env = append(harness.Environment(), e.Env...)
	return cmd
}

// Exec runs another program, which must succeed. It also works during cleanup.
func Exec(t *testing.T, program string, args ...string) Result {
	t.Helper()
	return run(t, exec.Command(program, args...)).RequireExit(0)
}

func run(t *testing.T, cmd *exec.Cmd) Result {
	t.Helper()
	var stdout, stderr strings.Builder
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	require.NotNil(t, cmd.ProcessState, "%s did not start: %v", cmd, err)
	return Result{Stdout: stdout.String(), Stderr: stderr.String(), Code: cmd.ProcessState.ExitCode(), t: t, command: cmd.String()}
}

// Output returns standard output, followed by standard error.
func (r Result) Output() string { return r.Stdout + r.Stderr }

func (r Result) String() string {
	return fmt.Sprintf("%s: exit code %d\n%s", r.command, r.Code, r.Output())
}

// RequireExit fails the test unless the exit code is one of these.
func (r Result) RequireExit(codes ...int) Result {
	r.t.Helper()
	require.Contains(r.t, codes, r.Code, "%s", r)
	return r
}

// DecodeJSON decodes standard output.
func (r Result) DecodeJSON(into any) {
	r.t.Helper()
	require.NoError(r.t, json.Unmarshal([]byte(r.Stdout), into), "%s", r)
}
