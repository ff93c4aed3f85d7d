package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"cordwood/integration/internal/proc"
	"cordwood/integration/systems"
)

// stopTimeout bounds a graceful stop.
const stopTimeout = 20 * time.Second

// process is one running part of a program.
type process struct {
	*proc.Process
	farewell syscall.Signal // ends it when the stage closes
}

// start starts a process, whose output goes to a file of the stage. The stage ends it if nobody else does.
func (s *stage) start(name string, command ...string) (*process, error) {
	return s.startAs(name, nil, command...)
}

// startAs starts a process as another user; nil: as this one.
func (s *stage) startAs(name string, user *syscall.Credential, command ...string) (*process, error) {
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir, cmd.Env = s.dir, append(os.Environ(), "PYTHONUNBUFFERED=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: user}
	started, err := proc.Start(cmd, filepath.Join(s.dir, name+".log"))
	if err != nil {
		return nil, err
	}
	started.Name = name
	p := &process{Process: started, farewell: syscall.SIGKILL}
	s.processes = append(s.processes, p)
	return p, nil
}

// requireOutput returns an error as long as the process has not written a text.
func (p *process) requireOutput(text string) error {
	output, err := p.Output()
	if err == nil && !strings.Contains(output, text) {
		err = fmt.Errorf("it has not said %q", text)
	}
	return err
}

// startKafka starts k in the stage's directory. The stage stops it.
func (s *stage) startKafka(ctx context.Context, k *systems.Kafka) error {
	ctx, cancel := context.WithTimeout(ctx, upLimit)
	defer cancel()
	k.Script, k.Dir = s.kafka, filepath.Join(s.dir, "kafka")
	s.after = append(s.after, k.Stop)
	_, err := k.Start(ctx)
	return err
}
