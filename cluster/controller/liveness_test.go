package controller

import (
	"context"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/cluster/loop"
)

func TestRefusalsOfDistantHostProveThatItsProcessIsDead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hostAt := func(roundTrip time.Duration) *Controller {
			return &Controller{opt: Options{Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
				if !loop.Sleep(ctx, roundTrip) {
					return nil, ctx.Err()
				}
				return nil, syscall.ECONNREFUSED
			}}}
		}
		require.True(t, hostAt(70*time.Millisecond).refusesTwice(t.Context(), "", leaderDialTimeout, leaderDialInterval))
		require.True(t, hostAt(250*time.Millisecond).refusesTwice(t.Context(), "", refusedWithin, secondDial))

		began := time.Now()
		require.False(t, hostAt(time.Hour).refusesTwice(t.Context(), "", leaderDialTimeout, leaderDialInterval))
		require.Equal(t, leaderDialTimeout, time.Since(began), "a silent host costs one timeout")
	})
}
