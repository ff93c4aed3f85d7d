package control

import (
	"cmp"
	"math"
	"slices"
	"sort"
)

// Tolerance is how far a node's load may be from the mean. Balancing starts beyond it and aims at half of it, so that a little drift does
// not cause further moves.
type Tolerance struct {
	Share float64 // of the mean
	Bytes int64   // a smaller difference in bytes is always tolerated
}

// Balance evens out bytes, replicas and preferred leaders, in that order of priority, and spreads partitions over racks. Replicas move
// from nodes above the mean to nodes below it, so a plan copies little more than the nodes' surplus.
func (l *Layout) Balance(t Tolerance) Placement {
	pl := newPlacer(l)
	if len(pl.eligible) < 2 {
		return pl.placement()
	}
	b := &leveler{
		placer: pl, slack: max(t.Share*pl.meanBytes, float64(t.Bytes)), replicaSlack: t.Share * pl.meanReplicas,
	}
	if pl.racked { // else a node that has no rack yet would attract every crowded replica
		b.repairRacks()
	}
	if b.bytesUneven() || b.replicasUneven() {
		b.spreadTopics()
	}
	if b.bytesUneven() {
		b.level(bytesOf, b.towardsMean)
		b.level(bytesOf, b.towardsEachOther)
	}
	if b.replicasUneven() {
		b.level(replicasOf, b.smallest)
	}
	if slices.ContainsFunc(pl.parts, (*part).changed) || pl.uneven(leadersOf, pl.meanLeaders, countSlack(t.Share*pl.meanLeaders)) {
		pl.levelLeaders(func(p *part) bool { return !p.Fixed })
	}
	return pl.placement()
}

func bytesOf(h *host) float64    { return float64(h.Bytes) }
func replicasOf(h *host) float64 { return float64(h.Replicas) }
func leadersOf(h *host) float64  { return float64(h.Leaders) }

// countSlack widens the tolerance of a count to the integers next to the mean.
func countSlack(slack float64) float64 { return max(slack, math.Nextafter(1, 0)) }

func (pl *placer) uneven(load func(*host) float64, mean, slack float64) bool {
	return slices.ContainsFunc(pl.eligible, func(h *host) bool { return math.Abs(load(h)-mean) > slack })
}

// leveler moves replicas for Balance.
type leveler struct {
	*placer
	slack, replicaSlack float64           // tolerated distances from the mean
	bySize              map[*host][]*part // what each node had when level began, smallest first
	// candidates are the partitions that may move between two nodes, smallest first. Those that no longer may are removed when they are met.
	candidates map[[2]*host][]*part
}

func (b *leveler) bytesUneven() bool { return b.uneven(bytesOf, b.meanBytes, b.slack) }
func (b *leveler) replicasUneven() bool {
	return b.uneven(replicasOf, b.meanReplicas, countSlack(b.replicaSlack))
}

// repairRacks moves replicas that share a rack to a less used one.
func (b *leveler) repairRacks() {
	for _, p := range b.parts {
		if p.Fixed || !slices.ContainsFunc(p.on, func(h *host) bool { return b.crowding(p, h, h) > 0 }) {
			continue
		}
		fullestFirst := func(x, y *host) int { return cmp.Compare(b.pressure(p, y), b.pressure(p, x)) }
		for _, src := range slices.SortedStableFunc(slices.Values(p.on), fullestFirst) {
			if dst := b.bestHost(p, src); dst != nil && b.crowding(p, dst, src) < b.crowding(p, src, src) {
				p.move(src, dst)
			}
		}
	}
}

// surplus returns the most bytes that may move without taking either node far past the mean. It is negative if they are past it already.
func (b *leveler) surplus(src, dst *host) float64 {
	return min(bytesOf(src)-b.meanBytes, b.meanBytes-bytesOf(dst)) + b.slack/2
}

// negligible is a size below which replicas do not matter for the bytes, even if a node has its full share of them.
func (b *leveler) negligible() float64 { return max(1, b.slack/4/max(1, b.meanReplicas)) }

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

// spreading returns the move of p between the nodes that differ most in held, or nil.
func (b *leveler) spreading(p *part, held map[*host]int) (from, to *host) {
	widest := 1
	for _, src := range p.on {
		if replicasOf(src)-1 < b.meanReplicas || !slices.Contains(p.Replicas, src.ID) {
			continue
		}
		for _, dst := range b.eligible {
			if replicasOf(dst)+1 > b.meanReplicas || float64(p.Bytes) > max(0, b.surplus(src, dst)) {
				continue
			}
			gap := held[src] - held[dst]
			better := gap > widest || gap == widest && from != nil && src.Bytes-dst.Bytes > from.Bytes-to.Bytes
			if better && b.mayMove(p, src, dst) {
				from, to, widest = src, dst, gap
			}
		}
	}
	return from, to
}

// level repeatedly moves a replica between the two nodes that are furthest apart in load, of those for which pick finds one.
func (b *leveler) level(load func(*host) float64, pick func(src, dst *host) *part) {
	b.bySize, b.candidates = map[*host][]*part{}, map[[2]*host][]*part{}
	for _, p := range slices.Backward(largestFirst(b.parts)) {
		for _, h := range p.on {
			b.bySize[h] = append(b.bySize[h], p)
		}
	}
	hosts := slices.Clone(b.eligible)
	step := func() bool {
		slices.SortStableFunc(hosts, func(x, y *host) int { return cmp.Compare(load(x), load(y)) })
		for i, src := range slices.Backward(hosts) {
			for _, dst := range hosts[:i] {
				if p := pick(src, dst); p != nil {
					p.move(src, dst)
					return true
				}
			}
		}
		return false
	}
	for step() { // it ends, because every replica moves at most once
	}
}

// towardsMean picks a replica that brings both nodes closer to the mean. Its size is such that dst reaches the mean number of replicas too.
func (b *leveler) towardsMean(src, dst *host) *part {
	over, under := bytesOf(src)-b.meanBytes, b.meanBytes-bytesOf(dst)
	if min(over, under) <= 0 || max(over, under) <= b.slack/2 {
		return nil
	}
	return b.closest(src, dst, under/max(1, b.meanReplicas-replicasOf(dst)), b.negligible(), b.surplus(src, dst))
}

// towardsEachOther picks a replica that narrows the gap between two nodes, where racks, disks or large partitions rule out the mean.
func (b *leveler) towardsEachOther(src, dst *host) *part {
	gap := bytesOf(src) - bytesOf(dst)
	if gap <= b.slack || bytesOf(src) <= b.meanBytes+b.slack && bytesOf(dst) >= b.meanBytes-b.slack {
		return nil
	}
	return b.closest(src, dst, gap/max(2, replicasOf(src)-replicasOf(dst)), b.negligible(), gap*3/4)
}

// smallest picks the cheapest replica that evens out the number of replicas and does not make the bytes uneven.
func (b *leveler) smallest(src, dst *host) *part {
	if src.Replicas <= dst.Replicas+1 || max(replicasOf(src)-b.meanReplicas, b.meanReplicas-replicasOf(dst)) <= b.replicaSlack/2 {
		return nil
	}
	return b.closest(src, dst, 0, 0, max(b.negligible(), b.surplus(src, dst)+b.slack/4, (bytesOf(src)-bytesOf(dst))/2))
}

// closest returns the partition that may move from src to dst whose size is between least and most and closest to ideal, or nil.
func (b *leveler) closest(src, dst *host, ideal, least, most float64) *part {
	pair := [2]*host{src, dst}
	list, known := b.candidates[pair]
	if !known {
		list = slices.DeleteFunc(slices.Clone(b.bySize[src]), func(p *part) bool { return !b.mayMove(p, src, dst) })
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
		if b.mayMove(p, src, dst) {
			return p
		}
	}
}
