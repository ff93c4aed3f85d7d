package api

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// partitionLimit enforces limits.partitions_max on the controller, before a command is proposed. The state machine does not check the
// limit, so lowering it never affects existing partitions.
type partitionLimit struct {
	mu       sync.Mutex                // a leaf lock
	inFlight map[*reservation]struct{} // at most one per admin request
	logged   time.Time                 // of the last rejection that was logged
}

// reservation counts the replicas that one request adds. Concurrent requests count it too, until the metadata has its partitions.
type reservation struct {
	h      *Handlers
	dryRun bool // the request only validates, so other requests ignore it

	// topics counts the new replicas by node, under each topic's first new partition. Guarded by partitionLimit.mu.
	topics map[record.PartitionID]map[int32]int
	total  map[int32]int // their sum
}

// newReservation returns an empty reservation. The caller releases it once its command has been applied or has failed.
func (h *Handlers) newReservation(dryRun bool) *reservation {
	return &reservation{h: h, dryRun: dryRun, topics: map[record.PartitionID]map[int32]int{}, total: map[int32]int{}}
}

// add reserves the replicas of a topic's new partitions, which begin with first, and charges them to the client's quota. It reserves
// none if a node would exceed the limit or the quota is exhausted.
func (r *reservation) add(ctx context.Context, topic string, first record.PartitionID, assignment [][]int32) error {
	added := map[int32]int{}
	for _, replicas := range assignment {
		for _, node := range replicas {
			added[node]++
		}
	}
	err := r.tryAdd(first, added)
	switch {
	case r.dryRun:
	case err == nil:
		if err = chargeMutations(ctx, len(assignment)); err != nil {
			r.remove(first)
		}
	case r.h.partitionLimit.mayLog(r.h.now()): // a Metadata response cannot carry the message
		r.h.log.Info("rejected new partitions: a node is at its limit", "topic", topic, "err", err)
	}
	return err
}

func (r *reservation) tryAdd(first record.PartitionID, added map[int32]int) error {
	l := &r.h.partitionLimit
	l.mu.Lock()
	defer l.mu.Unlock()
	img := r.h.Metadata.Image() // under mu: an older image could lack the partitions of a released reservation
	for _, node := range slices.Sorted(maps.Keys(added)) {
		limit := img.DynamicConfigs(node).Int(metadata.SettingMaxPartitions, r.h.Node.MaxPartitions)
		if limit == 0 {
			continue
		}
		held := img.ReplicaCountOf(node) + r.total[node]
		if held+added[node]+r.reservedByOthers(node) > limit { // the exact count visits every reserved topic
			held += r.pendingInOthers(img, node, first)
		}
		if held+added[node] > limit {
			return apiErrorf(kerr.PolicyViolation, "node %d has %d partitions, and %d more would exceed limits.partitions_max (%d): "+
				"delete topics, reassign partitions or raise the limit", node, held, added[node], limit)
		}
	}
	r.topics[first] = added
	for node, n := range added {
		r.total[node] += n
	}
	if !r.dryRun {
		l.inFlight[r] = struct{}{}
	}
	return nil
}

// reservedByOthers is an upper bound of pendingInOthers. The caller holds partitionLimit.mu.
func (r *reservation) reservedByOthers(node int32) (n int) {
	for other := range r.h.partitionLimit.inFlight {
		if other != r {
			n += other.total[node]
		}
	}
	return n
}

// pendingInOthers counts the replicas on node that other requests have reserved and img lacks. It leaves out partitions that this
// request creates too, starting at first or earlier in the request: only one of the two can succeed. The caller holds partitionLimit.mu.
func (r *reservation) pendingInOthers(img *metadata.Image, node int32, first record.PartitionID) (n int) {
	for other := range r.h.partitionLimit.inFlight {
		for id, replicas := range other.topics {
			if id != first && r.topics[id] == nil && img.Partition(id) == nil {
				n += replicas[node]
			}
		}
	}
	return n
}

func (r *reservation) remove(first record.PartitionID) {
	r.h.partitionLimit.mu.Lock()
	defer r.h.partitionLimit.mu.Unlock()
	for node, n := range r.topics[first] {
		r.total[node] -= n
	}
	delete(r.topics, first)
}

func (r *reservation) release() {
	l := &r.h.partitionLimit
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.inFlight, r)
}

// mayLog returns true at most once a minute.
func (l *partitionLimit) mayLog(now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.logged) < time.Minute {
		return false
	}
	l.logged = now
	return true
}
