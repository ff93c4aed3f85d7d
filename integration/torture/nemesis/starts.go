package nemesis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"

	"cordwood/integration/harness"
)

// rebooter is a Cluster that controls the hosts of its nodes.
type rebooter interface {
	// reboot stops a node cleanly and gives its host a new boot id. If the stop is not clean, it returns an error and keeps the boot id.
	reboot(ctx context.Context, node int) error
	// failStart starts a node while one of its ports is taken, and waits for its end.
	failStart(ctx context.Context, node int) error
}

// reboot is maintenance of all hosts at once, after which a service manager needs several attempts to start each node. It destroys
// nothing, so the cluster must not report a loss.
type reboot struct{ base }

func (r *reboot) Check() error {
	if _, ok := r.s.c.(rebooter); !ok {
		return fmt.Errorf("%w: %s needs nodes that are child processes", ErrCannot, r.kind.Name)
	}
	return nil
}

func (r *reboot) Start(ctx context.Context, rng *rand.Rand) ([]int, string, error) {
	hosts, ok := r.s.c.(rebooter)
	if !ok {
		return nil, "", r.Check()
	}
	if !r.s.idle() {
		return nil, "", fmt.Errorf("%w: another fault is active", ErrCannot)
	}
	ids := r.s.reserve(r.kind.Name, r.s.c.Nodes())
	failures := 1 + rng.IntN(3)
	what := fmt.Sprintf("stopped %s cleanly, rebooted them, and let %d of the starts of each fail", formatNodes(ids), failures)
	r.deferStart(ids)
	err := each(ids, func(id int) error { return hosts.reboot(ctx, id) })
	for i := 0; i < failures && err == nil; i++ {
		err = each(ids, func(id int) error { return hosts.failStart(ctx, id) })
	}
	return ids, what, err
}

// topicAdmin is a Changes that creates and deletes topics.
type topicAdmin interface {
	createTopic(ctx context.Context, name string, replicas []int) error
	deleteTopic(ctx context.Context, name string) error
}

// fullRestart restarts nodes whose disks are full, and which have a new replica that they could not create.
type fullRestart struct{ base }

func (f *fullRestart) Check() error {
	if _, ok := f.s.c.Changes().(topicAdmin); !ok {
		return fmt.Errorf("%w: %s needs to create a topic", ErrCannot, f.kind.Name)
	}
	return f.requireDisks()
}

func (f *fullRestart) Start(ctx context.Context, rng *rand.Rand) ([]int, string, error) {
	admin, ok := f.s.c.Changes().(topicAdmin)
	if !ok {
		return nil, "", f.Check()
	}
	ids := f.s.reserve(f.kind.Name, f.s.minority(rng))
	if len(ids) == 0 {
		return nil, "", f.errNoFreeNodes()
	}
	end, how := f.s.c.Stop, "stopped"
	if rng.IntN(2) == 0 {
		end, how = f.s.c.Kill, "killed"
	}
	topic := fmt.Sprintf("torture-full-%x", rng.Uint32())
	what := fmt.Sprintf("filled the disks of %s, created a topic there, %s them and started them again", formatNodes(ids), how)

	var exited error // an error of Start would only repeat the fault, and this must end the run
	f.deferUndo("start on a full disk", func(context.Context) error { return exited })
	f.deferUndo("delete topic "+topic, func(ctx context.Context) error { return admin.deleteTopic(ctx, topic) })
	f.deferStart(ids)
	if err := f.fill(ctx, ids, rng); err != nil {
		return ids, what, err
	}
	if err := harness.Sleep(ctx, f.s.opt.Session/2); err != nil { // until a write has failed
		return ids, what, err
	}
	// Other nodes come first, so that the leader can create its log.
	replicas := append(without(f.s.c.Nodes(), ids...), ids...)
	if err := admin.createTopic(ctx, topic, replicas); err != nil {
		return ids, what, err
	}
	if err := each(ids, func(id int) error { return errors.Join(end(ctx, id), f.s.c.Start(ctx, id)) }); err != nil {
		return ids, what, err
	}
	for _, id := range ids {
		err := f.s.c.WaitReady(ctx, id)
		if err != nil && !f.s.c.Running(id) {
			exited = fmt.Errorf("node %d exited%s", id, f.lastLogLine(id))
		}
		if err != nil {
			return ids, what, err
		}
	}
	return ids, what, nil
}

// lastLogLine returns the end of a node's log after a colon, or "" if it is unknown.
func (b *base) lastLogLine(id int) string {
	reporter, ok := b.s.c.(exitReporter)
	if !ok {
		return ""
	}
	logTail, _ := reporter.Refusal(id)
	return ": " + logTail[strings.LastIndexByte(logTail, '\n')+1:]
}
