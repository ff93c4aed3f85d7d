package control

import (
	"cmp"
	"slices"
)

// prefer makes a replica the preferred leader.
func (p *part) prefer(h *host) {
	i := slices.Index(p.on, h)
	p.on[0].Leaders--
	h.Leaders++
	p.on[0], p.on[i] = h, p.on[0]
}

// levelLeaders evens out the preferred leaders as far as the replicas of the movable partitions, and their leader.racks, allow. It
// copies no data.
func (pl *placer) levelLeaders(movable func(*part) bool) {
	pl.orderByRacks(movable)
	for _, topic := range pl.topics {
		spreadTopicLeaders(topic, movable)
	}
	g := leaderGraph{hosts: pl.eligible, edges: map[[2]*host][]*part{}}
	for _, changed := range []bool{false, true} { // partitions that move anyway are used first
		for _, p := range pl.parts {
			if movable(p) && p.changed() == changed {
				g.add(p)
			}
		}
	}
	for busy := slices.Clone(pl.eligible); len(busy) > 0; {
		src := slices.MaxFunc(busy, func(a, b *host) int { return cmp.Compare(a.Leaders, b.Leaders) })
		if !g.relieve(src) {
			busy = slices.DeleteFunc(busy, func(h *host) bool { return h == src })
		}
	}
}

// spreadTopicLeaders makes the changes that even out both the nodes' leaders and those of one topic.
func spreadTopicLeaders(topic []*part, movable func(*part) bool) {
	led := map[*host]int{}
	for _, p := range topic {
		led[p.on[0]]++
	}
	for _, p := range topic {
		src := p.on[0]
		dst := slices.MinFunc(p.on, func(a, b *host) int {
			return cmp.Or(p.compareRanks(a, b), cmp.Compare(led[a], led[b]), cmp.Compare(a.Leaders, b.Leaders))
		})
		if movable(p) && dst.Eligible && led[src] > led[dst]+1 && src.Leaders > dst.Leaders+1 {
			p.prefer(dst)
			led[src]--
			led[dst]++
		}
	}
}

// leaderGraph has an edge from one node to another for each partition that prefers the first and may prefer the second.
type leaderGraph struct {
	hosts []*host
	edges map[[2]*host][]*part // stacks; a partition that prefers another node by now is removed when it is met
}

func (g *leaderGraph) add(p *part) {
	for _, h := range p.on[1:] {
		if p.mayPrefer(h) {
			pair := [2]*host{p.on[0], h}
			g.edges[pair] = append(g.edges[pair], p)
		}
	}
}

// edge returns a partition whose leadership can pass from src to dst, or nil.
func (g *leaderGraph) edge(src, dst *host) *part {
	pair := [2]*host{src, dst}
	for stack := g.edges[pair]; len(stack) > 0; stack = g.edges[pair] {
		if p := stack[len(stack)-1]; p.on[0] == src {
			return p
		}
		g.edges[pair] = stack[:len(stack)-1]
	}
	return nil
}

// relieve passes one leadership from src to a node that has at least two fewer, along the shortest path. It reports whether there is one.
func (g *leaderGraph) relieve(src *host) bool {
	previous := map[*host]*host{src: src}
	for queue := []*host{src}; len(queue) > 0; queue = queue[1:] {
		least := src
		for _, h := range g.hosts {
			if previous[h] == nil && g.edge(queue[0], h) != nil {
				previous[h], queue = queue[0], append(queue, h)
				if h.Leaders < least.Leaders {
					least = h
				}
			}
		}
		if least.Leaders+1 >= src.Leaders {
			continue
		}
		for h := least; h != src; h = previous[h] {
			p := g.edge(previous[h], h)
			p.prefer(h)
			g.add(p)
		}
		return true
	}
	return false
}
