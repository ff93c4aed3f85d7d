package controller

import (
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"cordwood/logstore"
)

// Directory is the data directory state that the restore check needs besides the raft store. Only Copied, KeepMarks and AdoptionAsked
// may do disk I/O.
type Directory interface {
	// Copied reports whether the directory is a copy of the one in which this node's last process wrote.
	Copied() bool
	// Clean reports whether the last process that wrote to it, or to its original, shut down cleanly.
	Clean() bool
	// Age increases monotonically unless the directory is rolled back.
	Age() int64
	// Marks returns the latest observed state of each node's directory. Heard merges new marks, and KeepMarks persists them.
	Marks() []logstore.Mark
	Heard([]logstore.Mark)
	KeepMarks() error
	// AdoptionAsked reports whether an operator has run `cordwood node adopt`.
	AdoptionAsked() (bool, error)
	// Distrust declares that acknowledged records may be missing.
	Distrust()
}

// restoreAction is what a node does with a data directory that may be older than what the node has acknowledged.
type restoreAction int

const (
	restoreNone     restoreAction = iota // not stale: start normally
	restoreDistrust                      // use it, but trust no log in it until its leader has certified it
	restoreRejoin                        // join as a new node, reusing the partition logs
	restoreRefuse                        // another process uses the original, or a recovery has banned it
	restoreWait                          // probe again: voting now could lose committed entries
	restoreRetired                       // it was decommissioned
	restoreYield                         // adopted, but probe again: see awaitedVoters
	restoreFork                          // rejoin, and trust no leader epoch from after the fork: see restore_fork.go
	restoreDiscover                      // probe again: no other node is known, but gossip may still find one
	restoreAlone                         // restoreDistrust for the only node, whose logs no leader can certify
)

// restoreState is the input of decideRestore.
type restoreState struct {
	Self      probeResponse // Process distinguishes this node from a clone
	Copied    bool
	Clean     bool
	Adopt     bool            // an operator has run `cordwood node adopt`
	NoPeers   bool            // no other node is configured, and gossip knows none
	Alone     bool            // NoPeers, although gossip has had time to find one
	Damaged   error           // error reading the raft store; LastIndex and Voters are then unknown
	LastIndex uint64          // of raft's log on disk
	Voters    []raft.Server   // raft's newest configuration on disk
	Seen      *logstore.Mark  // latest state of this directory that any peer has reported, or nil
	Responses []probeResponse // of this round, without Forked
	Forked    []probeResponse // of the nodes with another history
}

// decideRestore decides whether a node may vote with its stored raft state, and returns the reason.
//
// The invariant is that a node neither votes in Raft nor has its logs trusted with less than it has acknowledged. A restored directory
// has lost entries and votes. Suppose that voters A and B commit entry 100 while C is down, B is restored from a backup that ends at 90,
// and A fails. B and C would elect a controller without entry 100, which could hand out the same leader epochs again.
//
// Checksums, a clean-shutdown flag or a counter in the directory cannot detect that, because the backup restores them too and is
// consistent in itself. The evidence has to come from outside the files' contents. A copy shows in the file system's identity of
// original.json (logstore/restore_original.go). A rollback in place, such as a volume snapshot, keeps that identity, but leaves the
// directory behind the mark that its peers hold (logstore.Mark). The check runs before Raft starts, and a suspect directory keeps its
// vote only if that can lose nothing: it is a copy of a cleanly stopped node and every other voter confirms that it is current, or the
// only other voter has every entry. Otherwise the node waits until the others have a leader without it, and rejoins under a new directory
// id. The exceptions are a node that has no peers to ask, and an operator's `cordwood node adopt`. In every case but the confirmed copy,
// its partition logs need certification.
//
// A rollback in place goes undetected if no reachable peer holds a later mark. Waiting for every peer would close most of that gap, but
// then no node could restart while another is down.
func decideRestore(f restoreState) (restoreAction, string) {
	for _, a := range f.allResponses() {
		otherProcess := a.Process != "" && a.Process != f.Self.Process
		if otherProcess && a.DirectoryID == f.Self.DirectoryID {
			return restoreRefuse, fmt.Sprintf("another process runs on the original of this data directory at %s; stop one of the two",
				a.RaftAddress)
		}
	}
	reason := f.reason()
	activeLeader := f.activeLeader()
	v := f.countConfirmations()
	switch f.ban() {
	case banRetired:
		return restoreRetired, "it was decommissioned"
	case banVoter:
		return restoreRefuse, "the cluster was recovered without this data directory: save what only it has with `cordwood log dump`, " +
			"then run `cordwood node reset` and start this node as a new one"
	case banMember:
		if activeLeader == "" {
			return restoreWait, "the cluster was recovered without this node"
		}
		return restoreRejoin, "the cluster was recovered without this node, and " + activeLeader
	}
	rejoinInterrupted := f.Self.ClusterID == "" && len(f.Voters) > 0 && !f.member() // only Renew clears a directory's cluster id
	rolledBack := f.rollbackEvidence() != ""
	confirmedByAll := v.others > 0 && v.confirm == v.others
	switch {
	case rejoinInterrupted:
		return restoreRejoin, "a crash interrupted an earlier rejoin"
	case f.Damaged != nil && activeLeader == "":
		return restoreWait, fmt.Sprintf("it is a copy, and %v", f.Damaged)
	case f.Damaged != nil:
		return restoreRejoin, "it is a copy, its metadata is damaged, and " + activeLeader
	case f.historyLost(), f.forkedLeader() != nil && (f.Adopt || reason != ""):
		return restoreFork, "the leader has another history"
	case reason == "":
		return restoreNone, ""
	case !rolledBack && f.Clean && confirmedByAll:
		return restoreNone, reason + ", and as new as all other voters know"
	case f.Adopt && activeLeader == "" && f.awaitedVoters() != nil:
		return restoreYield, fmt.Sprintf("nodes %v have metadata that is at least as new", f.awaitedVoters())
	case f.Adopt:
		return restoreDistrust, reason + ", and an operator has adopted it"
	case !rolledBack && v.others == 0 && f.Alone:
		return restoreAlone, reason + ", and there is no other node"
	case v.others == 1 && v.pair:
		// Nothing was committed without the other voter, and nobody can be elected without its vote.
		return restoreDistrust, reason + ", but the other voter has everything"
	case activeLeader != "":
		return restoreRejoin, reason + ", and " + activeLeader
	case !rolledBack && v.others == 0 && f.NoPeers:
		return restoreDiscover, reason
	}
	return restoreWait, reason
}

// awaitedVoters returns the nodes that an adopted directory lets go first. Otherwise a majority of older backups could elect a controller,
// and discard the topics that only the newest has. Voters start in the order of their logs' lengths, and only a bare majority does before
// there is a leader. That election needs the vote of the first, which it gives to no older log. A voter that is down delays nobody.
func (f *restoreState) awaitedVoters() []int32 {
	var ahead []int32
	var waiting, anyNewer bool
	voters := 0
	for _, s := range f.Voters {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		i := slices.IndexFunc(f.Responses, func(a probeResponse) bool { return a.serverID() == s.ID })
		if i < 0 || s.ID == f.Self.serverID() {
			continue
		}
		a := &f.Responses[i]
		index := max(a.StoredIndex, a.AppliedIndex)
		newer := index > f.LastIndex
		if newer || index == f.LastIndex && a.NodeID < f.Self.NodeID {
			ahead = append(ahead, a.NodeID)
			waiting = waiting || a.CheckingRestore
		}
		anyNewer = anyNewer || newer
	}
	if anyNewer && (waiting || len(ahead) > voters/2) {
		return ahead
	}
	return nil
}

func (f *restoreState) allResponses() []probeResponse { return slices.Concat(f.Responses, f.Forked) }

// ban returns the ban that any peer reports for this directory.
func (f *restoreState) ban() banKind {
	for _, a := range f.allResponses() {
		if a.Ban != "" {
			return a.Ban
		}
	}
	return ""
}

// member reports whether this directory is one of raft's servers.
func (f *restoreState) member() bool {
	return slices.ContainsFunc(f.Voters, func(s raft.Server) bool { return s.ID == f.Self.serverID() })
}

// reason returns why the directory may be stale, or "".
func (f *restoreState) reason() string {
	switch rollbackEvidence := f.rollbackEvidence(); {
	case rollbackEvidence != "":
		return rollbackEvidence
	case f.Copied && f.Clean:
		return "it is a copy"
	case f.Copied:
		return "it is a copy, made while the node ran"
	}
	return ""
}

// rollbackEvidence describes the later state that peers have seen of this directory, or returns "".
func (f *restoreState) rollbackEvidence() string {
	m := f.Seen
	switch {
	case m == nil || !m.Beyond(f.Self.DirectoryID, f.Self.Age, f.LastIndex):
		return ""
	case m.DirectoryID != f.Self.DirectoryID:
		return "other nodes have seen a newer data directory of this node"
	case m.Age > f.Self.Age:
		return fmt.Sprintf("other nodes have seen this directory at age %d, and it is at %d", m.Age, f.Self.Age)
	}
	return fmt.Sprintf("other nodes have seen this one with metadata up to %d, and it ends at %d", m.Index, f.LastIndex)
}

// activeLeader describes the leader among the responses, or returns "" if there is none.
func (f *restoreState) activeLeader() string {
	for _, a := range f.allResponses() {
		if a.Leader != "" && a.Leader == a.serverID() && a.Leader != f.Self.serverID() {
			return fmt.Sprintf("node %d leads the cluster", a.NodeID)
		}
	}
	return ""
}

// confirmations summarizes the responses of the other voters.
type confirmations struct {
	others   int  // voters besides this node
	confirm  int  // those that have a mark for this directory, and passed their own restore check or shut down cleanly
	original bool // one of those is not a copy itself
	pair     bool // the last of them passed its restore check and has a configuration of two voters
}

func (f *restoreState) countConfirmations() (v confirmations) {
	for _, s := range f.Voters {
		if s.Suffrage != raft.Voter || s.ID == f.Self.serverID() {
			continue
		}
		v.others++
		i := slices.IndexFunc(f.Responses, func(a probeResponse) bool { return a.serverID() == s.ID })
		if i < 0 {
			continue
		}
		a := &f.Responses[i]
		hasMark := a.Mark != nil && a.Mark.DirectoryID == f.Self.DirectoryID
		reliable := !a.CheckingRestore || a.Clean
		if hasMark && reliable {
			v.confirm++
			v.original = v.original || a.Original
		}
		v.pair = !a.CheckingRestore && a.Voters == 2
	}
	return v
}
