package metadata

import (
	"cmp"
	"slices"
)

// Place assigns replicas to partitions. Leaders and followers are spread evenly, and over racks where every node names one. Nodes that
// may lead come first; fenced ones are taken, as last replicas, only where the others are too few. Start is a random number from the
// proposer; it decides where the pattern begins. A node that is being decommissioned is left out.
//
// Errors are ErrInvalidPartitions and ErrInvalidReplication, with the requested and possible values.
func Place(i *Image, partitions, replication int, start uint64) ([][]int32, error) {
	return place(i, partitions, replication, start, nil)
}

func place(i *Image, partitions, replication int, start uint64, limits map[int32]PlacementLimit) ([][]int32, error) {
	var ready, spare []*Broker
	for b := range i.ReplicaHosts() {
		switch {
		case i.Decommissioning(b.ID):
		case b.MayLead():
			ready = append(ready, b)
		default:
			spare = append(spare, b)
		}
	}
	registered := len(ready) + len(spare)
	switch {
	case partitions < 1 || partitions > MaxPartitions:
		return nil, reject(ErrInvalidPartitions, "%d partitions requested, 1 to %d are allowed", partitions, MaxPartitions)
	case replication < 1:
		return nil, reject(ErrInvalidReplication, "replication factor %d requested, at least 1 is needed", replication)
	case replication > registered && registered < i.countOthers(NoNode, (*Broker).HostsReplicas):
		return nil, reject(ErrInvalidReplication, "replication factor %d requested, %d nodes are left after %s",
			replication, registered, i.RunningOperation().Title())
	case replication > registered && registered < i.brokers.Len():
		return nil, reject(ErrInvalidReplication, "replication factor %d requested, %d nodes have the broker role", replication, registered)
	case replication > registered:
		return nil, reject(ErrInvalidReplication, "replication factor %d requested, %d nodes are registered", replication, registered)
	case len(ready) == 0:
		return nil, reject(ErrInvalidReplication, "replication factor %d requested, and all %d nodes are fenced or shutting down",
			replication, registered)
	}
	counts := map[int32]int{}
	live := newTiers(ready, start, func(id int32) Fitness { return limits[id].fitnessWith(counts[id]) })
	rest := newSpread(spare, start)
	out := make([][]int32, partitions)
	for p := range out {
		out[p] = live.pick(p, min(replication, len(ready)))
		if short := replication - len(out[p]); short > 0 {
			out[p] = append(out[p], rest.pick(p, short, racksOf(ready, out[p]))...)
		}
		for _, id := range out[p] {
			counts[id]++
			if counts[id] == limits[id].Slots {
				live.sort()
			}
		}
	}
	return out, nil
}

// spread assigns replicas round-robin.
type spread struct {
	order  []*Broker // neighbours are in different racks as far as they can be
	start  uint64
	racked bool // every node names a rack
}

func newSpread(brokers []*Broker, start uint64) *spread {
	racked := allRacked(brokers)
	s := &spread{order: brokers, start: start, racked: racked}
	if racked {
		s.order = alternateRacks(brokers)
	}
	return s
}

// candidates orders the nodes for partition p: the first is chosen round-robin, and the others follow it at a distance that grows by one
// with every round, so that the followers of one node's partitions are spread too.
func (s *spread) candidates(p int) []*Broker {
	if len(s.order) == 0 {
		return nil
	}
	size := uint64(len(s.order))
	first := (s.start%size + uint64(p)) % size
	shift := s.start/size + uint64(p)/size
	candidates := []*Broker{s.order[first]}
	for j := range size - 1 {
		candidates = append(candidates, s.order[(first+1+(shift+j)%(size-1))%size])
	}
	return candidates
}

// pick returns n replicas of partition p. Nodes of racks that are not used yet go first.
func (s *spread) pick(p, n int, used map[string]bool) []int32 {
	candidates := s.candidates(p)
	if s.racked {
		candidates = newRacksFirst(candidates, used)
	}
	return firstIDs(candidates, n)
}

// firstIDs returns the ids of at most n brokers.
func firstIDs(candidates []*Broker, n int) []int32 {
	var out []int32
	for _, b := range candidates[:min(n, len(candidates))] {
		out = append(out, b.ID)
	}
	return out
}

// racksOf returns the racks of chosen nodes.
func racksOf(brokers []*Broker, ids []int32) map[string]bool {
	used := map[string]bool{}
	for _, b := range brokers {
		if slices.Contains(ids, b.ID) {
			used[b.Rack] = true
		}
	}
	return used
}

// newRacksFirst stably reorders brokers so that every rack appears once before any appears twice.
func newRacksFirst(brokers []*Broker, used map[string]bool) []*Broker {
	seen := map[string]int{}
	for r := range used {
		seen[r]++
	}
	type ranked struct {
		b     *Broker
		round int
	}
	order := make([]ranked, 0, len(brokers))
	for _, b := range brokers {
		order = append(order, ranked{b, seen[b.Rack]})
		seen[b.Rack]++
	}
	slices.SortStableFunc(order, func(a, b ranked) int { return cmp.Compare(a.round, b.round) })
	out := make([]*Broker, 0, len(brokers))
	for _, o := range order {
		out = append(out, o.b)
	}
	return out
}

// alternateRacks interleaves the brokers by rack: the first of each, then the second of each.
func alternateRacks(brokers []*Broker) []*Broker {
	byRack := slices.Clone(brokers)
	slices.SortStableFunc(byRack, func(a, b *Broker) int { return cmp.Or(cmp.Compare(a.Rack, b.Rack), cmp.Compare(a.ID, b.ID)) })
	return newRacksFirst(byRack, nil)
}
