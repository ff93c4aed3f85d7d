package history

import (
	"fmt"
	"time"
)

// step is the last position of a process in a key.
type step struct {
	index int32
	op    int32
	since time.Duration // see earliestFetch
}

// consumer holds the positions of a process.
type consumer struct {
	at map[int]step // last OK poll, by key
}

// checkPolls checks the order in which each process polled, within each operation and from one to the next. A rebalance may move the
// position of a key anywhere, so each key is checked only between two rebalances that moved it.
func (c *checker) checkPolls() {
	all := map[int]*consumer{}
	keys := len(c.h.Header.Keys)
	last, seenBy := make([]step, keys), make([]int32, keys) // last record polled from a key, and the operation that did
	for k := range seenBy {
		seenBy[k] = none
	}
	for i := range c.h.Ops {
		op := &c.h.Ops[i]
		r := all[op.Process]
		if r == nil {
			r = &consumer{at: map[int]step{}}
			all[op.Process] = r
		}
		r.move(op)
		for _, mop := range op.Mops {
			for _, s := range mop.Poll {
				l := c.logs[s.Key]
				slotID, at := l.at(s.Offset, s.Value)
				if v := &l.values[l.pairs[at].value]; v.writer == int32(i) && c.h.Header.Transactions {
					c.addFinding(PrecommittedRead, s.Key, allowsLateEnd(op, LateCommit), func() Example { return c.precommitted(i, s) })
				}
				to := step{l.slots[slotID].index, int32(i), c.earliestFetch(&l.values[l.pairs[at].value], int32(i))}
				if seenBy[s.Key] != int32(i) {
					if from, ok := r.at[s.Key]; ok && op.Type == OK {
						c.checkStep(s.Key, from, to)
					}
					seenBy[s.Key] = int32(i)
				} else if !moved(op, s.Key) {
					c.checkStep(s.Key, last[s.Key], to)
				}
				last[s.Key] = to
			}
		}
		if op.Type == OK {
			for _, mop := range op.Mops {
				for _, s := range mop.Poll {
					r.at[s.Key] = last[s.Key]
				}
			}
		}
	}
}

// move forgets the positions that the consumer loses by an operation.
func (r *consumer) move(op *Op) {
	for _, k := range op.Moved {
		delete(r.at, k)
	}
	switch op.F {
	case Assign, Subscribe:
		kept := map[int]step{}
		for _, k := range op.Keys {
			if s, ok := r.at[k]; ok {
				kept[k] = s
			}
		}
		r.at = kept
	case Crash:
		*r = consumer{at: map[int]step{}}
	}
}

func moved(op *Op, key int) bool {
	for _, k := range op.Moved {
		if k == key {
			return true
		}
	}
	return false
}

// earliestFetch returns the earliest time at which a value that an operation has seen may have left the cluster. Clients prefetch, so
// that can be long before the poll, and before a loss that was reported meanwhile.
func (c *checker) earliestFetch(v *value, seenBy int32) time.Duration {
	if v.writer == none {
		return c.h.Ops[seenBy].Start
	}
	return min(c.h.Ops[seenBy].Start, c.h.Ops[v.writer].Start)
}

// checkStep checks one step of a poll. It must go to the next index.
func (c *checker) checkStep(k int, from, to step) {
	if to.index == from.index+1 {
		return
	}
	within := from.op == to.op
	kind := IntPollSkip
	switch back := to.index <= from.index; {
	case within && back:
		kind = IntNonmonotonicPoll
	case !within && back:
		kind = NonmonotonicPoll
	case !within:
		kind = PollSkip
	}
	l := c.logs[k]
	lo, hi := min(from.index, to.index), max(from.index, to.index)
	if to.index > from.index && l.allReplaced(lo+1, hi) {
		return
	}
	// A consumer whose position has expired continues at the log start. That may be behind it, if another replica has kept more.
	if l.expiredAt(l.offset(max(from.index, to.index-1)), c.h.Ops[to.op].End) {
		return
	}
	var rule string
	switch {
	case to.index > from.index:
		rule = c.skipped(k, lo+1, hi, min(c.h.Ops[from.op].Start, to.since))
	default:
		rule = c.rules.reportedLoss(k, from.since, l.offset(lo), l.offset(hi))
	}
	c.addFinding(kind, k, rule, func() Example {
		ops := []int{int(from.op), int(to.op)}
		var text string
		if within {
			ops = ops[:1]
			text = fmt.Sprintf("%s polled offset %d of %s right after offset %d",
				c.op(ops[0]), l.offset(to.index), c.key(k), l.offset(from.index))
		} else {
			text = fmt.Sprintf("%s polled offset %d of %s, after offset %d in operation %d",
				c.op(int(to.op)), l.offset(to.index), c.key(k), l.offset(from.index), from.op)
		}
		if to.index > from.index+1 {
			text += fmt.Sprintf("; known records skipped: %d, from offset %d", to.index-from.index-1, l.offset(from.index+1))
		}
		return Example{Ops: ops, Offsets: []int64{l.offset(from.index), l.offset(to.index)}, Text: text}
	})
}

// skipped returns the rule that allows a poll to skip all indexes in [lo, hi), or "". Each of them must be compacted, be known only from an
// acknowledgement and allowed to be lost, or be reported as lost by the cluster. A poll from before the loss may have passed a marker
// whose offset was reused afterwards.
func (c *checker) skipped(k int, lo, hi int32, polled time.Duration) string {
	l, rule := c.logs[k], ""
	for i := lo; i < hi; i++ {
		s := &l.slots[l.order[i]]
		for p := s.pair; p != none; p = l.pairs[p].next {
			v := &l.values[l.pairs[p].value]
			if v.writer == none {
				return ""
			}
			if l.replacedAt(v.v, s.offset) {
				continue
			}
			op := &c.h.Ops[v.writer]
			rule = c.rules.reportedLoss(k, min(op.Start, polled), s.offset)
			if rule == "" && !l.pairs[p].polled {
				rule = c.rules.allowsAcksLoss(k, op)
			}
			if rule == "" {
				return ""
			}
		}
	}
	return rule
}

func (c *checker) precommitted(i int, s Seen) Example {
	return Example{Ops: []int{i}, Offsets: []int64{s.Offset}, Values: []int64{s.Value}, Text: fmt.Sprintf(
		"%s polled value %d of %s at offset %d, which it had sent itself and not committed yet", c.op(i), s.Value, c.key(s.Key), s.Offset)}
}
