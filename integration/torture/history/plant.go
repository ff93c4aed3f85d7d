package history

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// ErrNoPlace means that a history has no place for an anomaly.
var ErrNoPlace = errors.New("no place for it in this history")

// Plant adds one anomaly to a generated history, at a random place. It may cause others: a client that polls past a lost record has
// also skipped it. G0 and G1c need a history with Transactions.
func Plant(kind Kind, h *History, rng *rand.Rand) error {
	do := planters[kind]
	if do == nil {
		return fmt.Errorf("plant %q: no such kind", kind)
	}
	if !do(&planter{h, rng}) {
		return fmt.Errorf("plant %s: %w", kind, ErrNoPlace)
	}
	slices.SortStableFunc(h.Ops, byEnd)
	return nil
}

var planters = map[Kind]func(*planter) bool{
	LostWrite: (*planter).lostWrite, Unseen: (*planter).unseen, LostOnNode: (*planter).lostOnNode,
	InconsistentOffsets: (*planter).inconsistentOffsets, AckOffset: (*planter).ackOffset, DirtyRead: (*planter).dirtyRead,
	CopiesDiffer: (*planter).copiesDiffer, WatermarkBack: (*planter).watermarkBack, Phantom: (*planter).phantom,
	AbortedRead: (*planter).abortedRead, PrecommittedRead: (*planter).precommittedRead, Gap: (*planter).gap,
	ShareSkipped: (*planter).shareSkipped, DeadLetterLost: (*planter).deadLetterLost, ShareStartBack: (*planter).shareStartBack,
	ShareFinishedTwice: (*planter).shareFinishedTwice, ShareLockedTwice: (*planter).shareLockedTwice,
	ShareOutOfOrder: (*planter).shareOutOfOrder,
	StaleOffset:     (*planter).staleOffset, Resurrected: (*planter).resurrected, FalseLossReport: (*planter).falseLossReport,
	Miscount: (*planter).miscount, EpochBack: (*planter).epochBack, Duplicate: (*planter).duplicate, SentTwice: (*planter).sentTwice,
	NonmonotonicPoll: (*planter).nonmonotonicPoll, PollSkip: (*planter).pollSkip,
	IntNonmonotonicPoll: (*planter).intNonmonotonicPoll, IntPollSkip: (*planter).intPollSkip,
	NonmonotonicSend: (*planter).nonmonotonicSend, IntNonmonotonicSend: (*planter).intNonmonotonicSend,
	IntSendSkip: (*planter).intSendSkip,
	G1c:         (*planter).g1c, G1cProcess: (*planter).g1cProcess, G1cRealtime: (*planter).g1cRealtime,
	G0: (*planter).g0, G0Process: (*planter).g0Process, G0Realtime: (*planter).g0Realtime,
}

type planter struct {
	h   *History
	rng *rand.Rand
}

// polledRecord is one polled record.
type polledRecord struct {
	op   *Op
	mop  *Mop
	at   int // position in mop.Poll
	seen Seen
}

// draw returns a random polled record for which fit is true.
func (p *planter) draw(fit func(s polledRecord) bool) (polledRecord, bool) {
	var all []polledRecord
	for i := range p.h.Ops {
		op := &p.h.Ops[i]
		for m := range op.Mops {
			mop := &op.Mops[m]
			for at, seen := range mop.Poll {
				if s := (polledRecord{op, mop, at, seen}); fit(s) {
					all = append(all, s)
				}
			}
		}
	}
	if len(all) == 0 {
		return polledRecord{}, false
	}
	return all[p.rng.IntN(len(all))], true
}

// sent is one sent record.
type sent struct {
	op *Op
	*Sent
}

// drawSent returns a random record that an OK operation sent and for which fit is true.
func (p *planter) drawSent(fit func(s sent) bool) (sent, bool) {
	var all []sent
	for i := range p.h.Ops {
		op := &p.h.Ops[i]
		for _, mop := range op.Mops {
			if s := (sent{op, mop.Send}); mop.Send != nil && op.Type == OK && fit(s) {
				all = append(all, s)
			}
		}
	}
	if len(all) == 0 {
		return sent{}, false
	}
	return all[p.rng.IntN(len(all))], true
}

// hide removes a value from every poll.
func (p *planter) hide(k int, v int64) {
	for i := range p.h.Ops {
		for m := range p.h.Ops[i].Mops {
			mop := &p.h.Ops[i].Mops[m]
			mop.Poll = slices.DeleteFunc(slices.Clone(mop.Poll), func(s Seen) bool { return s.Key == k && s.Value == v })
		}
	}
}

// drawBatch draws a batch for which fit is true and changes it on all replicas, or on one.
func (p *planter) drawBatch(all bool, fit func(c *Copy, i int) bool, change func(c *Copy, i int)) bool {
	type batchRef struct{ key, i int }
	var candidates []batchRef
	for k := range p.h.Header.Keys {
		for _, c := range p.h.Copies {
			if c.Key == k {
				for i := range c.Batches {
					if fit(&c, i) {
						candidates = append(candidates, batchRef{k, i})
					}
				}
				break // all replicas of a key are equal
			}
		}
	}
	if len(candidates) == 0 {
		return false
	}
	at := candidates[p.rng.IntN(len(candidates))]
	only := 1 + p.rng.IntN(p.h.Header.Nodes)
	for n := range p.h.Copies {
		if c := &p.h.Copies[n]; c.Key == at.key && (all || c.Node == only) {
			c.Batches = slices.Clone(c.Batches)
			change(c, at.i)
		}
	}
	return true
}

// tail adds operations after all others, with new values at the end of one log.
type tail struct {
	p      *planter
	key    int
	value  int64         // next value
	offset int64         // next offset
	start  time.Duration // after the end of all operations
	client int           // first unused process
}

func (p *planter) tail() *tail {
	t := &tail{p: p, key: p.rng.IntN(len(p.h.Header.Keys))}
	for _, op := range p.h.Ops {
		t.start, t.client = max(t.start, op.End+1), max(t.client, op.Process+1)
		for _, m := range op.Mops {
			if m.Send != nil && m.Send.Key == t.key {
				t.value, t.offset = max(t.value, m.Send.Value+1), max(t.offset, m.Send.Offset+1)
			}
			for _, s := range m.Poll {
				if s.Key == t.key {
					t.value, t.offset = max(t.value, s.Value+1), max(t.offset, s.Offset+1)
				}
			}
		}
	}
	t.value = max(t.value, 1)
	for _, c := range p.h.Copies {
		if c.Key == t.key {
			t.offset = max(t.offset, c.End)
		}
	}
	return t
}

// records appends n new values to all replicas of the log, and returns them as a client would poll them.
func (t *tail) records(n int) []Seen {
	var list []Seen
	for range n {
		list = append(list, Seen{Key: t.key, Value: t.value, Offset: t.offset})
		t.value++
		t.offset++
	}
	t.keep(list)
	return list
}

// keep appends records to all replicas.
func (t *tail) keep(list []Seen) {
	for i := range t.p.h.Copies {
		c := &t.p.h.Copies[i]
		if c.Key != t.key {
			continue
		}
		for _, s := range list {
			b := Batch{Base: s.Offset, Last: s.Offset, Values: []int64{s.Value}}
			if n := len(c.Batches); n > 0 {
				b.Epoch = c.Batches[n-1].Epoch
			}
			b.CRC = checksum(&b)
			c.Batches = append(slices.Clone(c.Batches), b)
			c.End, c.High = s.Offset+1, s.Offset+1
		}
	}
}

func sendOf(s Seen) Mop { return Mop{Send: &Sent{Key: s.Key, Value: s.Value, Offset: s.Offset}} }

func pollOf(list ...Seen) Mop { return Mop{Poll: list} }

// do adds an operation of a process. from and to are its start and end, in nanoseconds after all other operations.
func (t *tail) do(process, from, to int, mops ...Mop) {
	op := Op{Process: t.client + process, Type: OK, F: Txn, Start: t.start + time.Duration(from), End: t.start + time.Duration(to), Mops: mops}
	if len(mops) == 1 {
		op.F = Poll
		if mops[0].Send != nil {
			op.F = Send
		}
	}
	t.p.h.Ops = append(t.p.h.Ops, op)
}
