package nemesis

import (
	"context"
	"fmt"
	"slices"
	"time"

	"cordwood/logstore/vfs"
)

// Cluster is what faults act on. Every call returns when its context ends, at the latest. Calls for different nodes may run
// concurrently.
type Cluster interface {
	// Nodes returns the ids in rising order. They never change.
	Nodes() []int
	// Running reports whether the node's process was started and has not ended. A paused process runs.
	Running(node int) bool
	// Kill ends the process as SIGKILL does, and waits for its end. It does nothing if the process does not run.
	Kill(ctx context.Context, node int) error
	// Start starts the process. It does not wait until the node is ready.
	Start(ctx context.Context, node int) error
	// Stop ends the process cleanly and waits for its end. On an error the process does not run either, but its end was not
	// clean.
	Stop(ctx context.Context, node int) error
	// Pause freezes the process, as SIGSTOP does.
	Pause(ctx context.Context, node int) error
	// Resume continues a paused process. It does nothing if the process is not paused.
	Resume(ctx context.Context, node int) error
	// WaitReady waits until the node serves clients.
	WaitReady(ctx context.Context, node int) error
	// View returns the state of the cluster as one of its nodes sees it, which may be slightly out of date.
	View(ctx context.Context) (View, error)
	// Settled waits until every partition has a leader, all its replicas are in sync and certified, no change is in progress, and
	// all nodes are members with the roles they had at the beginning. If ctx ends first, the error names what is missing.
	Settled(ctx context.Context) error
	// Edges returns what controls the traffic between nodes, or nil.
	Edges() Edges
	// Disks returns what reaches the nodes' disks, or nil.
	Disks() Disks
	// Changes returns what reconfigures the cluster, or nil.
	Changes() Changes
}

// Edges controls what one node sends to another, on connections and in datagrams.
type Edges interface {
	Cut(from, to int) error
	Delay(from, to int, d, jitter time.Duration) error
	Loss(from, to int, share float64) error // of datagrams, from 0 to 1
	Rate(from, to int, bytes int64) error   // per second
	Mend(from, to int) error                // undoes all of the above
}

// Disks reaches the nodes' disks.
type Disks interface {
	// LosePower kills the process and drops data that was not synced, as mode and seed decide. what describes the loss.
	LosePower(ctx context.Context, node int, mode vfs.CrashMode, seed uint64) (what string, err error)
	// SetRules replaces the rules that make disk calls of a node fail or wait. Without arguments it removes them.
	SetRules(ctx context.Context, node int, rules ...vfs.Rule) error
	// DataDir returns the node's data directory on this machine.
	DataDir(node int) string
	// Wipe gives a stopped node an empty disk.
	Wipe(ctx context.Context, node int) error
}

// Changes reconfigures a cluster. A call returns when the cluster has accepted the change, not when it is complete.
type Changes interface {
	Elect(ctx context.Context, topic string, partition int32, node int) error
	// Move gives a partition other replicas. Without replicas it cancels a move that is in progress.
	Move(ctx context.Context, topic string, partition int32, replicas []int) error
	SetConfig(ctx context.Context, topic, key, value string) error
	// Remove permanently removes a node that does not run and hosts no replica. It does nothing if the node was removed already.
	Remove(ctx context.Context, node int) error
}

// View is a cluster as one of its nodes sees it: the metadata from which faults choose their targets.
type View struct {
	Controller int // -1: unknown
	Nodes      []Member
	Partitions []Partition // by topic and number
}

// Member is a node that the cluster knows.
type Member struct {
	ID     int
	Fenced bool
	Voter  bool // Raft voter
	Rack   string
}

// Partition is one partition of a View.
type Partition struct {
	Topic     string
	ID        int32
	Internal  bool
	Leader    int // -1: none
	Replicas  []int
	ISR       []int
	Untrusted []int  // replicas that are not certified and may not vote
	Rule      string // commit rule; empty on a cluster without commit rules
	Changing  bool   // a change of its rule, durability or replicas is in progress
}

// InSession reports whether a node is a member and not fenced.
func (v View) InSession(node int) bool {
	return slices.ContainsFunc(v.Nodes, func(m Member) bool { return m.ID == node && !m.Fenced })
}

// Unsettled returns an error that names what is missing until the view is as Cluster.Settled requires, for these nodes.
func (v View) Unsettled(nodes []int) error {
	for _, id := range nodes {
		if !v.InSession(id) {
			return fmt.Errorf("node %d is fenced", id)
		}
	}
	for _, p := range v.Partitions {
		switch {
		case p.Leader < 0:
			return fmt.Errorf("%s/%d has no leader", p.Topic, p.ID)
		case p.Changing:
			return fmt.Errorf("a change of %s/%d is in progress", p.Topic, p.ID)
		}
		for _, id := range p.Replicas {
			if !slices.Contains(p.ISR, id) {
				return fmt.Errorf("node %d is not in sync in %s/%d", id, p.Topic, p.ID)
			}
			if slices.Contains(p.Untrusted, id) {
				return fmt.Errorf("node %d is not certified in %s/%d", id, p.Topic, p.ID)
			}
		}
	}
	return nil
}

// voters returns the Raft voters.
func (v View) voters() (ids []int) {
	for _, m := range v.Nodes {
		if m.Voter {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// leaders returns the nodes that lead a partition of these topics, or of any topic that is not internal if topics is empty.
func (v View) leaders(topics []string) (ids []int) {
	for _, p := range v.Partitions {
		tested := slices.Contains(topics, p.Topic) || len(topics) == 0 && !p.Internal
		if tested && p.Leader >= 0 && !slices.Contains(ids, p.Leader) {
			ids = append(ids, p.Leader)
		}
	}
	slices.Sort(ids)
	return ids
}

// replicaSets returns the replicas of every partition.
func (v View) replicaSets() (sets [][]int) {
	for _, p := range v.Partitions {
		sets = append(sets, p.Replicas)
	}
	return sets
}
