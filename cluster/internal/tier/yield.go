package tier

import (
	"context"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"cordwood/cluster/loop"
	"cordwood/logstore/record"
)

const (
	// yieldAfter is how long another node must have had the store while this one has not. In an outage of the store itself, the others
	// report its loss well within that time, and nothing moves.
	yieldAfter     = 30 * time.Second
	yieldHoldDown  = 2 * time.Minute // between two attempts for one partition
	parallelYields = 16
)

// yielder hands the tiered partitions of a node that alone has lost the store to nodes that can upload them and serve their old records.
type yielder struct {
	betterSince map[int32]time.Time // by node
	triedAt     map[record.PartitionID]time.Time
}

func newYielder() *yielder {
	return &yielder{map[int32]time.Time{}, map[record.PartitionID]time.Time{}}
}

// observe takes the live nodes that have the store while this one has not.
func (y *yielder) observe(better []int32) {
	maps.DeleteFunc(y.betterSince, func(node int32, _ time.Time) bool { return !slices.Contains(better, node) })
	maps.DeleteFunc(y.triedAt, func(_ record.PartitionID, at time.Time) bool { return time.Since(at) >= yieldHoldDown })
	for _, node := range better {
		if _, known := y.betterSince[node]; !known {
			y.betterSince[node] = time.Now()
		}
	}
}

// choose returns the next leader of a partition, if it is to move now.
func (y *yielder) choose(id record.PartitionID, isr []int32) (to int32, ok bool) {
	candidates := slices.DeleteFunc(slices.Clone(isr), func(node int32) bool {
		since, better := y.betterSince[node]
		return !better || time.Since(since) < yieldAfter
	})
	if _, held := y.triedAt[id]; held || len(candidates) == 0 {
		return 0, false
	}
	y.triedAt[id] = time.Now()
	return candidates[len(y.triedAt)%len(candidates)], true
}

// yieldWithoutStore runs until ctx ends.
func (t *Tier) yieldWithoutStore(ctx context.Context) {
	for y := newYielder(); loop.Sleep(ctx, scanInterval); {
		image, lost := t.image(), t.identity.Load().err != nil
		var better []int32
		for b := range image.Brokers() {
			if lost && b.ID != t.opt.NodeID && b.Alive() && b.TierStore == image.TierStoreID() {
				better = append(better, b.ID)
			}
		}
		y.observe(better)
		if len(better) == 0 {
			continue
		}
		var transfers errgroup.Group
		transfers.SetLimit(parallelYields)
		for id := range image.RemoteLogs() {
			p := image.Partition(id)
			if p.Leader != t.opt.NodeID {
				continue
			}
			if to, ok := y.choose(id, p.ISR); ok {
				transfers.Go(func() error { return t.yield(ctx, id, to) })
			}
		}
		if err := transfers.Wait(); err != nil {
			t.logRepeated("failed to transfer a tiered partition to a node that has the object store", err)
		}
	}
}

func (t *Tier) yield(ctx context.Context, id record.PartitionID, to int32) error {
	t.opt.Logger.Info("transferring a tiered partition to a node that has the object store",
		"topicId", id.Topic, "partition", id.Partition, "leader", to)
	return t.opt.Replicas.Yield(ctx, id, to)
}
