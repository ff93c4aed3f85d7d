// Package proc runs a child process in a process group of its own, and stops it within a time limit. Local nodes are started by
// package harness instead.
package proc

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// Process is a started child process. Its methods are safe for concurrent use.
type Process struct {
	Name  string         // in errors; initially the base name of the program
	Log   string         // the file given to Start
	Stdin io.WriteCloser // open until the process exits; nil if the command had its own input

	cmd      *exec.Cmd
	exited   chan struct{}
	err      error // of cmd.Wait; valid after exited
	expected atomic.Bool
}

// Start starts cmd and appends its output to the file log. If log is empty, the output goes where cmd says.
// The caller must not call cmd.Wait, and so cannot use cmd.StdoutPipe: see StartPiped.
func Start(cmd *exec.Cmd, log string) (*Process, error) {
	p := &Process{Name: filepath.Base(cmd.Path), Log: log, cmd: cmd, exited: make(chan struct{})}
	if log != "" {
		file, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
		if err != nil {
			return nil, err
		}
		defer func() { _ = file.Close() }() // the child has its own descriptor
		cmd.Stdout, cmd.Stderr = file, file
	}
	if cmd.Stdin == nil {
		var err error
		if p.Stdin, err = cmd.StdinPipe(); err != nil {
			return nil, err
		}
	}
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	cmd.SysProcAttr.Setpgid = true
	endWithParent(cmd.SysProcAttr) // Ctrl-C does not reach another process group
	started := make(chan error)
	go p.run(started)
	if err := <-started; err != nil {
		return nil, err
	}
	return p, nil
}

// run holds its thread while the child runs, because the parent in endWithParent is the thread that started the child.
func (p *Process) run(started chan<- error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	err := p.cmd.Start()
	started <- err
	if err == nil {
		p.err = p.cmd.Wait()
		close(p.exited)
	}
}

// StartPiped starts cmd and returns its output, which includes standard error unless cmd.Stderr is set. The output ends when the
// process and all children that share it have exited. The caller closes it.
func StartPiped(cmd *exec.Cmd) (p *Process, output *os.File, err error) {
	output, w, err := os.Pipe()
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = w.Close() }() // the child has its own descriptor
	cmd.Stdout = w
	if cmd.Stderr == nil {
		cmd.Stderr = w
	}
	if p, err = Start(cmd, ""); err != nil {
		return nil, nil, errors.Join(err, output.Close())
	}
	return p, output, nil
}

// StartReady starts a program that prints a line when it is ready, and waits up to limit for that line. Later output is discarded.
// Standard error goes to that of this process.
func StartReady(cmd *exec.Cmd, limit time.Duration) (p *Process, line string, err error) {
	cmd.Stderr = os.Stderr
	p, output, err := StartPiped(cmd)
	if err != nil {
		return nil, "", err
	}
	if err = output.SetReadDeadline(time.Now().Add(limit)); err == nil {
		line, err = bufio.NewReader(output).ReadString('\n')
	}
	if err = errors.Join(err, output.SetReadDeadline(time.Time{})); err != nil {
		return nil, "", fmt.Errorf("%s printed no line: %w", p.Name, errors.Join(err, p.Kill(), output.Close()))
	}
	go func() {
		_, _ = io.Copy(io.Discard, output) // a full or closed pipe would stop the program
		_ = output.Close()
	}()
	return p, strings.TrimSpace(line), nil
}

// Pid returns the process id.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// Signal sends a signal to the process alone, and does not wait.
func (p *Process) Signal(signal syscall.Signal) error { return p.cmd.Process.Signal(signal) }

// killLimit is how long Kill waits before it reports a delay.
const killLimit = 20 * time.Second

// Kill ends the process group with SIGKILL, as a crash would, and waits for the exit.
func (p *Process) Kill() error { return p.Stop(syscall.SIGKILL, killLimit) }

// Stop sends a signal to the process group and then acts like Wait. It does nothing if the process has exited.
func (p *Process) Stop(signal syscall.Signal, limit time.Duration) error {
	p.expected.Store(true)
	if !p.Running() {
		return nil
	}
	if err := syscall.Kill(-p.Pid(), signal); err != nil && !errors.Is(err, syscall.ESRCH) {
		return fmt.Errorf("signal %s: %w", p.Name, err)
	}
	if err := p.Wait(limit); err != nil {
		return fmt.Errorf("%w after signal %q", err, signal)
	}
	return nil
}

// Wait waits for the exit. After limit it kills the process group and returns an error. Err and ExitCode tell how the process ended.
func (p *Process) Wait(limit time.Duration) error {
	p.expected.Store(true)
	select {
	case <-p.exited:
		return nil
	case <-time.After(limit):
	}
	_ = syscall.Kill(-p.Pid(), syscall.SIGKILL) // fails if it has just exited
	<-p.exited
	return fmt.Errorf("%s did not exit within %v", p.Name, limit)
}

// Exited returns a channel that is closed when the process has exited.
func (p *Process) Exited() <-chan struct{} { return p.exited }

// Running reports whether the process has not exited yet.
func (p *Process) Running() bool {
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// Err waits for the exit and returns the result of exec.Cmd.Wait.
func (p *Process) Err() error {
	<-p.exited
	return p.err
}

// ExitCode waits for the exit and returns its code, or -1 if a signal ended the process.
func (p *Process) ExitCode() int {
	<-p.exited
	return p.cmd.ProcessState.ExitCode()
}

// Fault returns an error if the process has exited, with any code, and nobody has called Kill, Stop or Wait.
func (p *Process) Fault() error {
	if p.Running() || p.expected.Load() {
		return nil
	}
	return fmt.Errorf("%s exited unexpectedly: %v", p.Name, p.cmd.ProcessState)
}

// Output returns the content of the log.
func (p *Process) Output() (string, error) {
	text, err := os.ReadFile(p.Log)
	return string(text), err
}

// Tail returns the last lines of the log, or why it cannot be read, to explain a failure.
func (p *Process) Tail(lines int) string {
	text, err := p.Output()
	if err != nil {
		return err.Error()
	}
	all := strings.Split(strings.TrimRight(text, "\n"), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}
