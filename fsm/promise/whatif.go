package promise

import (
	"fmt"
	"slices"

	"cordwood/fsm/metadata"
)

// WhatIf holds everything that decides what happens to a partition's records when nodes die: its metadata, how far each replica's log
// reaches, and the voters of the metadata log. Offsets are exclusive ends.
type WhatIf struct {
	Rule       metadata.CommitRule
	Durability metadata.Durability
	MinISR     int32
	MinCopies  int // the min.acks that acks=all waits for besides the commit; 0: none

	Leader      int32 // metadata.NoNode: none now
	LastLeader  int32 // elected last and known to have lost nothing since; else NoNode
	Replicas    []int32
	NewReplicas []int32 // empty except during a joint-quorum reassignment
	ISR, ELR    []int32
	Missing     []int32 // replicas with committed records that the leader lacks, which blocks acks=all

	LogStart      int64 // first offset that may be read
	HighWatermark int64 // what is below is committed
	RemoteEnd     int64 // what is below is in the object store; 0 if the partition is not tiered
	Copies        []Copy
	Voters        []Voter // of the metadata log; empty: assume that it has a majority
}

// Copy is what is known of one replica's log.
type Copy struct {
	ID      int32
	Start   int64 // local log start offset of a tiered partition; else 0
	End     int64 // next offset to append, or where it diverges from the leader's log; -1 unknown
	Flushed int64 // end of the prefix that is on disk; -1 unknown
	Trusted bool  // certified: it has lost no acknowledged records, so it may vote
	Alive   bool  // registered, unfenced and not shutting down: it may be elected
	Stuck   bool  // it cannot be expected to follow a leader, so it counts for no commit and no vote
}

// Voter is one voter of the metadata log.
type Voter struct {
	ID    int32
	Alive bool
}

// Fate is the outcome of a failure for a range of records.
type Fate string

// The outcomes for records when nodes fail permanently.
const (
	// FateSafe: the records are kept, and the partition elects a leader and accepts acks=all again by itself.
	FateSafe Fate = "safe"
	// FateOffline: no record is lost, but the partition accepts no writes until some of the nodes are back.
	FateOffline Fate = "offline"
	// FateLost: no surviving node has the records, or a leader without them is elected.
	FateLost Fate = "lost"
)

// Range is a run of records held by the same replicas. End is exclusive.
type Range struct {
	From, End int64
	Holders   []int32 // replicas that have all of it, by id
	OnDisk    []int32 // replicas that have all of it on disk, by id
	Committed bool
	InStore   bool // the object store has all of it
}

// Ranges splits the log wherever the holders, the flushed replicas, the commit point or the tier change, from the log start to the
// furthest known end.
func (w *WhatIf) Ranges() []Range {
	cuts := []int64{w.LogStart, w.HighWatermark, w.RemoteEnd}
	for _, c := range w.Copies {
		cuts = append(cuts, c.Start, c.End)
		if c.Start < c.Flushed && c.Flushed < c.End {
			cuts = append(cuts, c.Flushed)
		}
	}
	cuts = slices.DeleteFunc(cuts, func(at int64) bool { return at < w.LogStart })
	slices.Sort(cuts)
	cuts = slices.Compact(cuts)
	var out []Range
	for i := 1; i < len(cuts); i++ {
		r := Range{From: cuts[i-1], End: cuts[i], Holders: []int32{}, OnDisk: []int32{}, Committed: cuts[i] <= w.HighWatermark}
		r.InStore = r.End <= w.RemoteEnd
		r.Committed = r.Committed || r.InStore // also if no replica reports a high watermark
		for _, c := range w.Copies {
			if c.End < r.End || c.Start > r.From {
				continue
			}
			r.Holders = append(r.Holders, c.ID)
			if c.Flushed >= r.End {
				r.OnDisk = append(r.OnDisk, c.ID)
			}
		}
		slices.Sort(r.Holders)
		slices.Sort(r.OnDisk)
		out = append(out, r)
	}
	return out
}

// IfDown returns what happens to a range when these nodes are killed and do not come back. Where several replicas could
// be elected, it assumes the one with the fewest records.
func (w *WhatIf) IfDown(r Range, down []int32) Fate {
	left := w.left(down)
	leads := w.survives(left) || len(w.candidates(left)) > 0
	switch {
	case w.inNoTier(r):
		return FateLost
	case !leads && (r.InStore || w.heldBy(r, down)):
		return FateOffline
	case !leads || !w.keptByLeader(r, left):
		return FateLost
	case w.commits(left) && !w.lacksCopies(left):
		return FateSafe
	}
	return FateOffline
}

// inNoTier reports whether every replica has deleted a range that the metadata does not know to be uploaded, as after its rollback.
func (w *WhatIf) inNoTier(r Range) bool {
	return !r.InStore && len(w.Copies) > 0 && !slices.ContainsFunc(w.Copies, func(c Copy) bool { return c.Start <= r.From })
}

// WhyOffline explains what stops the partition from accepting writes once these nodes are down; empty when nothing does.
func (w *WhatIf) WhyOffline(down []int32) string {
	left := w.left(down)
	survives := w.survives(left)
	if !survives && !left.hasController {
		return "too few voters of the metadata log are left to elect a leader"
	}
	if !survives && len(w.candidates(left)) == 0 {
		if w.Rule.ElectBy() == metadata.RuleQuorum {
			able, all := len(w.trusted(w.Replicas, left)), len(w.Replicas)
			return fmt.Sprintf("%d of %d replicas may vote, and a leader needs %d", able, all, metadata.Majority(all))
		}
		return "no in-sync or eligible replica is left"
	}
	if id, blocked := w.blockedBy(left); blocked {
		return fmt.Sprintf("node %d has committed records that the leader lacks, and an operator must choose a log", id)
	}
	if set, need := w.belowQuorum(left); need > 0 {
		return fmt.Sprintf("%d of %d replicas are left, and a commit needs %d", len(left.among(set)), len(set), need)
	}
	if w.lacksCopies(left) {
		return fmt.Sprintf("%d of %d replicas are left, and min.acks is %d", len(left.among(w.Replicas)), len(w.Replicas), w.MinCopies)
	}
	if !w.commits(left) {
		return "too few voters of the metadata log are left to shrink the ISR"
	}
	return ""
}

// IfPowerLost returns what happens to a range when all nodes lose power now and come back. FateOffline means that the
// records are on a disk or in the store, but no replica is known to have everything, so the next leader needs an unsafe election.
func (w *WhatIf) IfPowerLost(r Range) Fate {
	switch {
	case w.inNoTier(r):
		return FateLost
	case w.Durability == metadata.DurabilityDisk && r.Committed:
		return FateSafe
	case len(r.OnDisk) > 0 || r.InStore:
		return FateOffline
	}
	return FateLost
}

// survivors are the replicas that can lead and vote once some nodes are down.
type survivors struct {
	copies        []Copy
	stuck         []Copy // alive, but not among copies
	hasController bool   // the metadata log still has a majority, so leaders are elected and dead replicas leave the ISR
}

func (w *WhatIf) left(down []int32) survivors {
	isDown := func(id int32, alive bool) bool { return !alive || slices.Contains(down, id) }
	var s survivors
	for _, c := range w.Copies {
		switch {
		case isDown(c.ID, c.Alive):
		case c.Stuck:
			s.stuck = append(s.stuck, c)
		default:
			s.copies = append(s.copies, c)
		}
	}
	voters := 0
	for _, v := range w.Voters {
		if !isDown(v.ID, v.Alive) {
			voters++
		}
	}
	s.hasController = len(w.Voters) == 0 || voters >= metadata.Majority(len(w.Voters))
	return s
}

// among returns the survivors that are in set.
func (s survivors) among(set []int32) []Copy {
	var out []Copy
	for _, c := range s.copies {
		if slices.Contains(set, c.ID) {
			out = append(out, c)
		}
	}
	return out
}

// survives reports whether the current leader survives.
func (w *WhatIf) survives(left survivors) bool { return len(left.among([]int32{w.Leader})) > 0 }

// candidates returns the replicas that the commit rule allows to be elected.
func (w *WhatIf) candidates(left survivors) []Copy {
	if !left.hasController {
		return nil
	}
	if w.Rule.ElectBy() == metadata.RuleISR {
		alive := survivors{copies: slices.Concat(left.copies, left.stuck)} // this election does not look at the logs
		if in := alive.among(w.ISR); len(in) > 0 {
			return in
		}
		return alive.among(w.ELR)
	}
	old, both := w.trusted(w.Replicas, left), slices.Concat(w.Replicas, w.NewReplicas)
	enough := len(old) >= metadata.Majority(len(w.Replicas))
	if enough && len(w.NewReplicas) > 0 {
		enough = len(w.trusted(w.NewReplicas, left)) >= metadata.Majority(len(w.NewReplicas))
	}
	if enough {
		return w.trusted(both, left)
	}
	return left.among([]int32{w.LastLeader}) // its own report is enough
}

// trusted returns the survivors of a set that may vote.
func (w *WhatIf) trusted(set []int32, left survivors) []Copy {
	return slices.DeleteFunc(left.among(set), func(c Copy) bool { return !c.Trusted })
}

// keptByLeader reports whether every possible leader has the range. Every candidate that is not stuck has what is committed:
// the election rules ensure it, whatever positions were last reported to the leader.
func (w *WhatIf) keptByLeader(r Range, left survivors) bool {
	if r.Committed {
		lacks := func(c Copy) bool { return c.Stuck && c.End < r.End }
		return r.InStore || w.survives(left) || !slices.ContainsFunc(w.candidates(left), lacks)
	}
	if w.survives(left) {
		return slices.Contains(r.Holders, w.Leader)
	}
	candidates := w.candidates(left)
	lacking := 0
	for _, c := range candidates {
		if c.End < r.End {
			lacking++
		}
	}
	if w.Rule.ElectBy() == metadata.RuleISR {
		return lacking == 0
	}
	// The most complete log of a majority is elected, so records are lost only if a majority lacks them.
	return lacking < metadata.Majority(len(w.Replicas)) && lacking < len(candidates)
}

// commits reports whether records are committed again once the surviving replicas have caught up.
func (w *WhatIf) commits(left survivors) bool {
	if _, blocked := w.blockedBy(left); blocked {
		return false
	}
	if _, need := w.belowQuorum(left); need > 0 {
		return false
	}
	if w.Rule == metadata.RuleQuorum || left.hasController {
		return true
	}
	return len(left.among(w.ISR)) == len(w.ISR) // without a controller, dead replicas stay in the ISR
}

// lacksCopies reports whether too few replicas are left for min.acks.
func (w *WhatIf) lacksCopies(left survivors) bool { return len(left.among(w.Replicas)) < w.MinCopies }

// blockedBy returns a replica of Missing that keeps blocking acks=all. Only a change of the leader lifts that, until the replica fetches.
func (w *WhatIf) blockedBy(left survivors) (id int32, blocked bool) {
	for _, id := range w.Missing {
		if w.survives(left) || slices.ContainsFunc(left.stuck, func(c Copy) bool { return c.ID == id }) {
			return id, true
		}
	}
	return metadata.NoNode, false
}

// belowQuorum returns a replica set with too few survivors for a commit, and how many a commit needs; 0 if there is no such set.
func (w *WhatIf) belowQuorum(left survivors) (set []int32, need int) {
	if w.Rule != metadata.RuleISR {
		for _, set := range [][]int32{w.Replicas, w.NewReplicas} {
			if n := metadata.WriteQuorum(len(set), w.MinISR); len(set) > 0 && len(left.among(set)) < n {
				return set, n
			}
		}
	}
	if w.Rule != metadata.RuleQuorum && len(left.among(w.Replicas)) < int(w.MinISR) {
		return w.Replicas, int(w.MinISR)
	}
	return nil, 0
}

// heldBy reports whether a replica that is not down has the range: its log is known to reach that far, or the range is
// committed and the replica is in the ISR or ELR, and not known to diverge.
func (w *WhatIf) heldBy(r Range, down []int32) bool {
	survives := func(id int32) bool { return !slices.Contains(down, id) }
	if slices.ContainsFunc(r.Holders, survives) {
		return true
	}
	byMembership := r.Committed && w.Rule.ElectBy() == metadata.RuleISR
	return byMembership && slices.ContainsFunc(slices.Concat(w.ISR, w.ELR), func(id int32) bool {
		diverges := slices.ContainsFunc(w.Copies, func(c Copy) bool { return c.ID == id && c.Stuck && c.End >= 0 })
		return survives(id) && !diverges && !slices.Contains(w.Missing, id)
	})
}
