package tier

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"cordwood/cluster/loop"
	"cordwood/fsm/metadata"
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

// uploadWatch finds the nodes that can upload while this one cannot. That they read the store does not show it: if it rejected the writes
// of all nodes, the partitions would circle among them. A committed upload does.
type uploadWatch struct {
	uploaded     int64 // objects of this node
	failingSince time.Time
	baseline     *metadata.Image // taken after yieldAfter, when the uploads from before the failure have been committed
}

// reset begins again, at this node's count of uploaded objects.
func (w *uploadWatch) reset(uploaded int64) {
	*w = uploadWatch{uploaded: uploaded, failingSince: time.Now()}
}

// uploaders returns the nodes that have committed an upload well after the last reset.
func (w *uploadWatch) uploaders(image *metadata.Image) map[int32]bool {
	if time.Since(w.failingSince) < yieldAfter {
		return nil
	}
	if w.baseline == nil {
		w.baseline = image
	}
	nodes := map[int32]bool{}
	for id, now := range image.RemoteLogs() {
		before, p := w.baseline.RemoteLog(id), image.Partition(id)
		uploaded := before != nil && now.End > before.End && now.LastObject != ""
		if uploaded && p.LeaderEpoch == w.baseline.Partition(id).LeaderEpoch {
			nodes[p.Leader] = true
		}
	}
	return nodes
}

// uploadsFail reports whether the store has failed the latest upload of some partition.
func (t *Tier) uploadsFail() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.partitions {
		if isStoreError(s.uploadErr) && !isDamage(s.uploadErr) {
			return true
		}
	}
	return false
}

// betterNodes returns the nodes that can use the store while this one cannot.
func (t *Tier) betterNodes(image *metadata.Image, w *uploadWatch) []int32 {
	if uploaded := t.counts.uploadedObjects.Load(); uploaded != w.uploaded || !t.uploadsFail() {
		w.reset(uploaded)
	}
	readers := otherReaders(image, t.opt.NodeID)
	if t.identity.Load().err != nil {
		return readers
	}
	uploaders := w.uploaders(image)
	return slices.DeleteFunc(readers, func(node int32) bool { return !uploaders[node] })
}

// otherReaders returns the live nodes, except one, that read the cluster's store.
func otherReaders(image *metadata.Image, except int32) (nodes []int32) {
	for b := range image.Brokers() {
		if b.ID != except && b.Alive() && b.TierStore != "" && b.TierStore == image.TierStoreID() {
			nodes = append(nodes, b.ID)
		}
	}
	return nodes
}

// yieldWithoutStore runs until ctx ends.
func (t *Tier) yieldWithoutStore(ctx context.Context) {
	w := &uploadWatch{failingSince: time.Now()}
	yieldTo(ctx, t.opt, func(image *metadata.Image) []int32 { return t.betterNodes(image, w) })
}

// YieldAll runs instead of a Tier on a node that has no tier.url, until ctx ends.
func YieldAll(ctx context.Context, node int32, controller Controller, replicas Replicas, logger *slog.Logger) {
	opt := Options{NodeID: node, Controller: controller, Replicas: replicas, Logger: logger}
	yieldTo(ctx, opt, func(image *metadata.Image) []int32 { return otherReaders(image, node) })
}

func yieldTo(ctx context.Context, opt Options, betterNodes func(*metadata.Image) []int32) {
	for y := newYielder(); loop.Sleep(ctx, scanInterval); {
		image := opt.Controller.Image()
		better := betterNodes(image)
		y.observe(better)
		if len(better) == 0 {
			continue
		}
		var transfers errgroup.Group
		transfers.SetLimit(parallelYields)
		for id := range image.RemoteLogs() {
			p := image.Partition(id)
			if p.Leader != opt.NodeID {
				continue
			}
			if to, ok := y.choose(id, p.ISR); ok {
				opt.Logger.Info("transferring a tiered partition to a node that has the object store",
					"topicId", id.Topic, "partition", id.Partition, "leader", to)
				transfers.Go(func() error { return opt.Replicas.Yield(ctx, id, to) })
			}
		}
		if err := transfers.Wait(); err != nil && ctx.Err() == nil {
			opt.Logger.Warn("failed to transfer a tiered partition to a node that has the object store", "err", err)
		}
	}
}
