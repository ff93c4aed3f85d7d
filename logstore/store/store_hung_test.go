package store

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// hungMount ignores the context, as a system call does.
type hungMount struct {
	Store
	calls     atomic.Int64
	recovered chan struct{}
}

func (m *hungMount) Delete(context.Context, string) error {
	m.calls.Add(1)
	<-m.recovered
	return nil
}

func TestCallsThatNeverReturnAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mount := &hungMount{recovered: make(chan struct{})}
		s := WithTimeout(mount, time.Second)
		for range 2 * maxAbandoned {
			require.ErrorIs(t, s.Delete(t.Context(), "key"), ErrUnavailable)
		}
		calls := mount.calls.Load()
		close(mount.recovered)
		synctest.Wait()
		require.EqualValues(t, maxAbandoned, calls)
		require.NoError(t, s.Delete(t.Context(), "key"))
	})
}
