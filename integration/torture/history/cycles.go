package history

import (
	"fmt"
	"slices"
	"strings"
)

// search looks for one kind of cycle, whose edges may have certain reasons. A cycle that needs fewer reasons belongs to an earlier
// search.
type search struct {
	kind Kind
	why  edge
	rule string
}

// The searches without the order of writes, whose cycles are violations, and those with it.
var (
	pureSearches = []search{
		{G1c, wr, ""}, {G1cProcess, wr | process, ""}, {G1cRealtime, wr | process | realtime, ""},
	}
	wwSearches = []search{
		{G0, ww, ruleWriteOrder}, {G0Process, ww | process, ruleWriteOrder}, {G0Realtime, ww | process | realtime, ruleWriteOrder},
		{G1c, ww | wr, ruleWriteOrder}, {G1cProcess, ww | wr | process, ruleWriteOrder},
		{G1cRealtime, ww | wr | process | realtime, ruleWriteOrder},
	}
)

// checkCycles finds operations that each must have come before the other.
func (c *checker) checkCycles(withWW bool) {
	g := c.graphOf(withWW)
	reported := make([]bool, g.size())
	c.searchAll(g, pureSearches, reported)
	if withWW {
		c.searchAll(g, wwSearches, reported)
	}
}

// searchAll runs one search after another. It skips components in which an earlier search found a cycle, because it would only find
// the same cycle again with detours.
func (c *checker) searchAll(g *graph, list []search, reported []bool) {
	// A healthy history has no cycle at all, which one pass over all edge types shows.
	widest := edge(0)
	for _, s := range list {
		widest |= s.why
	}
	if len(components(g, widest)) == 0 {
		return
	}
	for _, s := range list {
		for _, part := range components(g, s.why) {
			if slices.ContainsFunc(part, func(n int32) bool { return reported[n] }) {
				continue
			}
			for _, n := range part {
				reported[n] = true
			}
			c.findCycle(g, s, shortestCycle(g, part, s.why))
		}
	}
}

// components returns the strongly connected components of more than one node. It is Tarjan's algorithm without recursion.
func components(g *graph, why edge) [][]int32 {
	size := int32(g.size())
	var (
		number  = make([]int32, size) // order of discovery from 1; 0: not discovered yet
		low     = make([]int32, size)
		onStack = make([]bool, size)
		stack   []int32
		next    int32
		found   [][]int32
	)
	type frame struct {
		node int32
		todo int // index in edges of the node's first edge
	}
	var frames []frame
	var edges []int32 // edges to follow of all frames, those of the top frame last
	enter := func(n int32) {
		next++
		number[n], low[n] = next, next
		stack, onStack[n] = append(stack, n), true
		frames = append(frames, frame{n, len(edges)})
		g.before(n, why, func(m int32, _ edge) bool {
			edges = append(edges, m)
			return true
		})
	}
	for root := range size {
		if number[root] != 0 {
			continue
		}
		enter(root)
		for len(frames) > 0 {
			top := frames[len(frames)-1]
			if len(edges) > top.todo {
				m := edges[len(edges)-1]
				edges = edges[:len(edges)-1]
				if number[m] == 0 {
					enter(m)
				} else if onStack[m] {
					low[top.node] = min(low[top.node], number[m])
				}
				continue
			}
			frames = frames[:len(frames)-1]
			if len(frames) > 0 {
				under := frames[len(frames)-1].node
				low[under] = min(low[under], low[top.node])
			}
			if low[top.node] != number[top.node] {
				continue
			}
			from := len(stack) - 1
			for stack[from] != top.node {
				from--
			}
			part := stack[from:]
			for _, n := range part {
				onStack[n] = false
			}
			if len(part) > 1 {
				found = append(found, slices.Clone(part))
			}
			stack = stack[:from]
		}
	}
	return found
}

// maxVisits bounds the search for the shortest cycle of a component once a cycle is known. A cycle in real time may span a component
// with most of the history.
const maxVisits = 4_000_000

// shortestCycle returns the cycle with the fewest operations in a component. Each node comes before the next one, and the last before
// the first. After maxVisits it returns the shortest cycle so far.
func shortestCycle(g *graph, part []int32, why edge) []int32 {
	inside := make(map[int32]bool, len(part))
	for _, n := range part {
		inside[n] = true
	}
	var best []int32
	left := maxVisits
	for _, n := range part {
		if int(n) >= g.nodes() {
			continue
		}
		found, visits := cycleFrom(g, n, why, inside, len(best))
		if found != nil {
			best = found
		}
		if left -= visits; len(best) == 2 || len(best) > 0 && left < 0 {
			break
		}
	}
	return best
}

// cycleFrom returns the shortest cycle through a node if it has fewer than bound operations; a bound of 0 is no bound. visits is the
// number of visited nodes. It is a breadth-first search in which nodes for the ends of operations cost no step.
func cycleFrom(g *graph, start int32, why edge, inside map[int32]bool, bound int) (cycle []int32, visits int) {
	after := map[int32]int32{} // by node: the one from which it was reached
	level, steps := []int32{start}, 1
	for len(level) > 0 && (bound == 0 || steps < bound) {
		var following []int32
		for len(level) > 0 {
			n := level[len(level)-1]
			level = level[:len(level)-1]
			closed := false
			g.before(n, why, func(m int32, _ edge) bool {
				if m == start {
					closed = true
					return false
				}
				if _, known := after[m]; known || !inside[m] {
					return true
				}
				after[m] = n
				if int(m) < g.nodes() {
					following = append(following, m)
				} else {
					level = append(level, m)
				}
				return true
			})
			if closed {
				cycle = []int32{start}
				for m := n; m != start; m = after[m] {
					if int(m) < g.nodes() {
						cycle = append(cycle, m)
					}
				}
				return cycle, len(after)
			}
		}
		level = following
		steps++
	}
	return nil, len(after)
}

// findCycle notes a cycle, starting at its first operation. It counts for the key of the first value that connects two operations.
func (c *checker) findCycle(g *graph, s search, cycle []int32) {
	first := slices.Index(cycle, slices.Min(cycle))
	cycle = slices.Concat(cycle[first:], cycle[:first])
	key := none
	var ops []int
	var values []int64
	var parts []string
	for i, n := range cycle {
		m := cycle[(i+1)%len(cycle)]
		text, k, v := c.reason(g, n, m, s.why)
		if k >= 0 {
			values = append(values, v)
			if key == none {
				key = int32(k)
			}
		}
		ops = append(ops, int(g.ops[n]))
		parts = append(parts, text)
	}
	c.addFinding(s.kind, int(key), s.rule, func() Example {
		l := c.logs[key]
		return Example{Ops: ops, Offsets: l.ends(&l.values[l.byValue[values[0]]]), Values: values, Text: strings.Join(parts, "; ")}
	})
}

// reason explains why node n comes before node m. key and v are the value that proves it; key is -1 if there is none.
func (c *checker) reason(g *graph, n, m int32, why edge) (text string, key int, v int64) {
	a, b := int(g.ops[n]), int(g.ops[m])
	g.before(m, why, func(before int32, is edge) bool {
		if before != n {
			return true
		}
		switch is {
		case wr:
			s := c.polledFrom(g, m, n)
			key, v = s.Key, s.Value
			text = fmt.Sprintf("%s sent value %d of %s, which %s polled", c.op(a), s.Value, c.key(s.Key), c.op(b))
		case ww:
			before, after, k := c.writtenOn(g, m, n)
			key, v = k, after
			text = fmt.Sprintf("%s sent value %d of %s, which comes before value %d of %s", c.op(a), before, c.key(k), after, c.op(b))
		case process:
			key = -1
			text = fmt.Sprintf("%s ran before operation %d of the same client", c.op(a), b)
			if a == b {
				text = c.op(a) + " did this before its next step"
			}
		}
		return false
	})
	if text == "" {
		return fmt.Sprintf("%s ended %s before %s began", c.op(a), c.h.Ops[b].Start-c.h.Ops[a].End, c.op(b)), -1, 0
	}
	return text, key, v
}

// polledFrom returns a value that node n sent and node m polled.
func (c *checker) polledFrom(g *graph, m, n int32) Seen {
	for _, mop := range c.nodeMops(g, m) {
		for _, s := range mop.Poll {
			l := c.logs[s.Key]
			if v := &l.values[l.byValue[s.Value]]; v.writer == g.ops[n] && c.nodeHas(g, n, v) {
				return s
			}
		}
	}
	panic("history: an edge of a poll without a value")
}

// writtenOn returns a value of node n, the value of node m that follows it in the log, and their key.
func (c *checker) writtenOn(g *graph, m, n int32) (before, after int64, key int) {
	for _, mop := range c.nodeMops(g, m) {
		if mop.Send == nil {
			continue
		}
		l := c.logs[mop.Send.Key]
		v := &l.values[l.byValue[mop.Send.Value]]
		if v.first < 1 {
			continue
		}
		b := &l.values[l.pairs[l.slots[l.order[v.first-1]].pair].value]
		if b.writer == g.ops[n] && c.nodeHas(g, n, b) {
			return b.v, v.v, mop.Send.Key
		}
	}
	panic("history: an edge of writes without a value")
}
