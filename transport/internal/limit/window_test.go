package limit

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	testLagMax  = 10 * time.Second
	testTimeout = 30 * time.Second
)

// link copies requests in order at a fixed rate. It runs on the fake clock of synctest.
type link struct {
	rate      float64 // bytes per second
	roundTrip time.Duration

	mu         sync.Mutex
	free       time.Time     // when it has copied everything
	maxLatency time.Duration // of all requests
}

// copy returns when bytes that are appended now are acknowledged.
func (l *link) copy(bytes int64) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); l.free.Before(now) {
		l.free = now
	}
	l.free = l.free.Add(time.Duration(float64(bytes) / l.rate * float64(time.Second)))
	acked := l.free.Add(l.roundTrip)
	l.maxLatency = max(l.maxLatency, time.Until(acked))
	return acked
}

// produce sends requests as fast as the window and the client's own limit allow, and returns how long the window held them back.
func (l *link) produce(t *testing.T, w *Window, requests, maxInFlight int, bytes int64) (held time.Duration) {
	slots := make(chan struct{}, maxInFlight)
	var acks sync.WaitGroup
	defer acks.Wait()
	for range requests {
		slots <- struct{}{}
		began := time.Now()
		if err := w.Await(t.Context()); err != nil {
			t.Error(err)
		}
		held += time.Since(began)
		flight, acked := w.Add(bytes, testTimeout), l.copy(bytes)
		acks.Go(func() {
			time.Sleep(time.Until(acked))
			w.Done(flight, Acknowledged)
			<-slots
		})
	}
	return held
}

func TestWindowKeepsSlowLinkBusyAndItsQueueShort(t *testing.T) {
	for _, connections := range []int{1, 4} {
		synctest.Test(t, func(t *testing.T) {
			l := &link{rate: 1.2e6, roundTrip: time.Millisecond}
			began := time.Now()
			var producers sync.WaitGroup
			for range connections {
				producers.Go(func() { l.produce(t, NewWindow(testLagMax), 160/connections, 64, 500_000) })
			}
			producers.Wait()
			require.Less(t, l.maxLatency, testLagMax/2, "%d connections", connections)
			require.InDelta(t, 160*500_000/l.rate, time.Since(began).Seconds(), 0.01, "%d connections", connections)
		})
	}
}

func TestWindowOpensWithinOneRoundTripOnFastLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, w := &link{rate: 1e9, roundTrip: 70 * time.Millisecond}, NewWindow(testLagMax)
		require.Equal(t, 71*time.Millisecond, l.produce(t, w, 1000, 5, 1e6), "the first request flies alone")
		time.Sleep(time.Hour)
		l.produce(t, w, 10, 1, 100)
		require.Zero(t, l.produce(t, w, 1000, 5, 1e6), "neither a pause nor small requests close it")
	})
}

func TestWindowFollowsLinkThatSlowsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWindow(testLagMax)
		(&link{rate: 1e9}).produce(t, w, 200, 64, 500_000)
		(&link{rate: 1.2e6}).produce(t, w, 10, 10, 500_000)
		l := &link{rate: 1.2e6}
		l.produce(t, w, 100, 64, 500_000)
		require.Less(t, l.maxLatency, testLagMax/2)
	})
}

func TestWindowDoesNotGrowFromSmallFastRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWindow(testLagMax)
		(&link{rate: 1e9}).produce(t, w, 1000, 1, 16<<10)
		require.EqualValues(t, minWindow, w.size)
	})
}

func TestStallAddsNothingToRequestTimeouts(t *testing.T) {
	for _, timeout := range []time.Duration{time.Second, testTimeout} {
		synctest.Test(t, func(t *testing.T) {
			w, began := NewWindow(testLagMax), time.Now()
			var flights []Flight
			for range 64 {
				require.NoError(t, w.Await(t.Context()))
				require.Equal(t, timeout, time.Since(began)+timeout-w.Held(), "it expires as if it had been appended at once")
				flights = append(flights, w.Add(1e6, timeout))
			}
			require.Equal(t, min(testLagMax, timeout/2), time.Since(began))

			time.Sleep(time.Until(began.Add(timeout)))
			for _, f := range flights {
				w.Done(f, TimedOut)
			}
			require.Zero(t, w.Held())
			l := &link{rate: 1.2e6}
			l.produce(t, w, 64, 64, 500_000)
			require.Less(t, l.maxLatency, testLagMax/2, "the window applies again")
		})
	}
}

func TestAwaitEndsWithRejectionOrContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, began := NewWindow(testLagMax), time.Now()
		flight := w.Add(1e6, testTimeout)
		time.AfterFunc(time.Second, func() { w.Done(flight, Rejected) })
		require.NoError(t, w.Await(t.Context()))
		require.Equal(t, time.Second, time.Since(began))
		require.Zero(t, w.Held())

		w.Add(1e6, testTimeout)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorIs(t, w.Await(ctx), context.DeadlineExceeded, "a rejection does not widen the window")
	})
}
