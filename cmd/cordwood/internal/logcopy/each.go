package logcopy

import (
	"context"

	"golang.org/x/sync/errgroup"
)

// Each calls f for all items, several at a time, and stops at the first error.
func Each[T any](ctx context.Context, parallel int, items []T, f func(context.Context, T) error) error {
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
