package backup

import (
	"context"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"cordwood/cmd/cordwood/internal/store"
)

const (
	// objectBytes is the size at which an object is closed.
	objectBytes = 8 << 20
	// minUploadBytes is what a smaller object counts as, which bounds the number of concurrent uploads.
	minUploadBytes = objectBytes / 8
)

// uploader writes objects in the background. It is bounded by bytes, so that the latencies of many small objects overlap.
type uploader struct {
	// ctx is not canceled by an error elsewhere: an abandoned upload could land after the cleanup.
	ctx    context.Context
	store  store.Store
	group  *errgroup.Group
	memory *semaphore.Weighted
}

// start waits for room, and then seals and writes an object whose batches occupy memory bytes. o is complete when the group has ended.
func (u *uploader) start(ctx context.Context, o objectRef, batches [][]byte, memory int) error {
	weight := int64(min(max(memory, minUploadBytes), objectBytes))
	if err := u.memory.Acquire(ctx, weight); err != nil {
		return err
	}
	u.group.Go(func() error {
		defer u.memory.Release(weight)
		return u.store.Put(u.ctx, o.Key, o.seal(batches)...)
	})
	return nil
}
