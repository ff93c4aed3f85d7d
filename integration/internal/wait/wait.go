// Package wait polls for a condition. A condition returns an error that describes what it observed, so a timeout reports the last state.
package wait

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Until calls condition at once and then every interval, until it returns nil or ctx ends. The error then wraps both the cause of ctx
// and the condition's last error.
func Until(ctx context.Context, interval time.Duration, condition func() error) error {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		err := condition()
		if err == nil {
			return nil
		}
		var final finalError
		if errors.As(err, &final) {
			return final.error
		}
		select {
		case <-ctx.Done():
		case <-tick.C:
		}
		if ctx.Err() != nil {
			return fmt.Errorf("%w: %w", context.Cause(ctx), err)
		}
	}
}

// For is Until with a time limit.
func For(ctx context.Context, limit, interval time.Duration, condition func() error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("not within %v", limit))
	defer cancel()
	return Until(ctx, interval, condition)
}

// Final marks an error after which the condition can never hold, such as the exit of a process. Until returns it at once.
func Final(err error) error { return finalError{err} }

type finalError struct{ error }
