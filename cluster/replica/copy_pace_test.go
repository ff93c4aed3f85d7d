package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestPacedCopyTakesBacklogOverRate copies records of 1 KiB while the partition is written to, also faster than the rate.
func TestPacedCopyTakesBacklogOverRate(t *testing.T) {
	const recordBytes, fetchBytes, rate = 1 << 10, 256 << 10, 1 << 20
	for _, c := range []struct{ backlog, perSecond int64 }{{100, 0}, {10240, 0}, {10240, 500}, {10240, 20000}} {
		began := time.Unix(1000, 0)
		now, end := began, int64(0)
		hw := func() int64 { return c.backlog + int64(now.Sub(began).Seconds()*float64(c.perSecond)) }
		var pace copyPace
		for end < hw() && now.Sub(began) < time.Minute {
			if d := pace.delay(copyLimit{rate, c.backlog * recordBytes}, fetchBytes, now); d > 0 {
				require.LessOrEqual(t, d, maxPaceDelay)
				now = now.Add(d)
				continue
			}
			n := min(fetchBytes/recordBytes, hw()-end)
			pace.fetched(n*recordBytes, end, end+n, hw(), now)
			end += n
		}
		want, firstWait := float64(c.backlog*recordBytes)/rate, float64(c.perSecond*recordBytes)/rate*fetchBytes/rate
		require.InDelta(t, want+firstWait, now.Sub(began).Seconds(), want/20, "%+v", c)
	}
}
