package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBandwidthLimitFollowsOnlyASaturatedLink(t *testing.T) {
	const ceiling = 10_000_000
	var l bandwidthLimit
	now := time.Unix(1000, 0)
	receive := func(responses int, bytes int64, took, pause time.Duration) {
		for range responses {
			l.observe(bytes, now, took, ceiling)
			now = now.Add(took + pause)
		}
	}
	requireLimits := func(window int, bytes int32) {
		t.Helper()
		require.Equal(t, window, l.window(maxWindow))
		require.Equal(t, bytes, l.responseBytes(ceiling, 1))
	}
	receive(10, ceiling, 100*time.Millisecond, 0)
	requireLimits(maxWindow, ceiling)
	receive(10, 100_000, 200*time.Millisecond, time.Second)
	requireLimits(maxWindow, ceiling)

	receive(1, ceiling, 12500*time.Millisecond, 0)
	requireLimits(2, 800_000)
	receive(8, 100_000, 125*time.Millisecond, 0)
	requireLimits(8, 800_000)

	receive(8, 100, 0, time.Second)
	requireLimits(maxWindow, ceiling)
}

type connWithProgress struct {
	Conn
	lastRead time.Time
}

func (c connWithProgress) LastRead() time.Time { return c.lastRead }

func TestFetchDeadlineFollowsProgress(t *testing.T) {
	sent := time.Unix(1000, 0)
	c := fetchConnection{f: &fetcher{m: &Manager{}}, inflight: []inflightFetch{{sent: sent}}}
	c.conn = connWithProgress{lastRead: sent.Add(-time.Minute)}
	require.Equal(t, sent.Add(responseTimeout), c.deadline())
	c.conn = connWithProgress{lastRead: sent.Add(time.Minute)}
	require.Equal(t, sent.Add(time.Minute+responseTimeout), c.deadline())
}
