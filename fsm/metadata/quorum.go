package metadata

import (
	"slices"
)

// This file has the quorum arithmetic.

// Majority is the least number of n replicas that is more than half of them.
func Majority(n int) int { return n/2 + 1 }

// WriteQuorum is how many of n replicas must hold a record before the quorum rule commits it: a majority, or
// min.insync.replicas if that is more. At most n.
func WriteQuorum(n int, minISR int32) int { return max(Majority(n), min(int(minISR), n)) }

// Trusted reports whether a replica's log is known to have everything that it ever acknowledged: it was certified after its last
// restart that may have lost bytes. A restart that lost only memory does not matter with disk durability.
func Trusted(p *Partition, id int32, broker Brokers) bool {
	m, b := p.Member(id), broker(id)
	if m == nil || b == nil {
		return false
	}
	if p.Durability == DurabilityDisk {
		return m.Cert >= b.LossMedia
	}
	return m.Cert >= b.LossPower
}

// TrustedReplicas lists the replicas that are trusted, sorted by id.
func TrustedReplicas(p *Partition, broker Brokers) []int32 {
	var ids []int32
	for i := range p.Members {
		if Trusted(p, p.Members[i].ID, broker) {
			ids = append(ids, p.Members[i].ID)
		}
	}
	return ids
}

// quorumSets returns the replica sets that each have to agree: Replicas, and NewReplicas during joint consensus.
func (p *Partition) quorumSets() [][]int32 {
	if len(p.NewReplicas) == 0 {
		return [][]int32{p.Replicas}
	}
	return [][]int32{p.Replicas, p.NewReplicas}
}

// votes reports whether a replica votes in elections. Observers that are still catching up do not.
func (p *Partition) votes(id int32) bool {
	return slices.Contains(p.Replicas, id) || slices.Contains(p.NewReplicas, id)
}

// Voters lists Replicas and NewReplicas, each node once, in the order of preference.
func (p *Partition) Voters() []int32 {
	ids := slices.Clone(p.Replicas)
	for _, id := range p.NewReplicas {
		if !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// countIn counts the members of set that satisfy the predicate.
func countIn(set []int32, holds func(id int32) bool) int {
	n := 0
	for _, id := range set {
		if holds(id) {
			n++
		}
	}
	return n
}

// Majorities reports whether a majority satisfies the predicate; during joint consensus, of both replica sets.
func (p *Partition) Majorities(holds func(id int32) bool) bool {
	for _, set := range p.quorumSets() {
		if countIn(set, holds) < Majority(len(set)) {
			return false
		}
	}
	return true
}

// LastLeaderHolds reports whether the last elected leader is known to have every committed record without a vote: it has lost nothing
// since its election, not even what was only in memory. Its flushed log would not be enough, since it may have committed records that
// only others had flushed.
func LastLeaderHolds(p *Partition, broker Brokers) bool {
	m, b := p.Member(p.LastLeader), broker(p.LastLeader)
	return m != nil && b != nil && p.votes(p.LastLeader) && m.Cert >= b.LossPower
}

// quorumCanElect reports whether a quorum election is possible once all brokers are back.
func quorumCanElect(p *Partition, broker Brokers) bool {
	return p.Majorities(func(id int32) bool { return Trusted(p, id, broker) }) || LastLeaderHolds(p, broker)
}

// quorumIsUp reports whether the running replicas are enough for a quorum election.
func quorumIsUp(p *Partition, broker Brokers) bool {
	ready := func(id int32) bool { return Trusted(p, id, broker) && broker(id).MayLead() }
	if p.Majorities(ready) {
		return true
	}
	return LastLeaderHolds(p, broker) && broker(p.LastLeader).MayLead()
}
