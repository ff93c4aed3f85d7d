package assign

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/record"
)

func shareMembers(n int, topics ...record.TopicID) (members []Member) {
	for i := range n {
		members = append(members, Member{ID: fmt.Sprintf("m%03d", i), Reads: topics})
	}
	return members
}

func sharedPartitions(parts []Parts) (ids []record.PartitionID) {
	for _, t := range parts {
		for _, n := range t.Partitions {
			ids = append(ids, record.PartitionID{Topic: t.Topic, Partition: n})
		}
	}
	return ids
}

// requireShared checks the result for members with one subscription.
func requireShared(t *testing.T, partitions int, result [][]Parts) {
	t.Helper()
	readers := map[record.PartitionID]int{}
	var loads []int
	for _, parts := range result {
		ids := sharedPartitions(parts)
		require.Len(t, slices.Compact(slices.Clone(ids)), len(ids), "a member has a partition twice")
		loads = append(loads, len(ids))
		for _, id := range ids {
			readers[id]++
		}
	}
	require.Len(t, readers, partitions)
	for _, n := range readers {
		require.Equal(t, (len(result)+partitions-1)/partitions, n, "members of a partition")
	}
	require.Positive(t, slices.Min(loads))
	require.LessOrEqual(t, slices.Max(loads)-slices.Min(loads), 1)
}

func TestShareIsEvenAfterAnyChange(t *testing.T) {
	for seed := range uint64(50) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			topics := []Topic{{ID: record.TopicID{1}}, {ID: record.TopicID{2}}}
			previous := map[string][]Parts{}
			for range 10 {
				topics[0].Partitions, topics[1].Partitions = 1+r.Int32N(6), r.Int32N(6)
				members := shareMembers(30, topics[0].ID, topics[1].ID)
				kept := 1 + r.IntN(len(members))
				for len(members) > kept {
					i := r.IntN(len(members))
					members = slices.Delete(members, i, i+1)
				}
				for i := range members {
					members[i].Has = previous[members[i].ID]
				}
				result := Share(topics, members)
				requireShared(t, int(topics[0].Partitions+topics[1].Partitions), result)
				for i := range members {
					previous[members[i].ID], members[i].Has = result[i], result[i]
				}
				for i, again := range Share(topics, members) {
					require.Same(t, &result[i][0], &again[0], "an even assignment must not change")
				}
			}
		})
	}
}

func TestShareMovesOnlyWhatANewMemberNeeds(t *testing.T) {
	topics := []Topic{{ID: record.TopicID{1}, Partitions: 6}, {ID: record.TopicID{2}, Partitions: 6}}
	members := shareMembers(3, topics[0].ID, topics[1].ID)
	for i, parts := range Share(topics, members[:2]) {
		members[i].Has = parts
	}
	result := Share(topics, members)
	requireShared(t, 12, result)
	for i, m := range members[:2] {
		require.Subset(t, sharedPartitions(m.Has), sharedPartitions(result[i]))
	}
	for _, parts := range result {
		require.Len(t, parts, 2, "every member reads both topics")
	}
}

func TestShareCoversEachSubscription(t *testing.T) {
	a, b := record.TopicID{1}, record.TopicID{2}
	members := shareMembers(3, a, b)
	members[0].Reads, members[2].Reads = []record.TopicID{a}, []record.TopicID{{3}}
	members[2].Has = []Parts{{a, []int32{0}}}
	require.Equal(t, [][]Parts{{{a, []int32{0, 1}}}, {{a, []int32{0, 1}}, {b, []int32{0}}}, nil},
		Share([]Topic{{ID: a, Partitions: 2}, {ID: b, Partitions: 1}}, members))
}
