package tier

import (
	"context"
	"fmt"
	"math/bits"
	"slices"

	"golang.org/x/sync/semaphore"

	"cordwood/fsm/metadata"
)

// A manifest of 36,500 objects takes 3.5 MB in the store and more on the heap. This file keeps many of those from filling the memory,
// and from being read again for every chunk.

const (
	budgetObjects = 80_000
	smallManifest = 500 // objects; these need no budget, so they never wait for large ones
	windowObjects = 128
)

// manifestBudget limits the objects of all manifests that are being read, or written. One that exceeds it runs alone.
type manifestBudget struct{ objects *semaphore.Weighted }

func newManifestBudget() manifestBudget { return manifestBudget{semaphore.NewWeighted(budgetObjects)} }

func (b manifestBudget) acquire(ctx context.Context, rec *metadata.RemoteLog) (release func(), err error) {
	if rec.Objects <= smallManifest {
		return func() {}, nil
	}
	n := min(int64(rec.Objects), budgetObjects)
	return func() { b.objects.Release(n) }, b.objects.Acquire(ctx, n)
}

// objectsFrom returns the object that holds offset, and some of its successors.
//
// It caches that window apart from the manifest, which those of other partitions may soon evict. Only a repair changes the object at
// an offset, so a window is dropped when that cannot be read.
func (t *Tier) objectsFrom(ctx context.Context, log logKey, offset int64) ([]object, error) {
	key := windowKey(log, t.image().RemoteLog(log.id), offset)
	if window, ok := t.footers.peek(key).(*manifest); ok && window.holds(offset) {
		return window.objects[window.find(offset):], nil
	}
	m, err := t.currentManifest(ctx, log)
	if err != nil {
		return nil, err
	}
	if !m.holds(offset) {
		return nil, gapError(t.remoteLog(log.logID, log.id.Partition), offset)
	}
	objects := m.objects[m.find(offset):]
	if len(m.objects) <= windowObjects {
		return objects, nil
	}
	window := &manifest{objects: slices.Clone(objects[:min(len(objects), windowObjects)])}
	t.footers.drop(key)
	t.footers.put(key, window, window.memory())
	return window.objects, nil
}

func (t *Tier) dropWindow(log logKey, offset int64) {
	t.footers.drop(windowKey(log, t.image().RemoteLog(log.id), offset))
}

// windowKey is the same for a range of offsets that holds up to half a window of average objects. rec may be nil.
func windowKey(log logKey, rec *metadata.RemoteLog, offset int64) string {
	shift := 0
	if rec != nil && rec.Objects > 0 {
		shift = bits.Len64(uint64((rec.End - rec.Start) / int64(rec.Objects) * windowObjects / 4))
	}
	return fmt.Sprint(log.logID, "/", log.id.Partition, "/", shift, "/", offset>>shift)
}
