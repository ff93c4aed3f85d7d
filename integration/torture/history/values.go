package history

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// checkValues checks each value, and each offset, by itself.
func (c *checker) checkValues() {
	for k, l := range c.logs {
		bound := l.bound()
		for id := range l.values {
			v := &l.values[id]
			if v.v == 0 {
				continue // not sent by the workload
			}
			c.checkValue(k, l, v)
			if bound != none && v.committed && !v.read && v.last != none && v.last <= l.values[bound].first && !l.replaced(v) {
				c.addFinding(LostWrite, k, c.rules.allowsLoss(k, &c.h.Ops[v.writer], l.ends(v)...), func() Example {
					return c.lostWrite(k, l, v, &l.values[bound])
				})
			}
		}
		for s := range l.slots {
			if p := l.slots[s].pair; l.pairs[p].next != none {
				c.checkOffset(k, l, &l.slots[s])
			}
		}
	}
}

// bound returns the value that was read furthest in the log, by its first index, or none.
func (l *keyLog) bound() int32 {
	bound := none
	for id := range l.values {
		if v := &l.values[id]; v.read && v.v != 0 && (bound == none || l.values[bound].first < v.first) {
			bound = int32(id)
		}
	}
	return bound
}

func (c *checker) checkValue(k int, l *keyLog, v *value) {
	at := l.ends(v)
	if v.writer == none {
		c.addFinding(Phantom, k, "", func() Example {
			by := l.pairs[v.firstAt].by
			return Example{Ops: []int{int(by)}, Offsets: at[:1], Values: []int64{v.v}, Text: fmt.Sprintf(
				"%s polled value %d of %s at offset %d, which no client sent", c.op(int(by)), v.v, c.key(k), at[0])}
		})
	} else {
		c.checkSent(k, l, v, &c.h.Ops[v.writer])
	}
	if v.first != v.last {
		rule := ""
		if v.writer != none {
			rule = c.rules.allowsDuplicate(k, &c.h.Ops[v.writer], at...)
		}
		c.addFinding(Duplicate, k, rule, func() Example {
			ops := l.observers(v)
			return Example{Ops: ops, Offsets: at, Values: []int64{v.v}, Text: fmt.Sprintf(
				"value %d of %s is at offset %d (%s) and again at offset %d (%s)",
				v.v, c.key(k), at[0], c.op(ops[0]), at[1], c.op(ops[1]))}
		})
	}
}

// checkSent checks a value whose writer is known.
func (c *checker) checkSent(k int, l *keyLog, v *value, op *Op) {
	writer := int(v.writer)
	if v.read && op.Type == Fail {
		c.addFinding(AbortedRead, k, allowsLateEnd(op, LateCommit), func() Example {
			at := l.where(v, func(p pair) bool { return p.read })
			return Example{Ops: []int{writer, int(at.by)}, Offsets: []int64{l.slots[at.slot].offset}, Values: []int64{v.v}, Text: fmt.Sprintf(
				"%s failed to send value %d of %s, but %s read it at offset %d",
				c.op(writer), v.v, c.key(k), c.op(int(at.by)), l.slots[at.slot].offset)}
		})
	}
	if (v.acked || v.torn) && !v.read && !l.replaced(v) {
		rule := c.rules.allowsLoss(k, op, append(l.ends(v), v.ackedOffset)...)
		if v.torn {
			rule = ruleLateEnd
		}
		c.addFinding(Unseen, k, rule, func() Example {
			e := Example{Ops: []int{writer}, Values: []int64{v.v}, Text: c.acknowledged(k, v) + " was never read"}
			if v.ackedOffset >= 0 {
				e.Offsets = []int64{v.ackedOffset}
			}
			return e
		})
	}
	if v.committed && v.ackedOffset >= 0 && v.polled {
		if _, ackedPair := l.at(v.ackedOffset, v.v); !l.pairs[ackedPair].polled {
			at := l.where(v, func(p pair) bool { return p.polled })
			c.addFinding(AckOffset, k, c.rules.allowsLoss(k, op, v.ackedOffset, l.slots[at.slot].offset), func() Example {
				polledAt := l.slots[at.slot].offset
				return Example{Ops: []int{writer, int(at.by)}, Offsets: []int64{v.ackedOffset, polledAt}, Values: []int64{v.v},
					Text: fmt.Sprintf("%s was polled at offset %d by %s", c.acknowledged(k, v), polledAt, c.op(int(at.by)))}
			})
		}
	}
}

// acknowledged returns the beginning of a sentence about an acknowledged value: the value, its operation and its offset.
func (c *checker) acknowledged(k int, v *value) string {
	at := ""
	if v.ackedOffset >= 0 {
		at = fmt.Sprintf(" at offset %d", v.ackedOffset)
	}
	return fmt.Sprintf("value %d of %s, acknowledged to %s%s,", v.v, c.key(k), c.op(int(v.writer)), at)
}

// pairOf returns the pair of a value at an index, or an empty pair if the value is not there.
func (l *keyLog) pairOf(index int32, v *value) pair {
	if _, p := l.at(l.offset(index), v.v); p != none {
		return l.pairs[p]
	}
	return pair{by: none}
}

// where returns the first pair of a value in the log for which is returns true. There must be one.
func (l *keyLog) where(v *value, is func(pair) bool) pair {
	for i := v.first; i <= v.last; i++ {
		if p := l.pairOf(i, v); is(p) {
			return p
		}
	}
	panic(fmt.Sprintf("history: value %d has no such pair from offset %d to %d", v.v, l.offset(v.first), l.offset(v.last)))
}

// observers returns the operations that saw a value at its lowest and its highest offset.
func (l *keyLog) observers(v *value) []int {
	return []int{int(l.pairs[v.firstAt].by), int(l.pairOf(v.last, v).by)}
}

func (c *checker) lostWrite(k int, l *keyLog, v, bound *value) Example {
	at := l.offset(v.last)
	after := l.where(bound, func(p pair) bool { return p.read })
	how := "acknowledged to " + c.op(int(v.writer))
	if !v.acked {
		how = "committed by " + c.op(int(v.writer)) + " as its other values show"
	}
	return Example{
		Ops: []int{int(v.writer), int(after.by)}, Offsets: []int64{at, l.slots[after.slot].offset}, Values: []int64{v.v, bound.v},
		Text: fmt.Sprintf("value %d of %s at offset %d, %s, was never read, but %s read value %d at offset %d",
			v.v, c.key(k), at, how, c.op(int(after.by)), bound.v, l.slots[after.slot].offset),
	}
}

func (c *checker) sentTwice(s *Sent, first, second int32) Example {
	return Example{Ops: []int{int(first), int(second)}, Values: []int64{s.Value}, Text: fmt.Sprintf(
		"the workload sent value %d of %s twice, in %s and in %s", s.Value, c.key(s.Key), c.op(int(first)), c.op(int(second)))}
}

// checkOffset checks an offset with several values.
func (c *checker) checkOffset(k int, l *keyLog, s *slot) {
	var all []pair
	polled, since := 0, c.h.Ops[l.pairs[s.pair].by].Start
	for p := s.pair; p != none; p = l.pairs[p].next {
		all = append(all, l.pairs[p])
		since = min(since, c.earliestFetch(&l.values[l.pairs[p].value], l.pairs[p].by))
		if l.pairs[p].polled {
			polled++
		}
	}
	rule := c.rules.reportedLoss(k, since, s.offset)
	if polled < 2 && rule == "" {
		// The polled value is in the log. The others are known only from acknowledgements, and may be lost.
		for _, p := range all {
			if w := l.values[p.value].writer; !p.polled {
				if rule = c.rules.allowsAcksLoss(k, &c.h.Ops[w]); rule == "" {
					break
				}
			}
		}
	}
	c.addFinding(InconsistentOffsets, k, rule, func() Example {
		e := Example{Offsets: []int64{s.offset}}
		var parts []string
		slices.SortStableFunc(all, func(a, b pair) int { return cmp.Compare(a.by, b.by) })
		for _, p := range all[:min(len(all), maxExamples)] {
			v := l.values[p.value].v
			e.Ops = append(e.Ops, int(p.by))
			e.Values = append(e.Values, v)
			text := fmt.Sprintf("%s polled value %d", c.op(int(p.by)), v)
			if !p.polled {
				text = fmt.Sprintf("value %d was acknowledged to %s", v, c.op(int(p.by)))
			}
			parts = append(parts, text)
		}
		e.Text = fmt.Sprintf("offset %d of %s has several values: %s", s.offset, c.key(k), strings.Join(parts, ", "))
		return e
	})
}
