package control

import (
	"cmp"
	"slices"
)

// rank is the position of a node's rack in the partition's leader.racks. Without that config all nodes have the same.
func (p *part) rank(h *host) int { return p.LeaderRacks.Rank(h.Rack) }

func (p *part) compareRanks(a, b *host) int { return cmp.Compare(p.rank(a), p.rank(b)) }

// mayPrefer reports whether a replica may become the preferred leader of a partition that is in order.
func (p *part) mayPrefer(h *host) bool { return p.rank(h) == p.rank(p.on[0]) }

func (p *part) inRackOrder() bool { return slices.IsSortedFunc(p.on, p.compareRanks) }

// orderByRacks puts the replicas of the movable partitions into the order of their leader.racks. It copies no data.
func (pl *placer) orderByRacks(movable func(*part) bool) {
	for _, p := range pl.parts {
		if p.inRackOrder() || !movable(p) {
			continue
		}
		p.on[0].Leaders--
		slices.SortStableFunc(p.on, p.compareRanks)
		p.on[0].Leaders++
	}
}

// bestRankWith returns the best rank among the replicas of p once h has replaced leaving, which may be nil.
func (p *part) bestRankWith(h, leaving *host) int {
	best := p.rank(h)
	for _, other := range p.on {
		if other != leaving {
			best = min(best, p.rank(other))
		}
	}
	return best
}

// mayLevel is mayMove for a move that only evens out load. That must not take the last replica out of the rack that should lead.
func (pl *placer) mayLevel(p *part, src, dst *host) bool {
	return pl.mayMove(p, src, dst) && p.bestRankWith(dst, src) <= p.bestRankWith(src, src)
}
