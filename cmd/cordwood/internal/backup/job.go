package backup

import (
	"context"

	"golang.org/x/sync/errgroup"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/cmd/cordwood/internal/store"
)

// Job is what the long operations share.
type Job struct {
	Store    store.Store
	Meter    *logcopy.Meter
	Parallel int // partitions or objects at a time
}

// each calls f for all items, several at a time, and stops at the first error.
func each[T any](ctx context.Context, parallel int, items []T, f func(context.Context, T) error) error {
	workers, ctx := errgroup.WithContext(ctx)
	workers.SetLimit(parallel)
	for _, item := range items {
		workers.Go(func() error {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			return f(ctx, item)
		})
	}
	return workers.Wait()
}
