package history

import "fmt"

// missingCounter counts which acknowledged values of one process are missing on one node. They are added in the order they were sent.
type missingCounter struct {
	split   Split
	missing int  // missing values since the last one that is there
	any     bool // a value is there
}

func (h *missingCounter) add(present bool) {
	switch {
	case !present:
		h.missing++
	case h.any:
		h.split.Middle += h.missing
		h.missing = 0
	default:
		h.split.Prefix, h.missing, h.any = h.missing, 0, true
	}
}

// end returns the split. Values that are missing after the last one that is there are the postfix. If no value is there, all are.
func (h *missingCounter) end() Split {
	h.split.Postfix = h.missing
	return h.split
}

// checkSkipped finds records in a replica that clients should have received because they read further. With transactions it checks nothing,
// because a record may rightly be hidden if its transaction was aborted. A missing acknowledged record is Unseen already.
func (c *checker) checkSkipped(k int, r *replica) {
	l := c.logs[k]
	bound := l.bound()
	if bound == none || c.h.Header.Transactions {
		return
	}
	read := min(r.End, r.High, l.offset(l.values[bound].first))
	for _, b := range r.batches {
		for i, x := range b.Values {
			at := b.offset(i)
			id, sent := l.byValue[x]
			if !sent || x == 0 || at < r.Start || at >= read || l.values[id].polled || l.values[id].acked || l.replacedAt(x, at) {
				continue
			}
			writer := l.values[id].writer
			c.addFinding(Gap, k, c.rules.reportedLoss(k, c.h.Ops[writer].Start, at), func() Example {
				return Example{Ops: []int{int(writer)}, Offsets: []int64{at}, Values: []int64{x}, Nodes: []int{r.Node}, Text: fmt.Sprintf(
					"the replica of %s on node %d has value %d of operation %d at offset %d, but clients that read further never received it",
					c.key(k), r.Node, x, writer, at)}
			})
		}
	}
}

// checkDurability checks whether each replica of a key has every acknowledged value. A node that merely lags is no violation: a value at or
// above the log end offset counts as missing only if no replica has it.
func (c *checker) checkDurability(k int, list []*replica) {
	l := c.logs[k]
	for _, r := range list {
		writers := map[int]*missingCounter{}
		var order []int
		lost := false
		var f *finding
		for id := range l.values {
			v := &l.values[id]
			if !v.acked {
				continue
			}
			process := c.h.Ops[v.writer].Process
			if writers[process] == nil {
				writers[process] = &missingCounter{}
				order = append(order, process)
			}
			present := l.replaced(v) || c.isStored(k, v, r, list)
			writers[process].add(present)
			if present {
				continue
			}
			lost = true
			f = c.addFinding(LostOnNode, k, c.rules.allowsLoss(k, &c.h.Ops[v.writer], append(l.ends(v), v.ackedOffset)...), func() Example {
				e := Example{Ops: []int{int(v.writer)}, Values: []int64{v.v}, Nodes: []int{r.Node},
					Text: fmt.Sprintf("%s is missing in the replica on node %d", c.acknowledged(k, v), r.Node)}
				if v.ackedOffset >= 0 {
					e.Offsets = []int64{v.ackedOffset}
				}
				return e
			})
		}
		if !lost {
			continue
		}
		if f.Split == nil {
			f.Split = &Split{}
		}
		for _, process := range order {
			s := writers[process].end()
			f.Split.Prefix += s.Prefix
			f.Split.Middle += s.Middle
			f.Split.Postfix += s.Postfix
		}
	}
}

// isStored reports whether replica r has v or is not required to. It records a finding if v is not at its acknowledged offset.
func (c *checker) isStored(k int, v *value, r *replica, all []*replica) bool {
	at := v.ackedOffset
	if v.polled {
		at = c.logs[k].offset(v.last) // clients saw it there
	}
	belowStart := at >= 0 && at < r.Start
	tiered := c.h.Header.Topics[c.h.Header.Keys[k].Topic].Tiered
	if tiered && (belowStart || at < 0) && c.mayBeRemote(k, v, at) {
		return true
	}
	if belowStart {
		return !tiered && c.mayStartAfter(k, at)
	}
	if at >= 0 && r.valueAt(at) == v.v {
		return true
	}
	if r.has(v.v) {
		if at >= 0 && at < r.End && !v.polled {
			c.addFinding(AckOffset, k, c.rules.allowsLoss(k, &c.h.Ops[v.writer], v.ackedOffset), func() Example {
				return Example{Ops: []int{int(v.writer)}, Offsets: []int64{v.ackedOffset}, Values: []int64{v.v}, Nodes: []int{r.Node},
					Text: fmt.Sprintf("%s is elsewhere in the replica on node %d", c.acknowledged(k, v), r.Node)}
			})
		}
		return true
	}
	if at >= 0 && at < r.End {
		return false
	}
	for _, other := range all {
		if other.has(v.v) {
			return true
		}
	}
	return false
}

// mayBeRemote reports whether a value of a tiered topic is excused from being on a replica. The final read starts at the log start, so
// it returns what the object store holds. If it did not complete, the run fails for that, and the store's content is unknown.
func (c *checker) mayBeRemote(k int, v *value, at int64) bool {
	return v.readAtEnd || c.h.Unsettled != "" || at >= 0 && c.logs[k].expiredAt(at, limit)
}
