package controller

import (
	"sort"

	"github.com/hashicorp/raft"

	"cordwood/cluster/controller/internal/raftstore"
)

// A majority that was rolled back elects leaders in terms that already had one. Raft takes entries with equal index and term for equal,
// so a node that kept the lost history would go on with other metadata than its peers, and could become their controller. Partitions
// reuse leader epochs in the same way, which hides the records that only this node has.
//
// In one history a term has one leader, and so one first entry, which carries that leader's timestamp. Two different first entries of a
// term therefore prove a fork, whether or not they were committed.

// termStart identifies the first entry of a raft term.
type termStart struct {
	Term       uint64 `json:"term"`
	Index      uint64 `json:"index"`
	AppendedMS int64  `json:"appendedMs"`
}

// termStartsMax bounds the reads for one probe.
const termStartsMax = 16

// readTermStarts returns the starts of the latest terms, newest first. It ends where the log is compacted or unreadable.
func readTermStarts(store raft.LogStore) (starts []termStart, err error) {
	defer func() {
		if p := recover(); p != nil { // bbolt does so on a damaged page
			err = raftstore.Damagedf("%v", p)
		}
	}()
	read := func(index uint64) *raft.Log {
		var entry raft.Log
		if store.GetLog(index, &entry) != nil {
			return nil
		}
		return &entry
	}
	end, err := store.LastIndex()
	if err != nil {
		return nil, err
	}
	for last := read(end); last != nil && len(starts) < termStartsMax; {
		index := uint64(sort.Search(int(last.Index), func(i int) bool {
			entry := read(uint64(i))
			return entry != nil && entry.Term >= last.Term
		}))
		first, previous := read(index), read(index-1)
		if first == nil || previous == nil || previous.Term >= first.Term {
			break
		}
		starts = append(starts, termStart{Term: first.Term, Index: index, AppendedMS: first.AppendedAt.UnixMilli()})
		last = previous
	}
	return starts, nil
}

// termStarts returns what can be read of this node's term starts.
func (c *Controller) termStarts() []termStart {
	starts, err := readTermStarts(c.node.store)
	if err != nil {
		c.log.Warn("cannot read the raft log to compare it with a peer's", "err", err)
	}
	return starts
}

// forkedTerm returns a term that starts differently in the leader's log, or 0.
func (f *restoreState) forkedTerm() uint64 {
	for _, a := range f.Responses {
		for _, theirs := range a.TermStarts {
			for _, ours := range f.TermStarts {
				if ours.Term == theirs.Term && ours != theirs {
					return ours.Term
				}
			}
		}
	}
	return 0
}
