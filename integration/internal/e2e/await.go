package e2e

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"cordwood/integration/internal/wait"
)

const (
	// LongWait bounds a wait whose duration is not under test. Only a failing test waits that long.
	LongWait     = 2 * time.Minute
	pollInterval = 50 * time.Millisecond
)

// Await polls a condition until it returns nil, and fails with its last error after the limit. The condition runs in the test's goroutine,
// so it may call require.
func Await(t *testing.T, limit time.Duration, what string, condition func() error) {
	t.Helper()
	require.NoError(t, wait.For(context.Background(), limit, pollInterval, condition), what)
}

// Check is the result of a condition: nil if it holds, and otherwise an error that shows what was observed.
func Check(holds bool, observed any, more ...any) error {
	if holds {
		return nil
	}
	if len(more) > 0 {
		observed = append([]any{observed}, more...)
	}
	return fmt.Errorf("observed %+v", observed)
}

// AwaitValue polls get until its result is accepted, and returns that result.
func AwaitValue[T any](t *testing.T, limit time.Duration, what string, get func() T, accept func(T) bool) (value T) {
	t.Helper()
	Await(t, limit, what, func() error {
		value = get()
		return Check(accept(value), value)
	})
	return value
}

// AwaitEqual waits until get returns want, and shows the difference after LongWait.
func AwaitEqual[T any](t *testing.T, want T, get func() T) {
	t.Helper()
	var got T
	err := wait.For(context.Background(), LongWait, pollInterval, func() error {
		got = get()
		return Check(assert.ObjectsAreEqual(want, got), "another value")
	})
	require.Equal(t, want, got, err)
}

// During calls check repeatedly for the duration. It asserts that something does not happen.
func During(t *testing.T, duration time.Duration, check func()) {
	t.Helper()
	began := time.Now()
	Await(t, 2*duration, "the checks keep up", func() error {
		check()
		return Check(time.Since(began) > duration, time.Since(began))
	})
}

// Receive waits for a value from a channel, and fails after the limit.
func Receive[T any](t *testing.T, limit time.Duration, from <-chan T, what string) (value T) {
	t.Helper()
	select {
	case value = <-from:
	case <-time.After(limit):
		require.FailNow(t, "timed out waiting for "+what)
	}
	return value
}

// Context returns a context that ends after the limit, or with the test.
func Context(t *testing.T, limit time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)
	return ctx
}
