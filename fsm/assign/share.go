package assign

import (
	"cmp"
	"slices"
)

// ShareName is Kafka's name for the assignor of share groups.
const ShareName = "simple"

// Share is the Assignor of share groups (KIP-932), in which several members may read one partition.
//
// The members of each subscription cover its partitions among themselves. Every partition gets the same number of them, the lowest with
// which no member is left out, and their partition counts differ by at most one. Members keep their partitions as far as that allows.
func Share(topics []Topic, members []Member) [][]Parts {
	out := make([][]Parts, len(members))
	subs, _ := subscriptions(topics, members)
	for _, s := range subs {
		p := newSharePlan(topics, s)
		if len(p.partitions) == 0 {
			continue
		}
		p.keep(members)
		p.fill()
		for i, m := range s.members {
			out[m] = p.assignment(i, members[m].Has)
		}
	}
	return out
}

// sharePlan is the working state of Share for one subscription. Members are indexes into sub.members, and partitions into partitions.
type sharePlan struct {
	sub        *subscription
	partitions []sharedPartition // sorted by topic and number
	first      []int             // by topic of the subscription: its first partition; the last entry is len(partitions)
	owned      [][]int           // by member
	sharing    int               // members per partition
}

type sharedPartition struct {
	topic   int // index into subscription.ids
	number  int32
	members []int
}

func newSharePlan(topics []Topic, s *subscription) *sharePlan {
	p := &sharePlan{sub: s, first: []int{0}, owned: make([][]int, len(s.members))}
	for i, t := range s.topics {
		for number := range topics[t].Partitions {
			p.partitions = append(p.partitions, sharedPartition{topic: i, number: number})
		}
		p.first = append(p.first, len(p.partitions))
	}
	if n := len(p.partitions); n > 0 {
		p.sharing = (len(s.members) + n - 1) / n
	}
	return p
}

func (p *sharePlan) add(member, partition int) {
	p.owned[member] = append(p.owned[member], partition)
	p.partitions[partition].members = append(p.partitions[partition].members, member)
}

func (p *sharePlan) owns(member, partition int) bool {
	return slices.Contains(p.partitions[partition].members, member)
}

// keep retains previous assignments: first up to the quota of every member, then one more for as many members as the remainder allows.
func (p *sharePlan) keep(members []Member) {
	total := len(p.partitions) * p.sharing
	quota, remainder := total/len(p.owned), total%len(p.owned)
	previous := make([][]int, len(p.owned))
	for i, m := range p.sub.members {
		previous[i] = p.previous(members[m].Has)
		p.keepUpTo(i, previous[i], quota)
	}
	for i := 0; i < len(p.owned) && remainder > 0; i++ {
		p.keepUpTo(i, previous[i], quota+1)
		if len(p.owned[i]) > quota {
			remainder--
		}
	}
}

func (p *sharePlan) keepUpTo(member int, previous []int, limit int) {
	for _, partition := range previous {
		if len(p.owned[member]) == limit {
			return
		}
		if len(p.partitions[partition].members) < p.sharing && !p.owns(member, partition) {
			p.add(member, partition)
		}
	}
}

// previous returns the partitions of a previous target that are still subscribed. They are ordered by number, so that a member that must
// give up some keeps a part of every topic.
func (p *sharePlan) previous(has []Parts) (partitions []int) {
	for _, t := range has {
		i, subscribed := find(p.sub.ids, 0, t.Topic)
		if !subscribed {
			continue
		}
		for _, number := range t.Partitions {
			if partition := p.first[i] + int(number); number >= 0 && partition < p.first[i+1] {
				partitions = append(partitions, partition)
			}
		}
	}
	slices.SortStableFunc(partitions, func(a, b int) int { return cmp.Compare(p.partitions[a].number, p.partitions[b].number) })
	return partitions
}

// fill deals the vacancies to the members with the fewest partitions.
//
// A member cannot take a partition twice, but that never unbalances the result. It matters only if k > 1 members share a partition, and
// then m members on n partitions have one or two each, since m > n(k-1). At least 2m - nk >= k of them end up with one. A partition with a
// vacancy has fewer than k members, so one of those can take it.
func (p *sharePlan) fill() {
	var vacancies []int
	for partition := range p.partitions {
		for range p.sharing - len(p.partitions[partition].members) {
			vacancies = append(vacancies, partition)
		}
	}
	for load := 0; len(vacancies) > 0; load++ {
		for member := range p.owned {
			if len(p.owned[member]) > load {
				continue
			}
			i := slices.IndexFunc(vacancies, func(partition int) bool { return !p.owns(member, partition) })
			if i < 0 {
				continue
			}
			p.add(member, vacancies[i])
			vacancies[i] = vacancies[0]
			vacancies = vacancies[1:]
		}
	}
}

// assignment returns a member's partitions, or previous itself if they are the same.
func (p *sharePlan) assignment(member int, previous []Parts) (out []Parts) {
	slices.Sort(p.owned[member])
	for _, i := range p.owned[member] {
		partition := &p.partitions[i]
		if id := p.sub.ids[partition.topic]; len(out) == 0 || out[len(out)-1].Topic != id {
			out = append(out, Parts{Topic: id})
		}
		last := &out[len(out)-1]
		last.Partitions = append(last.Partitions, partition.number)
	}
	if slices.EqualFunc(out, previous, func(a, b Parts) bool { return a.Topic == b.Topic && slices.Equal(a.Partitions, b.Partitions) }) {
		return previous
	}
	return out
}
