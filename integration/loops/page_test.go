//go:build integration

package loops

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/internal/proc"
)

// Kinds of code blocks that are run, by the word after the three backquotes.
const (
	blockShell = "console" // lines after "$ " go to a shell, the others are what it prints
	blockDemo  = "demo"    // the same after "demo> ", for the prompt of cordwood demo
)

// page is a page of the documentation with commands and what they print.
type page struct {
	path  string
	lines []string
}

func readPage(t *testing.T, path string) *page {
	return &page{path, strings.Split(strings.TrimSuffix(e2e.ReadFile(t, path), "\n"), "\n")}
}

// run runs every command of the page's blocks and compares what it prints, without numbers, ids and the width of columns. A line with …
// stands for any lines. With -update the page gets what is printed now, except where it has such a line that still fits.
func (p *page) run(t *testing.T, kinds map[string]func(command string) string) {
	var out, wrong []string
	kind, commands := "", 0
	for i := 0; i < len(p.lines); i++ {
		line := p.lines[i]
		out = append(out, line)
		if word, ok := strings.CutPrefix(line, "```"); ok {
			kind = ""
			if _, run := kinds[word]; run {
				kind = word
			}
			continue
		}
		command, ok := strings.CutPrefix(line, map[string]string{blockShell: "$ ", blockDemo: "demo> "}[kind])
		if kind == "" || !ok {
			continue
		}
		commands++
		end := i + 1
		for end < len(p.lines) && !strings.HasPrefix(p.lines[end], "```") && !strings.HasPrefix(p.lines[end], "$ ") &&
			!strings.HasPrefix(p.lines[end], "demo> ") {
			end++
		}
		shown := p.lines[i+1 : end]
		got := outputLines(kinds[kind](command))
		// This command changes nothing, and shows replicas that no acknowledgement has waited for.
		mayRepeat := strings.HasPrefix(command, "cordwood topic safety ")
		for deadline := time.Now().Add(10 * time.Second); mayRepeat && !samePrint(shown, got) && time.Now().Before(deadline); {
			got = outputLines(kinds[kind](command))
		}
		if same := samePrint(shown, got); same && (!*update || slices.Contains(shown, "…")) {
			out = append(out, shown...)
		} else if out = append(out, got...); !same {
			wrong = append(wrong, fmt.Sprintf("%s:%d: %s\nthe page shows:\n%s\nit prints:\n%s\n",
				p.path, i+1, command, strings.Join(shown, "\n"), strings.Join(got, "\n")))
		}
		i = end - 1
	}
	require.Positive(t, commands, "%s has no commands", p.path)
	if *update {
		require.NoError(t, os.WriteFile(p.path, []byte(strings.Join(out, "\n")+"\n"), 0o644))
		return
	}
	require.Empty(t, strings.Join(wrong, "\n"), "make readme renews the page")
}

func outputLines(output string) []string {
	output = strings.TrimRight(output, "\n")
	if output == "" {
		return nil
	}
	return strings.Split(output, "\n")
}

// changing matches what differs from run to run: ids, numbers with their unit, the log end of a dead node, and the width of columns.
var changing = regexp.MustCompile(`(ID|CLUSTER) \S+|\w+: \d+%( \w+: \d+%)*|[0-9]+(\.[0-9]+)?(µs|ms|s)?|\B-/|/-\B| +`)

func samePrint(shown, got []string) bool {
	mask := func(s string) string {
		return strings.TrimSpace(changing.ReplaceAllStringFunc(s, func(s string) string {
			switch {
			case s[0] == ' ':
				return " "
			case strings.Contains(s, "/"):
				return strings.Replace(s, "-", "#", 1)
			}
			return "#"
		}))
	}
	for i, line := range shown {
		if strings.TrimSpace(line) == "…" {
			for j := range len(got) + 1 {
				if samePrint(shown[i+1:], got[j:]) {
					return true
				}
			}
			return false
		}
		if len(got) == 0 || mask(line) != mask(got[0]) {
			return false
		}
		got = got[1:]
	}
	return len(got) == 0
}

func TestPagesAreComparedWithoutWhatChanges(t *testing.T) {
	e2e.Parallel(t)
	got := []string{"NODE  ID abc=", "1     12.5 ms", "last"}
	require.True(t, samePrint([]string{"NODE ID x", "2  7 ms", "last"}, got))
	require.True(t, samePrint([]string{"NODE ID x", "…"}, got))
	require.True(t, samePrint([]string{"…", "last"}, got))
	require.False(t, samePrint([]string{"NODE ID x", "2  7 ms"}, got))
	require.False(t, samePrint([]string{"…", "lost"}, got))
	require.False(t, samePrint(append(slices.Clone(got), "more"), got))
}

// interactiveProcess is a program driven line by line through its prompt.
type interactiveProcess struct {
	t      *testing.T
	in     io.Writer
	out    *bufio.Reader
	before string // the prompt that ends an answer
}

// startInteractive starts a program in its own process group. It ends with the test.
func startInteractive(t *testing.T, dir string, env []string, prompt string, command ...string) *interactiveProcess {
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	process, r, err := proc.StartPiped(cmd)
	require.NoError(t, err)
	t.Cleanup(func() {
		_ = in.Close() // the demo ends its nodes and removes their data
		go func() { _, _ = io.Copy(io.Discard, r) }()
		_ = process.Wait(20 * time.Second) // and then kills it
		_ = r.Close()
	})
	require.NoError(t, r.SetReadDeadline(time.Now().Add(3*time.Minute)))
	return &interactiveProcess{t, in, bufio.NewReader(r), prompt}
}

// readUntilPrompt reads until the next prompt.
func (k *interactiveProcess) readUntilPrompt() string {
	var b strings.Builder
	for !strings.HasSuffix(b.String(), k.before) {
		c, err := k.out.ReadByte()
		require.NoError(k.t, err, "%s", b.String())
		b.WriteByte(c)
	}
	return strings.ReplaceAll(strings.TrimSuffix(b.String(), k.before), "\r", "")
}

func (k *interactiveProcess) request(line string) string {
	_, err := fmt.Fprintln(k.in, line)
	require.NoError(k.t, err)
	return k.readUntilPrompt()
}

// TestEverydayWork runs the commands of docs/start/everyday.md. Each must succeed.
func TestEverydayWork(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 1, harness.Options{})
	dir := t.TempDir()
	prelude := fmt.Sprintf("cordwood() { %q -b %s \"$@\"; }\n", e2e.Binary(t), strings.Join(c.Seeds(), ","))
	readPage(t, "../../docs/start/everyday.md").run(t, map[string]func(string) string{
		blockShell: func(command string) string {
			shell := exec.CommandContext(e2e.Context(t, time.Minute), "bash", "-o", "pipefail", "-c", prelude+command)
			shell.Dir, shell.Env = dir, harness.Environment()
			var stderr strings.Builder
			shell.Stderr = &stderr
			out, err := shell.Output()
			require.NoError(t, err, "%s: %s%s", command, out, &stderr)
			return string(out)
		},
	})
}

// TestDemoPrompt follows a session with a demo in one terminal and a shell in another.
func TestDemoPrompt(t *testing.T) {
	e2e.Exclusive(t, "the demo prefers fixed ports")
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "bin"), 0o755))
	require.NoError(t, os.Symlink(e2e.Binary(t), filepath.Join(dir, "bin", "cordwood")))

	demo := startInteractive(t, dir, nil, "demo> ", "script", "-qfec", "bin/cordwood demo", "/dev/null")
	began := demo.readUntilPrompt()
	require.Contains(t, began, "verdict: ok")
	_, addresses, ok := strings.Cut(began, "kafka ")
	require.True(t, ok, "%s", began)
	addresses, _, _ = strings.Cut(addresses, "\n")
	brokers := strings.ReplaceAll(strings.TrimSpace(addresses), " ", "") // free ports where the usual ones are taken

	const prompt = "\x1e"
	env := []string{"PATH=" + filepath.Join(dir, "bin") + ":" + os.Getenv("PATH"), "CORDWOOD_BROKERS=" + brokers, "NO_COLOR=1"}
	shell := startInteractive(t, dir, env, prompt, "bash")
	readPage(t, "testdata/demo-session.md").run(t, map[string]func(string) string{
		blockShell: func(command string) string {
			return shell.request("{ " + command + "\n}; printf '\\x1e'")
		},
		blockDemo: func(command string) string {
			_, printed, _ := strings.Cut(demo.request(command), "\n") // the terminal shows what is typed
			return printed
		},
	})
}
