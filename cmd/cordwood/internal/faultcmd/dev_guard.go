package faultcmd

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
)

// devGuard is a child process that cleans up if `cordwood dev` is killed. The nodes' own --leash is not enough: a paused node cannot
// react to it, and the user's command does not have one.
type devGuard struct {
	cmd  *exec.Cmd
	pipe io.WriteCloser // its standard input, which the kernel closes however this process dies
}

func startDevGuard(binary, dir string) (*devGuard, error) {
	cmd := exec.Command(binary, "dev-guard", dir)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // it must survive a signal to our group
	pipe, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	return &devGuard{cmd, pipe}, cmd.Start()
}

// watch tells the guard that a process, or a process group if pid is negative, has started or ended. Safe for concurrent use.
func (g *devGuard) watch(pid int, running bool) {
	fmt.Fprintln(g.pipe, pid, running) // one atomic write. If the guard is gone, an orderly exit still cleans up
}

// dismiss ends the guard after an orderly cleanup.
func (g *devGuard) dismiss() error {
	err := g.cmd.Process.Kill()
	_ = g.cmd.Wait() // reports the signal
	return err
}

// NewDevGuardCommand returns the dev guard command.
func NewDevGuardCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "dev-guard DIR", Short: "Clean up after a killed cordwood dev", Hidden: true, Args: cli.Takes(1, 1, "a directory"),
		RunE: func(_ *cobra.Command, args []string) error {
			for pid := range watchedAtEnd(a.In) {
				_ = syscall.Kill(pid, syscall.SIGKILL) // it may have exited
			}
			return removeAbandoned(args[0])
		},
	}
}

// watchedAtEnd reads the lines of devGuard.watch until the input ends, and returns the processes that were still running.
func watchedAtEnd(in io.Reader) map[int]bool {
	watched := map[int]bool{}
	for {
		var pid int
		var running bool
		if _, err := fmt.Fscanln(in, &pid, &running); err != nil {
			return watched
		}
		if running && (pid > 1 || pid < -1) { // 0 and -1 mean many processes to kill(2)
			watched[pid] = true
		} else {
			delete(watched, pid)
		}
	}
}

// removeAbandoned removes a temporary directory of dev, and no other. It retries, because killed nodes may write for another moment.
func removeAbandoned(dir string) (err error) {
	_, err = os.Lstat(filepath.Join(dir, DemoOwner))
	if errors.Is(err, os.ErrNotExist) || !strings.HasPrefix(filepath.Base(dir), DemoPrefix) {
		return nil
	}
	for range 50 {
		if err = os.RemoveAll(dir); err == nil {
			break
		}
		time.Sleep(cli.RetryInterval)
	}
	return err
}
