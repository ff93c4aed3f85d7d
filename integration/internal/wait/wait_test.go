package wait

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestForReportsTheLastState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		err := For(t.Context(), 2500*time.Millisecond, time.Second, func() error {
			calls++
			return fmt.Errorf("state %d", calls)
		})
		require.EqualError(t, err, "not within 2.5s: state 3")
	})
}

func TestUntilEndsWhenTheConditionHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		require.NoError(t, Until(t.Context(), time.Second, func() error {
			if time.Since(began) < 2*time.Second {
				return errors.New("not yet")
			}
			return nil
		}))
		require.Equal(t, 2*time.Second, time.Since(began))
	})
}

func TestUntilEndsAtAFinalError(t *testing.T) {
	exited := errors.New("exited")
	require.Equal(t, exited, Until(t.Context(), time.Hour, func() error { return Final(exited) }))
}

func TestUntilWrapsBothErrors(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	state := errors.New("no leader")
	err := Until(ctx, time.Hour, func() error { return state })
	require.ErrorIs(t, err, context.Canceled)
	require.ErrorIs(t, err, state)
}

func TestUntilPausesAfterASlowCallAndIgnoresAnInterruptedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 7*time.Second)
		defer cancel()
		began := time.Now()
		err := Until(ctx, time.Second, func() error {
			select {
			case <-time.After(2 * time.Second):
				return fmt.Errorf("state at %v", time.Since(began))
			case <-ctx.Done():
				return errors.New("interrupted")
			}
		})
		require.EqualError(t, err, "context deadline exceeded: state at 5s")
	})
}
