package fsm

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"cordwood/fsm/metadata"
)

// ErrStopped is returned for everything after an entry that this binary cannot apply. The image stays as it was.
var ErrStopped = errors.New("cannot apply the metadata log any further")

// Options are the callbacks of an FSM. They run on raft's goroutine and must not block.
type Options struct {
	// Publish receives each new image with the changes since the last one: once for a batch of entries, and once, as a Full
	// delta, for an installed snapshot. When raft starts from a snapshot, raft.NewRaft calls it before it returns.
	Publish func(*metadata.Image, metadata.Delta)
	// Fatal is called at most once, when an entry cannot be applied. The node must stop and show the error.
	Fatal func(error)
	// Progress is called during Apply and ApplyBatch, for every command and for every partition that one changes. It may be nil.
	Progress func()
}

// FSM is raft's view of the metadata. raft calls Apply, ApplyBatch, Snapshot and Restore from one goroutine. Image is safe
// for concurrent use.
type FSM struct {
	opts    Options
	state   *metadata.State                // owned by raft's goroutine
	image   atomic.Pointer[metadata.Image] // the newest published image; at or behind state
	stopped error                          // wraps ErrStopped; nil while entries can be applied, final afterwards
}

var (
	_ raft.FSM         = (*FSM)(nil)
	_ raft.BatchingFSM = (*FSM)(nil)
)

// New returns an FSM without any metadata.
func New(o Options) *FSM {
	f := &FSM{opts: o, state: metadata.NewState()}
	f.image.Store(f.state.Image())
	return f
}

// Image returns the newest published image; never nil.
func (f *FSM) Image() *metadata.Image { return f.image.Load() }

// Apply applies one entry and returns a metadata.Result.
func (f *FSM) Apply(l *raft.Log) any { return f.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch applies entries in order and publishes one image for all of them. It returns a metadata.Result for each
// command, and nil for entries that hold none.
func (f *FSM) ApplyBatch(logs []*raft.Log) []any {
	out := make([]any, len(logs))
	applied := false
	for i, l := range logs {
		if l.Type != raft.LogCommand {
			continue
		}
		r := f.step(l)
		applied = applied || f.stopped == nil
		out[i] = r
	}
	if applied {
		f.publish(f.state.Publish())
	}
	return out
}

// step applies one command. The first one that cannot be applied stops the FSM permanently.
func (f *FSM) step(l *raft.Log) metadata.Result {
	if f.stopped == nil && l.Index <= f.state.Index() {
		f.stop(fmt.Errorf("metadata log: entry %d follows entry %d", l.Index, f.state.Index()))
	}
	if f.stopped == nil {
		cmd, err := metadata.DecodeCommand(l.Data)
		if err == nil {
			return f.state.StepWithProgress(l.Index, cmd, f.opts.Progress)
		}
		f.stop(fmt.Errorf("metadata log: entry %d: %w", l.Index, err))
	}
	return metadata.Result{Index: l.Index, Err: f.stopped}
}

// Recover applies metadata.State.Recover and publishes the result. Raft must not be running.
func (f *FSM) Recover() error {
	if err := f.state.Recover(); err != nil {
		return err
	}
	f.publish(f.state.Publish())
	return nil
}

func (f *FSM) stop(cause error) {
	f.stopped = fmt.Errorf("%w: %w", ErrStopped, cause)
	if f.opts.Fatal != nil {
		f.opts.Fatal(f.stopped)
	}
}

func (f *FSM) publish(d metadata.Delta) {
	f.image.Store(d.New)
	if f.opts.Publish != nil {
		f.opts.Publish(d.New, d)
	}
}
