// Package wait polls for a condition. A condition returns an error that describes what it observed, so a timeout reports the last state.
package wait

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Until calls condition, with a pause of interval between calls, until it returns nil or ctx ends. The error then wraps both the cause
// of ctx and the condition's last error. A call that was interrupted by ctx has observed nothing, so an earlier error takes its place.
func Until(ctx context.Context, interval time.Duration, condition func() error) error {
	var last error
	for {
		err := condition()
		if err == nil {
			return nil
		}
		var final finalError
		if errors.As(err, &final) {
			return final.error
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		select {
		case <-ctx.Done():
		case <-time.After(interval):
		}
		if ctx.Err() != nil {
			return fmt.Errorf("%w: %w", context.Cause(ctx), last)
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
// Final(nil) is nil.
func Final(err error) error {
	if err == nil {
		return nil
	}
	return finalError{err}
}

type finalError struct{ error }
