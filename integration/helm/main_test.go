//go:build integration && linux

package helm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/internal/wait"
)

const (
	chart        = "../../configs/helm/cordwood"
	secureValues = "../../configs/helm/secure.yaml"
	// workDirVariable names the directory for all files. It is set only inside the namespaces.
	workDirVariable = "HELM_TEST_DIR"
	// maxWait bounds every wait.
	maxWait = 5 * time.Minute
)

var workDir = os.Getenv(workDirVariable)

func TestMain(m *testing.M) {
	var err error
	if workDir == "" {
		err = runInNamespaces()
	} else if err = setUpNetwork(); err == nil {
		os.Exit(m.Run())
	}
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

// runInNamespaces runs this program again in new namespaces. When it exits, the kernel removes its processes, mounts and links.
func runInNamespaces() error {
	var missing error
	if os.Geteuid() != 0 {
		missing = errors.New("not root")
	}
	for _, tool := range []string{
		"helm", "etcd", "kube-apiserver", "kube-controller-manager", "prometheus", "git", "ip", "unshare", "nsenter", "chroot",
	} {
		_, err := exec.LookPath(tool)
		missing = errors.Join(missing, err)
	}
	if missing != nil {
		return fmt.Errorf("cannot test the Helm chart (see docs/develop/coverage.md): %w", missing)
	}
	dir, err := os.MkdirTemp("", "cordwood-helm-")
	if err != nil {
		return err
	}
	cmd := exec.Command("unshare", append([]string{"--net", "--mount", "--pid", "--kill-child", "--mount-proc"}, os.Args...)...)
	// Without the caller's variables, which may name a proxy, a kubeconfig or credentials.
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "KUBECONFIG=" + dir + "/kubeconfig", workDirVariable + "=" + dir}
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = os.Stdout, os.Stderr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%w; the logs are in %s", err, dir)
	}
	return os.RemoveAll(dir)
}

// setUpNetwork creates the bridge that pods attach to, and gives this process a hosts file of its own and no name server.
func setUpNetwork() error {
	for _, name := range []string{"hosts", "resolv.conf"} {
		own := filepath.Join(workDir, name)
		if err := errors.Join(os.WriteFile(own, nil, 0o644), bindMount(own, "/etc/"+name)); err != nil {
			return err
		}
	}
	return run("ip link set lo up", "ip link add pods address 02:00:00:00:00:01 type bridge",
		"ip addr add "+hostIP+"/24 dev pods", "ip link set pods up")
}

// run runs command lines, whose arguments contain no spaces, until one fails.
func run(lines ...string) error {
	for _, line := range lines {
		args := strings.Fields(line)
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", line, err, out)
		}
	}
	return nil
}

// helm runs Helm and returns its standard output. An error contains its standard error.
func helm(args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.Command("helm", args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("helm %s: %w: %s", strings.Join(args, " "), err, &stderr)
	}
	return string(out), err
}

// valuesFlag returns the flag for a file with these values.
func valuesFlag(t *testing.T, values string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "values.yaml")
	require.NoError(t, os.WriteFile(file, []byte(values), 0o644))
	return "--values=" + file
}

// eventually waits until f returns nil.
func eventually(t *testing.T, what string, f func() error) {
	t.Helper()
	require.NoError(t, wait.For(context.Background(), maxWait, 200*time.Millisecond, f), what)
}

// unless returns an error unless ok.
func unless(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}
