package faultcmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/integration/dev"
)

// As in a shell.
const (
	exitCannotExecute = 126
	exitNoCommand     = 127
	exitSignalBase    = 128
)

// commandGrace is how long a command may take to exit after a signal.
const commandGrace = 10 * time.Second

// runDevCommand runs the user's command against a cluster. The error carries its exit code.
func runDevCommand(ctx context.Context, a *cli.App, c *dev.Cluster, token string, guard *devGuard, args []string) error {
	brokers := strings.Join(c.Brokers(), ",")
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = a.In, a.Out, a.Err
	cmd.Env = append(slices.Clone(a.Environ), "KAFKA_BOOTSTRAP_SERVERS="+brokers, cli.BrokersVariable+"="+brokers, devURLVariable+"="+c.URL())
	cmd.Env = append(cmd.Env, cli.ProfileVariable+"=") // a profile is for another cluster
	if registry := c.Registry(); registry != "" {
		cmd.Env = append(cmd.Env, cli.RegistryVariable+"="+registry)
	}
	if token != "" {
		cmd.Env = append(cmd.Env, devTokenVariable+"="+token)
	}
	// A process group lets us end the command's own children too. On a terminal it would cut the command off from the keyboard.
	grouped := !cli.Terminal(a.In)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: grouped}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // under nohup, the command inherits that it is ignored
		signal.Notify(signals, syscall.SIGHUP)
	}
	defer signal.Stop(signals)
	if err := ctx.Err(); err != nil {
		return err
	}
	switch err := cmd.Start(); {
	case errors.Is(err, exec.ErrNotFound), errors.Is(err, fs.ErrNotExist):
		return &cli.Failure{Code: exitNoCommand, Err: err}
	case err != nil:
		return &cli.Failure{Code: exitCannotExecute, Err: err}
	}
	target := cmd.Process.Pid
	if grouped {
		target = -target
		defer func() { _ = syscall.Kill(target, syscall.SIGKILL) }() // the group is usually empty by then
	}
	guard.watch(target, true)
	defer guard.watch(target, false)
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	var deadline <-chan time.Time
	for {
		select {
		case err := <-exited:
			return commandResult(err)
		case err := <-c.Failed():
			fmt.Fprintln(a.Err, "cordwood dev:", cli.VisibleLines(err.Error()))
		case s := <-signals:
			if !grouped && s == os.Interrupt {
				continue // the terminal has sent it to the command too, which may be a shell or a debugger that keeps running
			}
			_ = syscall.Kill(target, s.(syscall.Signal)) // it may have just exited
			if deadline == nil {
				deadline = time.After(commandGrace)
			}
		case <-deadline:
			_ = syscall.Kill(target, syscall.SIGKILL)
		}
	}
}

// commandResult converts the result of Wait.
func commandResult(err error) error {
	var exited *exec.ExitError
	if !errors.As(err, &exited) {
		return err
	}
	code := exited.ExitCode()
	if status, ok := exited.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		code = exitSignalBase + int(status.Signal())
	}
	return cli.CommandExit(code)
}
