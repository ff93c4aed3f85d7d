package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"cordwood/logstore/store"
)

// objectBytes is the memory at which a range or an object is closed.
const objectBytes = 8 << 20

// uploader packs ranges into objects and writes them in the background, so that the number of writes depends on the bytes of a backup
// and not on its partitions.
type uploader struct {
	// ctx is not canceled by an error elsewhere: an abandoned upload could land after the cleanup.
	ctx     context.Context
	failed  context.Context // canceled by a failed upload
	store   store.Store
	dir     string
	group   *errgroup.Group
	started atomic.Int64

	mu      sync.Mutex
	open    pack
	written map[string]object
	durable map[*offsetRange]bool // the ranges of those objects
}

// pack is an object in memory.
type pack struct {
	ranges []rangeRef
	parts  [][]byte
	memory int
}

// newUploader also returns a context that a failed upload cancels.
func newUploader(ctx context.Context, s store.Store, dir string, parallel int) (*uploader, context.Context) {
	group, untilError := errgroup.WithContext(ctx)
	group.SetLimit(parallel)
	return &uploader{ctx: ctx, failed: untilError, store: s, dir: dir, group: group,
		written: map[string]object{}, durable: map[*offsetRange]bool{}}, untilError
}

// add takes a range whose batches occupy memory bytes. It blocks if that fills an object while too many are being written. r is complete
// when wait has returned.
func (u *uploader) add(r rangeRef, batches [][]byte, memory int) {
	parts := r.seal(batches)
	p := pack{[]rangeRef{r}, parts, max(memory, int(r.Size))}
	u.mu.Lock()
	switch {
	case u.open.memory+p.memory <= objectBytes:
		u.open, p = pack{append(u.open.ranges, p.ranges...), append(u.open.parts, p.parts...), u.open.memory + p.memory}, pack{}
	// Objects should be at least half full. But a range must not wait behind its successors, since a checkpoint ends at the first hole.
	case u.open.memory >= objectBytes/2, slices.ContainsFunc(u.open.ranges, r.samePartition):
		u.open, p = p, u.open
	}
	u.mu.Unlock()
	u.start(p)
}

// flush starts to write the last object. No call of add may be running.
func (u *uploader) flush() { u.start(u.open) }

func (u *uploader) start(p pack) {
	if len(p.ranges) == 0 {
		return
	}
	key := fmt.Sprint(u.dir, "/", u.started.Add(1)-1)
	u.group.Go(func() error {
		if err := u.failed.Err(); err != nil { // do not wait for a hung store a second time
			return err
		}
		o := object{CRC: checksum(p.parts...)}
		for _, r := range p.ranges {
			r.Key, r.Position = key, o.Size
			o.Size += r.Size
		}
		if err := u.store.Put(u.ctx, key, p.parts...); err != nil {
			return err
		}
		u.mu.Lock()
		defer u.mu.Unlock()
		u.written[key] = o
		for _, r := range p.ranges {
			u.durable[r.offsetRange] = true
		}
		return nil
	})
}

// progress returns the objects that have been written, and their ranges, which no longer change.
func (u *uploader) progress() (map[string]object, map[*offsetRange]bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	return maps.Clone(u.written), maps.Clone(u.durable)
}

// wait returns the objects by key, once all writes have ended.
func (u *uploader) wait() (map[string]object, error) {
	err := u.group.Wait()
	return u.written, err
}
