package control

import "slices"

// imbalance measures what a balance reduces, most important first. Loads count only outside the tolerance.
type imbalance [6]float64

func (b *leveler) imbalance() imbalance {
	var crowding, shortage, bytes, replicas, unordered, leaders float64
	for _, p := range b.parts {
		for _, h := range p.on {
			crowding += float64(b.crowding(p, h, h))
		}
		if !p.inRackOrder() {
			unordered++
		}
	}
	for _, h := range b.eligible {
		shortage += float64(h.shortage())
		bytes += b.bytesOff(h) * b.bytesOff(h) / h.weight
		replicas += b.replicasOff(h) * b.replicasOff(h) / h.weight
		leaders += leadersOf(h) * leadersOf(h)
	}
	return imbalance{crowding, shortage, bytes, replicas, unordered, leaders}
}

// attempt runs a phase of a balance, and undoes it unless it has lowered the imbalance. It reports whether the phase was kept.
func (b *leveler) attempt(phase func()) bool {
	before := b.imbalance()
	saved := make([]host, len(b.hosts))
	for i, h := range b.hosts {
		saved[i] = *h
	}
	phase()
	after := b.imbalance()
	if slices.Compare(after[:], before[:]) < 0 {
		for _, p := range b.parts {
			copy(p.settled, p.on)
		}
		return true
	}
	for i, h := range b.hosts {
		*h = saved[i]
	}
	for _, p := range b.parts {
		copy(p.on, p.settled)
	}
	return false
}

// result returns the layout once the plan is complete and the replicas that it removes are deleted.
func (pl *placer) result() *Layout {
	l := &Layout{}
	for _, h := range pl.hosts {
		n := h.NodeLoad
		n.Room += h.freed
		l.Nodes = append(l.Nodes, n)
	}
	for _, p := range pl.parts {
		load := *p.PartitionLoad
		load.Replicas = nil
		for _, h := range p.on {
			load.Replicas = append(load.Replicas, h.ID)
		}
		l.Partitions = append(l.Partitions, load)
	}
	return l
}
