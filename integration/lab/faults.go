package lab

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cordwood/logstore/vfs"
	"cordwood/transport/client"
)

// Node states. The values are part of the JSON API.
const (
	stateRunning  = "runs"
	stateKilled   = "killed"
	statePaused   = "paused"
	stateIsolated = "cut"
	stateSlow     = "slow"
	stateDiskFull = "full"
)

// delay is what a slow node adds to everything that it sends to the others, and gets from them.
const delay = 100 * time.Millisecond

var (
	errNoEdges = errors.New("nodes can be isolated or delayed on Linux only")
	errNoRules = errors.New("the disks of these nodes cannot be filled: they run without dev_mode")
)

// Acts maps the commands of the demo prompt to the resulting node state.
var Acts = map[string]string{
	"kill": stateKilled, "start": stateRunning, "pause": statePaused, "resume": stateRunning, "cut": stateIsolated,
	"connect": stateRunning, "slow": stateSlow, "faster": stateRunning,
	"fill": stateDiskFull, "empty": stateRunning,
}

// Make puts a node into the given state, after healing its previous fault.
func (l *Lab) Make(id int, nodeState string) error {
	n := l.cluster.Node(id)
	if n == nil {
		return fmt.Errorf("there is no node %d; nodes are 1 to %d", id, len(l.cluster.Nodes))
	}
	if !slices.Contains([]string{stateRunning, stateKilled, statePaused, stateIsolated, stateSlow, stateDiskFull}, nodeState) {
		return fmt.Errorf("unknown node state %q", nodeState)
	}
	l.faultMu.Lock()
	defer l.faultMu.Unlock()
	if (nodeState == stateIsolated || nodeState == stateSlow) && l.cluster.Edges == nil {
		return errNoEdges
	}
	if nodeState == stateDiskFull && !l.cluster.Dev {
		return errNoRules
	}
	if nodeState != stateRunning && l.nodeState(id) == nodeState {
		return nil // healing it first would undo it for a moment
	}
	if err := l.cluster.Heal(n); err != nil {
		return err
	}
	event, level, err := "is back", "none", error(nil)
	switch nodeState {
	case stateRunning:
	case stateKilled:
		event, level, err = "was killed", "bad", n.Kill()
	case statePaused:
		event, level, err = "was paused", "bad", n.Pause()
	case stateIsolated:
		event, level, err = "was isolated", "bad", l.cluster.ForEachLink(n.ID, l.cluster.Edges.Cut)
	case stateDiskFull:
		event, level = "has a full disk", "bad"
		err = n.SetRules(
			vfs.Rule{Op: vfs.OpWrite, Path: "*.log", Error: "ENOSPC"}, vfs.Rule{Op: vfs.OpWrite, Path: "cordwood-reserve", Error: "ENOSPC"})
	case stateSlow:
		event, level = "is slow", "wait"
		err = l.cluster.ForEachLink(n.ID, func(from, to int) error { return l.cluster.Edges.Delay(from, to, delay, 0) })
	}
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.state.Nodes[id-1].Is = nodeState
	l.addEvent(level, "%s %s", name(id), event)
	return nil
}

// nodeState returns the state last set by Make.
func (l *Lab) nodeState(id int) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state.Nodes[id-1].Is
}

// Commit changes the commit rule of the topic.
func (l *Lab) Commit(ctx context.Context, rule string) error {
	set := []client.Setting{{Name: "commit.rule", Value: rule}}
	results, err := l.client.AlterTopics(ctx, []string{topic}, set, nil, client.ChangeOptions{})
	for _, r := range results {
		err = errors.Join(err, r.Err)
	}
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.state.Rule = rule
	l.addEvent("none", "Commit rule changed to %s", rule)
	return nil
}
