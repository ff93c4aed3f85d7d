//go:build integration && linux

package helm

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/internal/e2e"
)

// pageBlocks returns the code blocks of docs/operate/kubernetes.md and the chart's README in one language, by the heading above them.
func pageBlocks(t *testing.T, language string) map[string][]string {
	blocks, heading := map[string][]string{}, ""
	pages := e2e.ReadFile(t, repository+"/docs/operate/kubernetes.md") + e2e.ReadFile(t, repository+"/configs/helm/cordwood/README.md")
	for i, part := range strings.Split(pages, "```") {
		if isCode := i%2 == 1; isCode {
			if code, found := strings.CutPrefix(part, language+"\n"); found {
				blocks[heading] = append(blocks[heading], code)
			}
			continue
		}
		for line := range strings.Lines(part) {
			if strings.HasPrefix(line, "#") {
				heading = strings.Trim(line, "# \n")
			}
		}
	}
	return blocks
}

// follow runs a block of commands of the page, and returns what they print. All must succeed.
func (r *release) follow(heading string, block int) string {
	r.t.Helper()
	began := time.Now()
	out, err := r.try(heading, block)
	require.NoError(r.t, err)
	r.t.Logf("%s, block %d: %s", heading, block, time.Since(began).Round(time.Second))
	return out
}

// try is like follow, but may fail. Only the names of the namespace and of the host differ from the page.
func (r *release) try(heading string, block int) (string, error) {
	commands := strings.NewReplacer("-n kafka", "-n "+r.namespace, "namespace kafka", "namespace "+r.namespace,
		".kafka.svc", "."+r.namespace+".svc", "host-1", r.host).Replace(pageBlocks(r.t, "sh")[heading][block])
	ctx := e2e.Context(r.t, maxWait)
	cmd := exec.CommandContext(ctx, "bash", "-e", "-c", commands)
	if strings.Contains(commands, " -it ") { // it asks for the password in a terminal
		cmd = exec.CommandContext(ctx, "script", "-qec", commands, "/dev/null")
		keyboard, err := cmd.StdinPipe()
		require.NoError(r.t, err)
		_, err = fmt.Fprint(keyboard, r.security.Password, "\n")
		require.NoError(r.t, err)
	}
	cmd.Dir = r.dir
	cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(e2e.Binary(r.t))+":"+os.Getenv("PATH"))
	return outputOf(cmd)
}

func TestEveryBlockOfThePageIsFollowed(t *testing.T) {
	e2e.OptIn(t, "kubernetes-test", "helm-test")
	files, err := filepath.Glob("*_test.go")
	require.NoError(t, err)
	var source strings.Builder
	for _, file := range files {
		source.WriteString(e2e.ReadFile(t, file))
	}
	for heading, blocks := range pageBlocks(t, "sh") {
		for i, block := range blocks {
			isFollowed := strings.Contains(source.String(), fmt.Sprintf("(%q, %d)", heading, i))
			needsRegistry := strings.Contains(block, "docker push "+imageRepository+":"+currentTag)
			require.True(t, isFollowed || needsRegistry, "no test follows block %d of %q", i, heading)
		}
	}
}
