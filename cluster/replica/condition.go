package replica

import (
	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
)

// condition is a replica's health, ordered by severity.
type condition uint8

const (
	healthy      condition = iota
	applyPending           // the latest partition record is not fully applied: that failed, or the replica awaits its deletion
	damaged                // corrupt; to be repaired from the leader
	quarantined            // diverged below the high watermark; preserved until an operator intervenes
	failed                 // offline until it is repaired or the node restarts
)

// condition returns the replica's condition. The caller holds mu.
func (p *Partition) condition() condition {
	if p.failed != nil {
		return failed
	}
	if p.quarantined != "" {
		return quarantined
	}
	if _, broken := p.log.Damaged(); broken {
		return damaged
	}
	if p.applyPending {
		return applyPending
	}
	return healthy
}

// task is what a replica does for its partition.
type task uint8

const (
	toFetch  task = iota // from the leader, and to count for commits
	toReport             // its log end, for an election
	toLead
)

// may reports whether the replica's role and condition allow t. The caller holds mu.
func (p *Partition) may(t task) bool {
	switch c := p.condition(); t {
	case toFetch: // the leader would count a damaged log's fetch offset towards commits
		return p.role == partition.RoleFollow && c < damaged
	case toReport: // only in a leaderless epoch
		return p.rec != nil && p.role == partition.RoleIdle && p.rec.Leader == metadata.NoNode && c == healthy
	case toLead: // an operator may elect a quarantined replica, and a damaged log still serves its valid batches
		return c < failed
	}
	return false
}
