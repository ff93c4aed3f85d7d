package control

import (
	"errors"
	"slices"
	"time"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// maxItems limits the items of one command.
const maxItems = 1000

// Kind labels an election in metrics.
type Kind string

// The kinds of elections.
const (
	KindSafe       Kind = "safe"        // from ISR or ELR
	KindPreferred  Kind = "preferred"   // to the preferred replica, or one chosen by an operator
	KindRelieved   Kind = "relieved"    // a move away from a demoted node, under the ISR rule
	KindReported   Kind = "reported"    // the most complete log of a majority
	KindLastLeader Kind = "last_leader" // on the last leader's own report
	KindUnsafe     Kind = "unsafe"      // records may be lost
)

// Kinds lists all kinds of elections.
var Kinds = []Kind{KindSafe, KindPreferred, KindRelieved, KindReported, KindLastLeader, KindUnsafe}

// Proposal is one command to append through raft.
type Proposal struct {
	What    string // for logs
	Command metadata.Command
	Items   []Item // one per item of the command, in order
}

// Item describes one item of a command.
type Item struct {
	Partition record.PartitionID
	Kind      Kind  // empty: no election
	Move      *Move // that this item begins, nil for other items

	failover bool // the election replaces a failed leader
}

// propose splits items into commands of bounded size.
func propose[T any](what string, items []T, describe func(T) Item, command func([]T) metadata.Command) (out []*Proposal) {
	for batch := range slices.Chunk(items, maxItems) {
		p := &Proposal{What: what, Command: command(batch)}
		for _, i := range batch {
			p.Items = append(p.Items, describe(i))
		}
		out = append(out, p)
	}
	return out
}

// proposals turns the draft into commands, elections first.
func (d *draft) proposals() []*Proposal {
	return slices.Concat(
		elect(KindSafe, d.elect),
		propose("elect leaders by quorum", d.reported, func(e reportedElection) Item {
			return Item{Partition: e.Partition, Kind: e.kind, failover: !e.planned}
		}, func(items []reportedElection) metadata.Command {
			cmd := &metadata.ElectReported{Elections: make([]metadata.ReportedElection, len(items))}
			for i, e := range items {
				cmd.Elections[i] = e.ReportedElection
			}
			return cmd
		}),
		propose("elect leaders that may lack records", d.unsafeElect, func(e metadata.UnsafeElection) Item {
			return Item{Partition: e.Partition, Kind: KindUnsafe, failover: true}
		}, func(items []metadata.UnsafeElection) metadata.Command { return &metadata.UnsafeElect{Elections: items} }),
		propose("cancel reassignments that block an election", d.cancel, func(r metadata.Reassignment) Item {
			return Item{Partition: r.Partition}
		}, func(items []metadata.Reassignment) metadata.Command { return &metadata.Reassign{Items: items} }),
		propose("enter joint consensus", d.joint, func(j metadata.JointEntry) Item {
			return Item{Partition: j.Partition}
		}, func(items []metadata.JointEntry) metadata.Command { return &metadata.EnterJoint{Items: items} }),
		propose("add replicas to internal topics", d.reassign, func(r metadata.Reassignment) Item {
			return Item{Partition: r.Partition}
		}, func(items []metadata.Reassignment) metadata.Command { return &metadata.Reassign{Items: items} }),
		propose("upgrade the configs of internal topics", d.alter, func(c metadata.TopicConfigChange) Item {
			return Item{Partition: record.PartitionID{Topic: c.Topic}}
		}, func(items []metadata.TopicConfigChange) metadata.Command {
			return &metadata.AlterTopicConfigs{Topics: items}
		}),
		propose("depose unreachable leaders", d.depose, func(s metadata.ElectionStart) Item {
			return Item{Partition: s.Partition}
		}, func(items []metadata.ElectionStart) metadata.Command {
			return &metadata.BeginElection{Elections: items}
		}),
		elect(KindRelieved, d.demotions),
		propose("remove former leaders with slow disks from the ISR", d.shrink, func(c metadata.PartitionChange) Item {
			return Item{Partition: c.Partition}
		}, func(items []metadata.PartitionChange) metadata.Command {
			return &metadata.AlterPartitions{Changes: items}
		}),
	)
}

// elect makes elections under the ISR rule.
func elect(kind Kind, elections []metadata.Election) []*Proposal {
	return propose("elect leaders: "+string(kind), elections, func(e metadata.Election) Item {
		return Item{Partition: e.Partition, Kind: kind, failover: kind == KindSafe}
	}, func(items []metadata.Election) metadata.Command { return &metadata.Elect{Elections: items} })
}

// beginMoves ends the leaders' epochs.
func beginMoves(starts []Start, moves []*Move) []*Proposal {
	next := -1
	return propose("begin moves of leadership", starts, func(s Start) Item {
		next++
		return Item{Partition: s.Partition, Move: moves[next]}
	}, func(items []Start) metadata.Command {
		cmd := &metadata.BeginElection{Elections: make([]metadata.ElectionStart, len(items))}
		for i, s := range items {
			cmd.Elections[i] = s.ElectionStart
		}
		return cmd
	})
}

// Errors returns one error for each item: nil where it was applied. err is that of the proposal itself.
func (p *Proposal) Errors(r metadata.Result, err error) []error {
	if err == nil {
		err = r.Err
	}
	if err == nil {
		return r.Items
	}
	return slices.Repeat([]error{err}, len(p.Items))
}

// Done records the result of a proposal, one error for each item. It reports whether Next should run soon.
func (d *Reconciler) Done(p *Proposal, errs []error, now time.Time) (soon bool) {
	_, byReports := p.Command.(*metadata.ElectReported)
	for i, item := range p.Items {
		if errs[i] == nil && item.failover {
			d.noteElection(item.Partition, now)
			continue
		}
		moved := item.Kind == KindPreferred || item.Kind == KindRelieved
		soon = soon || byReports || moved // a move has ended, so the next may begin, or an election must be planned again
		rejected := errs[i] != nil && !errors.Is(errs[i], metadata.ErrOutcomeUnknown)
		if item.Move != nil && rejected && d.moves[item.Partition] == item.Move {
			delete(d.moves, item.Partition)
		}
	}
	return soon
}
