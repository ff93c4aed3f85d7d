package controller

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"cordwood/fsm"
)

// machine is the state machine with the time at which the running apply last made progress, for the watchdog. The duration of an apply
// says nothing: a starved node needs many seconds for a batch that changes every partition. Restore is not watched: a large snapshot
// over a slow link takes its time.
type machine struct {
	*fsm.FSM
	now        func() time.Time
	onApply    func([]*raft.Log)
	progressAt atomic.Pointer[time.Time] // nil: idle
}

func newMachine(opt fsm.Options, now func() time.Time) *machine {
	m := &machine{now: now, onApply: func([]*raft.Log) {}}
	opt.Progress = m.progressed
	m.FSM = fsm.New(opt)
	return m
}

func (m *machine) progressed() { m.progressAt.Store(new(m.now())) }

// stalled returns for how long the running apply has made no progress, 0 when idle.
func (m *machine) stalled(now time.Time) time.Duration {
	if t := m.progressAt.Load(); t != nil {
		return now.Sub(*t)
	}
	return 0
}

// Apply implements raft.FSM.
func (m *machine) Apply(l *raft.Log) any { return m.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch implements raft.BatchingFSM.
func (m *machine) ApplyBatch(l []*raft.Log) []any {
	m.progressed()
	defer m.progressAt.Store(nil)
	m.onApply(l)
	return m.FSM.ApplyBatch(l)
}
