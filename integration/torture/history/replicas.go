package history

import (
	"cmp"
	"fmt"
	"slices"
)

// replica is a Copy with its batches by offset.
type replica struct {
	*Copy
	batches []Batch
	values  map[int64]bool // all values; built by has
}

// checkReplicas checks the logs of the nodes: each by itself, against each other, and against what clients saw.
func (c *checker) checkReplicas() {
	byKey := make([][]*replica, len(c.h.Header.Keys))
	for i := range c.h.Copies {
		cp := &c.h.Copies[i]
		batches := cp.Batches
		byBase := func(a, b Batch) int { return cmp.Compare(a.Base, b.Base) }
		if !slices.IsSortedFunc(batches, byBase) {
			batches = slices.Clone(batches)
			slices.SortStableFunc(batches, byBase)
		}
		byKey[cp.Key] = append(byKey[cp.Key], &replica{Copy: cp, batches: batches})
	}
	for k, list := range byKey {
		for _, r := range list {
			c.checkReplica(k, r)
			c.checkPolled(k, r)
			c.checkSkipped(k, r)
		}
		if c.logs[k].compact != nil {
			c.compareNewest(k, list)
		} else {
			c.comparePairs(k, list)
		}
		c.checkDurability(k, list)
	}
}

// checkReplica checks the internal consistency of one replica.
func (c *checker) checkReplica(k int, r *replica) {
	next, epoch := r.Start, int32(-1)
	gap := func(from, to int64) {
		c.addFinding(Gap, k, "", func() Example {
			return Example{Offsets: []int64{from, to}, Nodes: []int{r.Node}, Text: fmt.Sprintf(
				"the replica of %s on node %d has no batch for offsets %d to %d", c.key(k), r.Node, from, to-1)}
		})
	}
	for _, b := range r.batches {
		if b.Base > next {
			gap(next, b.Base)
		}
		if b.Epoch < epoch {
			c.addFinding(EpochBack, k, "", func() Example {
				return Example{Offsets: []int64{b.Base}, Nodes: []int{r.Node}, Text: fmt.Sprintf(
					"the replica of %s on node %d goes back from leader epoch %d to %d at offset %d", c.key(k), r.Node, epoch, b.Epoch, b.Base)}
			})
		}
		short := len(b.Offsets) > 0 && c.logs[k].compact != nil // compaction removed some
		if n := int64(len(b.Values)); !b.Control && n > 0 && n != b.Last-b.Base+1 && !short || b.Base < next && next > r.Start {
			c.addFinding(Miscount, k, "", func() Example {
				return Example{Offsets: []int64{b.Base, b.Last}, Nodes: []int{r.Node}, Text: fmt.Sprintf(
					"the replica of %s on node %d has %d records in the batch of offsets %d to %d, which follows offset %d",
					c.key(k), r.Node, n, b.Base, b.Last, next-1)}
			})
		}
		for i, v := range b.Values {
			if _, sent := c.logs[k].byValue[v]; v > 0 && !sent {
				c.addFinding(Phantom, k, "", func() Example {
					return Example{Offsets: []int64{b.offset(i)}, Values: []int64{v}, Nodes: []int{r.Node}, Text: fmt.Sprintf(
						"the replica of %s on node %d has value %d at offset %d, which no client sent", c.key(k), r.Node, v, b.offset(i))}
				})
			}
		}
		next, epoch = max(next, b.Last+1), max(epoch, b.Epoch)
	}
	if next < r.End {
		gap(next, r.End)
	}
}

// valueAt returns the value that a replica has at an offset, or 0 for a control record, a record of another client or no record.
func (r *replica) valueAt(offset int64) int64 {
	i, exact := slices.BinarySearchFunc(r.batches, offset, func(b Batch, o int64) int { return cmp.Compare(b.Base, o) })
	if !exact {
		i--
	}
	if i < 0 || offset > r.batches[i].Last || r.batches[i].Control {
		return 0
	}
	b := &r.batches[i]
	at := int(offset - b.Base)
	if len(b.Offsets) > 0 {
		at = slices.Index(b.Offsets, offset)
	}
	if at < 0 || at >= len(b.Values) {
		return 0
	}
	return b.Values[at]
}

// has reports whether a value is anywhere in a replica.
func (r *replica) has(v int64) bool {
	if r.values == nil {
		r.values = map[int64]bool{}
		for _, b := range r.batches {
			for _, x := range b.Values {
				r.values[x] = true
			}
		}
	}
	return r.values[v]
}

// checkPolled checks whether a replica has what clients polled. A poll must never return a record that can be lost, whatever acks its
// producer used.
func (c *checker) checkPolled(k int, r *replica) {
	l := c.logs[k]
	for i := range l.pairs {
		p := &l.pairs[i]
		at, v := l.slots[p.slot].offset, l.values[p.value].v
		if !p.polled || at < r.Start || at >= min(r.End, r.High) {
			continue
		}
		if stored := r.valueAt(at); stored != v && !(stored == 0 && l.replacedAt(v, at)) {
			c.addFinding(DirtyRead, k, c.rules.reportedLoss(k, c.earliestFetch(&l.values[p.value], p.by), at), func() Example {
				return Example{Ops: []int{int(p.by)}, Offsets: []int64{at}, Values: []int64{v, stored}, Nodes: []int{r.Node}, Text: fmt.Sprintf(
					"%s polled value %d of %s at offset %d, but the replica on node %d has %s there", c.op(int(p.by)), v, c.key(k), at, r.Node,
					record(stored))}
			})
		}
	}
}

func record(v int64) string {
	if v == 0 {
		return "no value of this run"
	}
	return fmt.Sprintf("value %d", v)
}

// comparePairs compares the replicas of a key below the lowest of their high watermarks, each with the first.
func (c *checker) comparePairs(k int, list []*replica) {
	if len(list) < 2 {
		return
	}
	start, high := int64(0), list[0].High
	for _, r := range list {
		start, high = max(start, r.Start), min(high, r.High, r.End)
	}
	below := func(r *replica) []Batch {
		from := slices.IndexFunc(r.batches, func(b Batch) bool { return b.Base >= start })
		if from < 0 {
			return nil
		}
		to := from
		for to < len(r.batches) && r.batches[to].Last < high {
			to++
		}
		return r.batches[from:to]
	}
	a := below(list[0])
	for _, r := range list[1:] {
		b := below(r)
		for i := range max(len(a), len(b)) {
			if i < len(a) && i < len(b) && same(a[i], b[i]) {
				continue
			}
			at := int64(0)
			if i < len(a) {
				at = a[i].Base
			}
			if i < len(b) && (i >= len(a) || b[i].Base < at) {
				at = b[i].Base
			}
			c.addFinding(CopiesDiffer, k, "", func() Example {
				return Example{Offsets: []int64{at}, Nodes: []int{list[0].Node, r.Node}, Text: fmt.Sprintf(
					"the replicas of %s on nodes %d and %d differ from offset %d on, below their high watermark %d",
					c.key(k), list[0].Node, r.Node, at, high)}
			})
			break // later differences may only follow from this one
		}
	}
}

func same(a, b Batch) bool {
	return a.Base == b.Base && a.Last == b.Last && a.Epoch == b.Epoch && a.Control == b.Control && a.CRC == b.CRC &&
		slices.Equal(a.Values, b.Values)
}
