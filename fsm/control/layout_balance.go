package control

import (
	"cmp"
	"math"
	"slices"
	"sort"
)

// Tolerance is how far a node's load may be from its share, which is in proportion to its capacity. Balancing starts beyond it and aims at
// half of it, so that a little drift does not cause further moves.
type Tolerance struct {
	Share float64 // of the node's share
	Bytes int64   // a smaller difference in bytes is always tolerated
}

// Balance spreads partitions over racks, relieves disks that are low, and evens out bytes, replicas and preferred leaders, in that order of
// priority. Leaders are evened out within leader.racks, by which it orders all replicas.
//
// Replicas move from nodes above their share to nodes below it, so a plan copies little more than the nodes' surplus. They are
// swapped only where that leaves the bytes uneven.
//
// Unless Placement.Later counts a move, a balance of the resulting layout plans nothing.
func (l *Layout) Balance(t Tolerance) Placement {
	pl := l.balance(t)
	placement := pl.placement()
	if len(placement.Moves) > 0 {
		placement.Later.Add(pl.result().balance(t).placement().Moves...)
	}
	return placement
}

// balance repeats the phases until none improves the layout. A phase is kept only if it lowers the imbalance, which depends on the
// layout alone. So no layout recurs and the loop ends, in a layout on which another balance would discard every phase again.
func (l *Layout) balance(t Tolerance) *placer {
	b := &leveler{placer: newPlacer(l), tolerance: t}
	for improved := len(b.eligible) > 1; improved; {
		improved = false
		for _, phase := range []func(){b.repairRacks, b.relieveDisks, b.levelBytes, b.swapBytes, b.levelReplicas, b.levelPreferred} {
			if b.attempt(phase) {
				improved = true
			}
		}
	}
	return b.placer
}

func bytesOf(h *host) float64    { return float64(h.Bytes) }
func replicasOf(h *host) float64 { return float64(h.Replicas) }
func leadersOf(h *host) float64  { return float64(h.Leaders) }

// countSlack widens the tolerance of a count to the integers next to the mean.
func countSlack(slack float64) float64 { return max(slack, math.Nextafter(1, 0)) }

// leveler moves replicas for Balance.
type leveler struct {
	*placer
	tolerance Tolerance
	bySize    map[*host][]*part // what each node had when level began, smallest first
	// candidates are the partitions that may move between two nodes, smallest first. Those that no longer may are removed when they are met.
	candidates map[[2]*host][]*part
}

// extraBytes and extraReplicas are how far a node is above its share. They are negative below it.
func (b *leveler) extraBytes(h *host) float64    { return bytesOf(h) - b.meanBytes*h.weight }
func (b *leveler) extraReplicas(h *host) float64 { return replicasOf(h) - b.meanReplicas*h.weight }

// slack and replicaSlack are the tolerated distances from a node's share.
func (b *leveler) slack(h *host) float64 {
	return max(b.tolerance.Share*b.meanBytes*h.weight, float64(b.tolerance.Bytes))
}
func (b *leveler) replicaSlack(h *host) float64 { return b.tolerance.Share * b.meanReplicas * h.weight }

// bytesOff and replicasOff are how far a node is outside the tolerance, or 0.
func (b *leveler) bytesOff(h *host) float64 { return max(0, math.Abs(b.extraBytes(h))-b.slack(h)) }
func (b *leveler) replicasOff(h *host) float64 {
	return max(0, math.Abs(b.extraReplicas(h))-countSlack(b.replicaSlack(h)))
}

func (b *leveler) uneven(off func(*host) float64) bool {
	return slices.ContainsFunc(b.eligible, func(h *host) bool { return off(h) > 0 })
}

// gap is the difference in load between two nodes, adjusted for their capacities.
func gap(load func(*host) float64, src, dst *host) float64 {
	return LoadGap(load(src), src.weight, load(dst), dst.weight)
}

// LoadGap is twice the load that has to move from one node to another for both to use the same share of their capacity. Moving anything
// less brings them closer. With equal capacities it is the difference of the loads.
func LoadGap(srcLoad, srcCapacity, dstLoad, dstCapacity float64) float64 {
	return 2 * (srcLoad*dstCapacity - dstLoad*srcCapacity) / (srcCapacity + dstCapacity)
}

func (b *leveler) levelBytes() {
	if !b.uneven(b.bytesOff) {
		return
	}
	b.spreadTopics()
	b.level(bytesOf, moving(b.towardsShare))
	b.level(bytesOf, moving(b.towardsEachOther))
}

func (b *leveler) levelReplicas() {
	if !b.uneven(b.replicasOff) {
		return
	}
	b.spreadTopics()
	b.level(replicasOf, moving(b.smallest))
}

func (b *leveler) levelPreferred() {
	off := func(h *host) float64 {
		return math.Abs(leadersOf(h)-b.meanLeaders) - countSlack(b.tolerance.Share*b.meanLeaders)
	}
	due := func(p *part) bool { return p.changed() || !p.inRackOrder() }
	if slices.ContainsFunc(b.parts, due) || b.uneven(off) {
		b.levelLeaders(func(p *part) bool { return !p.Fixed })
	}
}

// relieveDisks moves replicas off the nodes whose disk is low, until they are clear of the warning. A share of the capacity does not
// ensure that: other files may fill the disk, and storage.disk_stop may be a large part of it.
func (b *leveler) relieveDisks() {
	for _, src := range b.eligible {
		if src.shortage() == 0 {
			continue
		}
		largest := largestFirst(slices.DeleteFunc(slices.Clone(b.parts), func(p *part) bool {
			return p.Bytes == 0 || !slices.Contains(p.on, src)
		}))
		for _, p := range largest {
			if p.Bytes <= -src.headroom() {
				b.moveAway(p, src)
			}
		}
		for _, p := range slices.Backward(largest) { // what remains to be freed is less than any replica that can move
			if src.headroom() < 0 {
				b.moveAway(p, src)
			}
		}
	}
}

// moveAway moves a replica to the best other node, if it may.
func (b *leveler) moveAway(p *part, src *host) {
	var best *host
	for _, dst := range b.eligible {
		if b.mayMove(p, src, dst) && (best == nil || b.pressure(p, dst) < b.pressure(p, best)) {
			best = dst
		}
	}
	if best != nil {
		p.move(src, best)
	}
}

// repairRacks moves replicas that share a rack to a less used one.
func (b *leveler) repairRacks() {
	if !b.racked {
		return // a node that has no rack yet would attract every crowded replica
	}
	for _, p := range b.parts {
		if p.Fixed || !slices.ContainsFunc(p.on, func(h *host) bool { return b.crowding(p, h, h) > 0 }) {
			continue
		}
		fullestFirst := func(x, y *host) int { return cmp.Compare(b.pressure(p, y), b.pressure(p, x)) }
		for _, src := range slices.SortedStableFunc(slices.Values(p.on), fullestFirst) {
			if dst := b.bestHost(p, src); dst != nil && dst.Welcomes(p.Bytes) && b.crowding(p, dst, src) < b.crowding(p, src, src) {
				p.move(src, dst)
			}
		}
	}
}

// surplus returns the most bytes that may move without taking either node far past its share. It is negative if they are past it already.
func (b *leveler) surplus(src, dst *host) float64 {
	return min(b.extraBytes(src)+b.slack(src)/2, b.slack(dst)/2-b.extraBytes(dst))
}

// negligible is a size below which replicas do not matter for the bytes, even if a node has its full share of them.
func (b *leveler) negligible() float64 {
	return max(1, b.slack(&host{weight: 1})/4/max(1, b.meanReplicas))
}

// spreadTopics makes the moves that even out bytes, replicas and a topic's own replicas at once. Choosing by size alone would fill a new
// node with one topic, and so with one topic's traffic.
func (b *leveler) spreadTopics() {
	for _, topic := range b.topics {
		held := map[*host]int{}
		for _, p := range topic {
			for _, h := range p.on {
				held[h]++
			}
		}
		for moved := true; moved; {
			moved = false
			for _, p := range topic {
				if src, dst := b.spreading(p, held); src != nil {
					p.move(src, dst)
					held[src]--
					held[dst]++
					moved = true
				}
			}
		}
	}
}

// spreading returns the move of p between the nodes that differ most in held, for their capacities, or nil.
func (b *leveler) spreading(p *part, held map[*host]int) (from, to *host) {
	widest := 1.0
	heldBy := func(h *host) float64 { return float64(held[h]) }
	for _, src := range p.on {
		if b.extraReplicas(src) < 1 || !slices.Contains(p.settled, src) {
			continue
		}
		for _, dst := range b.eligible {
			if b.extraReplicas(dst) > -1 || float64(p.Bytes) > max(0, b.surplus(src, dst)) {
				continue
			}
			width := gap(heldBy, src, dst)
			better := width > widest || width == widest && from != nil && gap(bytesOf, src, dst) > gap(bytesOf, from, to)
			if better && b.mayLevel(p, src, dst) {
				from, to, widest = src, dst, width
			}
		}
	}
	return from, to
}

// moving returns a step for level that moves the replica which pick finds.
func moving(pick func(src, dst *host) *part) func(src, dst *host) bool {
	return func(src, dst *host) bool {
		p := pick(src, dst)
		if p != nil {
			p.move(src, dst)
		}
		return p != nil
	}
}

// level repeatedly shifts load between the two nodes that are furthest apart, of those for which shift succeeds.
func (b *leveler) level(load func(*host) float64, shift func(src, dst *host) bool) {
	b.bySize, b.candidates = map[*host][]*part{}, map[[2]*host][]*part{}
	for _, p := range slices.Backward(largestFirst(b.parts)) {
		for _, h := range p.on {
			b.bySize[h] = append(b.bySize[h], p)
		}
	}
	hosts := slices.Clone(b.eligible)
	step := func() bool {
		slices.SortStableFunc(hosts, func(x, y *host) int { return cmp.Compare(load(x)/x.weight, load(y)/y.weight) })
		for i, src := range slices.Backward(hosts) {
			for _, dst := range hosts[:i] {
				if shift(src, dst) {
					return true
				}
			}
		}
		return false
	}
	for step() { // it ends, because every replica moves at most once
	}
}

// towardsShare picks a replica that brings both nodes closer to their shares. Its size is such that dst reaches its share of replicas too.
func (b *leveler) towardsShare(src, dst *host) *part {
	over, under := b.extraBytes(src), -b.extraBytes(dst)
	if min(over, under) <= 0 || over <= b.slack(src)/2 && under <= b.slack(dst)/2 {
		return nil
	}
	return b.closest(src, dst, under/max(1, -b.extraReplicas(dst)), b.negligible(), b.surplus(src, dst))
}

// farApart reports whether the bytes of two nodes differ enough to be worth copying.
func (b *leveler) farApart(src, dst *host) bool {
	outside := b.extraBytes(src) > b.slack(src) || -b.extraBytes(dst) > b.slack(dst)
	return outside && gap(bytesOf, src, dst) > min(b.slack(src), b.slack(dst))
}

// towardsEachOther picks a replica that narrows the gap between two nodes, where racks, disks or large partitions rule out their shares.
func (b *leveler) towardsEachOther(src, dst *host) *part {
	if !b.farApart(src, dst) {
		return nil
	}
	width := gap(bytesOf, src, dst)
	return b.closest(src, dst, width/max(2, gap(replicasOf, src, dst)), b.negligible(), width*3/4)
}

// smallest picks the cheapest replica that evens out the number of replicas and does not make the bytes uneven.
func (b *leveler) smallest(src, dst *host) *part {
	nearShares := b.extraReplicas(src) <= b.replicaSlack(src)/2 && -b.extraReplicas(dst) <= b.replicaSlack(dst)/2
	if nearShares || gap(replicasOf, src, dst) <= 1 {
		return nil
	}
	tolerated := b.surplus(src, dst) + min(b.slack(src), b.slack(dst))/4
	return b.closest(src, dst, 0, 0, max(b.negligible(), tolerated, gap(bytesOf, src, dst)/2))
}

// movable returns the partitions that may move from src to dst, smallest first.
func (b *leveler) movable(src, dst *host) []*part {
	return slices.DeleteFunc(slices.Clone(b.bySize[src]), func(p *part) bool { return !b.mayLevel(p, src, dst) })
}

// closest returns the partition that may move from src to dst whose size is between least and most and closest to ideal, or nil.
func (b *leveler) closest(src, dst *host, ideal, least, most float64) *part {
	pair := [2]*host{src, dst}
	list, known := b.candidates[pair]
	if !known {
		list = b.movable(src, dst)
	}
	defer func() { b.candidates[pair] = list }()
	size := func(i int) float64 { return float64(list[i].Bytes) }
	ideal = max(least, min(ideal, most))
	for {
		i := sort.Search(len(list), func(i int) bool { return size(i) >= ideal })
		above, below := i < len(list) && size(i) <= most, i > 0 && size(i-1) >= least && size(i-1) <= most
		switch {
		case below && (!above || ideal-size(i-1) < size(i)-ideal):
			i--
		case !above:
			return nil
		}
		p := list[i]
		list = slices.Delete(list, i, i+1)
		if b.mayLevel(p, src, dst) {
			return p
		}
	}
}
