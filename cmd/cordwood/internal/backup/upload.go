package backup

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"cordwood/cmd/cordwood/internal/store"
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
}

// pack is an object in memory.
type pack struct {
	ranges []*offsetRange
	parts  [][]byte
	memory int
}

// newUploader also returns a context that a failed upload cancels.
func newUploader(ctx context.Context, s store.Store, dir string, parallel int) (*uploader, context.Context) {
	group, untilError := errgroup.WithContext(ctx)
	group.SetLimit(parallel)
	return &uploader{ctx: ctx, failed: untilError, store: s, dir: dir, group: group, written: map[string]object{}}, untilError
}

// add takes a range whose batches occupy memory bytes. It blocks if that fills an object while too many are being written. r is complete
// when wait has returned.
func (u *uploader) add(r rangeRef, batches [][]byte, memory int) {
	parts := r.seal(batches)
	p := pack{[]*offsetRange{r.offsetRange}, parts, max(memory, int(r.Size))}
	u.mu.Lock()
	switch {
	case u.open.memory+p.memory <= objectBytes:
		u.open, p = pack{append(u.open.ranges, p.ranges...), append(u.open.parts, p.parts...), u.open.memory + p.memory}, pack{}
	case u.open.memory > p.memory: // the larger one is written, so that it is at least half full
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
		u.mu.Lock()
		u.written[key] = o
		u.mu.Unlock()
		return u.store.Put(u.ctx, key, p.parts...)
	})
}

// wait returns the objects by key, once all writes have ended.
func (u *uploader) wait() (map[string]object, error) {
	err := u.group.Wait()
	return u.written, err
}
