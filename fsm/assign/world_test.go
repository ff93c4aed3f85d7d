package assign

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/record"
)

// world is a group whose members, topics and subscriptions change.
type world struct {
	assign  Assignor
	topics  []Topic
	members []Member
	joined  int
}

// topicID makes ids whose order is that of their numbers.
func topicID(n int) (id record.TopicID) {
	binary.BigEndian.PutUint32(id[:], uint32(n)+1)
	return id
}

func ids(numbers ...int) (all []record.TopicID) {
	for _, n := range numbers {
		all = append(all, topicID(n))
	}
	return all
}

func (w *world) addTopic(partitions int) {
	w.topics = append(w.topics, Topic{ID: topicID(len(w.topics)), Partitions: int32(partitions)})
}

func (w *world) join(reads []record.TopicID) *Member {
	w.joined++
	w.members = append(w.members, Member{ID: fmt.Sprintf("m%07d", w.joined), Reads: reads})
	return &w.members[len(w.members)-1]
}

func (w *world) leave(m int) { w.members = slices.Delete(w.members, m, m+1) }

// settle assigns, checks what must always be true, and lets the members have the result. It returns how many partitions moved from
// one member to another.
func (w *world) settle(t testing.TB) (moved int) {
	t.Helper()
	result := w.assign(w.topics, w.members)
	check(t, w.topics, w.members, result)
	before := owners(w.members)
	for m := range w.members {
		for _, parts := range result[m] {
			for _, n := range parts.Partitions {
				if old, ok := before[spot{parts.Topic, n}]; ok && old != m {
					moved++
				}
			}
		}
	}
	for m := range w.members {
		w.members[m].Has = result[m]
	}
	return moved
}

// sizes returns how many partitions each member has.
func (w *world) sizes() (sizes []int) {
	for _, m := range w.members {
		sizes = append(sizes, count(m.Has))
	}
	return sizes
}

type spot struct {
	topic     record.TopicID
	partition int32
}

func owners(members []Member) map[spot]int {
	total := 0
	for m := range members {
		total += count(members[m].Has)
	}
	all := make(map[spot]int, total)
	for m := range members {
		for _, parts := range members[m].Has {
			for _, n := range parts.Partitions {
				if _, ok := all[spot{parts.Topic, n}]; !ok {
					all[spot{parts.Topic, n}] = m
				}
			}
		}
	}
	return all
}

func count(parts []Parts) (n int) {
	for _, p := range parts {
		n += len(p.Partitions)
	}
	return n
}

// check fails unless each partition that somebody reads has one owner, who reads it, all lists are rising, and members whose share
// did not change have their very slice.
func check(t testing.TB, topics []Topic, members []Member, result [][]Parts) {
	t.Helper()
	require.Len(t, result, len(members))
	left := map[record.TopicID][]bool{}
	read := map[record.TopicID]bool{}
	for _, topic := range topics {
		left[topic.ID] = make([]bool, max(0, topic.Partitions))
	}
	total := 0
	for m, share := range result {
		for i, parts := range share {
			if i > 0 && bytes.Compare(share[i-1].Topic[:], parts.Topic[:]) >= 0 {
				t.Fatalf("the topics of %s are not rising", members[m].ID)
			}
			if !slices.Contains(members[m].Reads, parts.Topic) || len(parts.Partitions) == 0 {
				t.Fatalf("%s gets %v, but reads only %v", members[m].ID, parts, members[m].Reads)
			}
			owned := left[parts.Topic]
			for j, n := range parts.Partitions {
				if int(n) >= len(owned) || owned[n] || j > 0 && parts.Partitions[j-1] >= n {
					t.Fatalf("%s gets partition %d, which does not exist, has another owner, or is out of order", members[m].ID, n)
				}
				owned[n] = true
				total++
			}
		}
		if has := members[m].Has; equal(share, has) && len(has) > 0 && &share[0] != &has[0] {
			t.Fatalf("%s got a copy of what it has", members[m].ID)
		}
		for i, id := range members[m].Reads {
			if i == 0 || members[m].Reads[i-1] != id {
				read[id] = true
			}
		}
	}
	want := 0
	for id := range read {
		want += len(left[id])
	}
	require.Equal(t, want, total, "partitions that have an owner")
}

func equal(a, b []Parts) bool {
	return slices.EqualFunc(a, b, func(x, y Parts) bool { return x.Topic == y.Topic && slices.Equal(x.Partitions, y.Partitions) })
}

// show writes a result as one line for each member, such as "0:0-2 3:1".
func show(result [][]Parts) string {
	var b strings.Builder
	for _, share := range result {
		for i, parts := range share {
			if i > 0 {
				b.WriteByte(' ')
			}
			fmt.Fprintf(&b, "%d:", binary.BigEndian.Uint32(parts.Topic[:])-1)
			for j, n := range parts.Partitions {
				if j > 0 {
					b.WriteByte(',')
				}
				fmt.Fprint(&b, n)
			}
		}
		b.WriteByte('\n')
	}
	return b.String()
}

func random(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, 848)) }
