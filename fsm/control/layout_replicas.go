package control

import (
	"cmp"
	"fmt"
	"slices"

	"cordwood/fsm/metadata"
)

// reconsiderations is how often Evacuate revises the targets that it has chosen.
const reconsiderations = 3

// Evacuate moves every replica off a node, which must not be eligible, and no other replica. It also returns one reason for each movable
// replica that has to stay. force accepts that a partition ends up in fewer racks.
func (l *Layout) Evacuate(node int32, force bool) (_ Placement, obstacles []string) {
	placement, obstacles := l.evacuate(node, force)
	if len(obstacles) == 0 {
		return placement, nil
	}
	placement, obstacles = l.withoutLimits().evacuate(node, force)
	return l.restoreLimits(placement), obstacles
}

// withoutLimits returns the layout without its NodeLimits. They are preferences, and following them greedily can miss a tight fit.
func (l *Layout) withoutLimits() *Layout {
	plain := &Layout{Nodes: slices.Clone(l.Nodes), Partitions: l.Partitions}
	for i := range plain.Nodes {
		plain.Nodes[i].NodeLimits = NodeLimits{}
	}
	return plain
}

// restoreLimits undoes withoutLimits in a result.
func (l *Layout) restoreLimits(p Placement) Placement {
	for i := range p.Nodes {
		p.Nodes[i].NodeLimits = l.Nodes[i].NodeLimits
	}
	return p
}

func (l *Layout) evacuate(node int32, force bool) (_ Placement, obstacles []string) {
	pl := newPlacer(l)
	type replica struct {
		*part
		position int
	}
	var moved []replica
	for _, p := range largestFirst(pl.parts) {
		i := slices.Index(p.Replicas, node)
		if i < 0 || p.Fixed {
			continue
		}
		src := p.on[i]
		switch dst := pl.bestHost(p, src); {
		case dst == nil:
			obstacles = append(obstacles, pl.whyNoHost(p))
		case !force && src.Rack != "" && pl.crowding(p, src, src) == 0 && pl.crowding(p, dst, src) > 0:
			obstacles = append(obstacles, fmt.Sprintf("too few racks: %s would span fewer racks, as no live node with disk space is in rack %s "+
				"or an unused one: add a node there, or use --force", p.name(), src.Rack))
		default:
			p.move(src, dst)
			moved = append(moved, replica{p, i})
		}
	}
	// The first choices were made without knowing the later ones, which may have had no alternative.
	for range reconsiderations {
		for _, r := range moved {
			pl.reconsider(r.part, r.on[r.position])
		}
	}
	pl.levelLeaders((*part).changed)
	return pl.placement(), obstacles
}

// reconsider redirects a planned replica if another node would be less loaded with it.
func (pl *placer) reconsider(p *part, target *host) {
	other := pl.bestHost(p, target)
	if other == nil || !pl.mayLevel(p, target, other) {
		return
	}
	without := *target
	without.lose(p)
	if !without.Welcomes(p.Bytes) || pl.pressure(p, other) < pl.pressure(p, &without) {
		p.move(target, other)
	}
}

func (p *part) name() string { return fmt.Sprintf("%s/%d", p.Topic, p.ID.Partition) }

// whyNoHost explains why bestHost found none.
func (pl *placer) whyNoHost(p *part) string {
	if slices.ContainsFunc(pl.eligible, p.isNew) {
		return fmt.Sprintf("too little disk space: no node that lacks a replica of %s has room for its %d bytes", p.name(), p.Bytes)
	}
	return fmt.Sprintf("too few nodes: every live node that stays has a replica of %s already", p.name())
}

// Resize gives every listed partition a number of replicas, and moves none that stays. A preferred leader stays unless it is not eligible,
// or leader.racks prefers a new replica. Errors wrap metadata.ErrInvalidReplication.
func (l *Layout) Resize(replication int) (Placement, error) {
	placement, err := l.resize(replication)
	if err == nil {
		return placement, nil
	}
	placement, err = l.withoutLimits().resize(replication)
	return l.restoreLimits(placement), err
}

func (l *Layout) resize(replication int) (Placement, error) {
	invalid := func(format string, args ...any) (Placement, error) {
		return Placement{}, &metadata.Refusal{Reason: metadata.ErrInvalidReplication, Message: fmt.Sprintf(format, args...)}
	}
	if replication < 1 {
		return invalid("replication factor %d requested, at least 1 is needed", replication)
	}
	pl := newPlacer(l)
	for _, p := range largestFirst(pl.parts) {
		for len(p.on) > replication {
			pl.dropReplica(p)
		}
		for len(p.on) < replication {
			dst := pl.bestHost(p, nil)
			switch {
			case dst == nil && slices.ContainsFunc(pl.eligible, p.isNew):
				return invalid("%s", pl.whyNoHost(p))
			case dst == nil:
				return invalid("replication factor %d requested, and %d of %d nodes are alive", replication, len(pl.eligible), len(pl.hosts))
			}
			p.on = append(p.on, dst)
			dst.gain(p)
		}
	}
	pl.orderByRacks((*part).changed)
	return pl.placement(), nil
}

// dropReplica removes a replica on a node that is not eligible, else the follower in the most used rack, in the least preferred one, on
// the most loaded node.
func (pl *placer) dropReplica(p *part) {
	i := slices.IndexFunc(p.on, func(h *host) bool { return !h.Eligible })
	if i < 0 {
		worst := slices.MaxFunc(p.on[1:], func(a, b *host) int {
			return cmp.Or(cmp.Compare(pl.crowding(p, a, a), pl.crowding(p, b, b)), p.compareRanks(a, b),
				cmp.Compare(pl.pressure(p, a), pl.pressure(p, b)), cmp.Compare(slices.Index(p.on, a), slices.Index(p.on, b)))
		})
		i = slices.Index(p.on, worst)
	}
	if i == 0 {
		p.prefer(p.on[1])
		i = 1
	}
	p.on[i].lose(p)
	p.on = slices.Delete(p.on, i, i+1)
}
