//go:build integration

package loops

import (
	"cmp"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// TestFirstProgramOfTheReadmeWorks runs the Go lines of the README, with the address of a node of its own.
func TestFirstProgramOfTheReadmeWorks(t *testing.T) {
	e2e.Parallel(t)
	_, code, ok := strings.Cut(e2e.ReadFile(t, "../../README.md"), "```go\n")
	require.True(t, ok, "the README has a program")
	code, _, _ = strings.Cut(code, "```")
	c := e2e.Start(t, 1, harness.Options{Settings: "topics: { auto_create: true }"})
	file := filepath.Join(t.TempDir(), "main.go")
	code = strings.ReplaceAll(code, "localhost:19092", c.Bootstrap()[0])
	require.NoError(t, os.WriteFile(file, []byte(program+"func main() {\n\tctx := context.Background()\n"+code+"}\n"), 0o644))
	cmd := exec.CommandContext(t.Context(), "go", "run", file)
	cmd.Dir = "../.."
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Equal(t, "0 hello\n", string(out))
}

const program = `package main

import (
	"context"
	"fmt"
	"log"

	"github.com/twmb/franz-go/pkg/kgo"
)

`

// TestComposeGuides runs the commands of the README and of the guides that use the compose cluster, in a compose project of its own.
// Every command must succeed and print what its page shows.
func TestComposeGuides(t *testing.T) {
	e2e.OptIn(t, "guides", "readme")
	bin := filepath.Dir(e2e.Binary(t))
	compose := cmp.Or(os.Getenv("COMPOSE"), "docker-compose")
	shell := func(command string) ([]byte, error) {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute) // also runs in cleanup
		defer cancel()
		command = strings.NewReplacer("docker-compose exec", compose+" exec -T", "docker-compose ", compose+" ").Replace(command)
		cmd := exec.CommandContext(ctx, "bash", "-o", "pipefail", "-c", command)
		cmd.Dir = "../.."
		cmd.Env = append(harness.Environment(), "PATH="+bin+":"+os.Getenv("PATH"), "COMPOSE_PROJECT_NAME=cordwood-guides",
			"CORDWOOD_PROFILE=", "MAKEFLAGS=-s --no-print-directory")
		return cmd.CombinedOutput()
	}
	removeProject := func() {
		out, err := shell("docker-compose -f docker-compose.yml -f configs/docker/compose.n4.yml down -v --timeout 1")
		require.NoError(t, err, "%s", out)
	}
	removeProject() // a run that was killed has left its topics
	t.Cleanup(removeProject)
	for _, path := range []string{"README.md", "docs/start/acks.md", "docs/start/compose.md"} {
		readPage(t, "../../"+path).run(t, map[string]func(string) string{
			blockShell: func(command string) string {
				out, err := shell(command)
				require.NoError(t, err, "%s: %s", command, out)
				return string(out)
			},
		})
	}
}
