package control

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
)

// TestEstimateIsCloseOrUnknown runs moves one after the other, and compares each second's estimate with the time that was really left.
func TestEstimateIsCloseOrUnknown(t *testing.T) {
	moves := func(n int, bytes int64) []int64 { return slices.Repeat([]int64{bytes}, n) }
	const (
		tick      = 100 * time.Millisecond
		moveTicks = 5 // beside its copy
	)
	for name, c := range map[string]struct {
		sizes       []int64
		speed, rate int64   // bytes per second: real, and the throttle
		known       float64 // least share of the time with an estimate
	}{
		"internal partitions, then small ones": {slices.Concat(moves(50, 100), moves(60, 50<<10)), 32 << 20, 32 << 20, 0.8},
		"few large partitions":                 {moves(4, 1<<30), 30 << 20, 32 << 20, 0.9},
		"a low throttle":                       {moves(4, 10<<20), 500 << 10, 600 << 10, 0.9},
		"no throttle":                          {moves(20, 1<<30), 100 << 20, 0, 0.9},
		"empty partitions":                     {moves(100, 0), 1 << 20, 0, 0.9},
		"empty partitions, then a huge one":    {slices.Concat(moves(100, 0), moves(1, 50<<30)), 100 << 20, 0, 0.3},
		"a large partition, then empty ones":   {slices.Concat(moves(1, 1<<30), moves(300, 0)), 100 << 20, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			var done metadata.Tally
			timeline := []metadata.Tally{done}
			for _, size := range c.sizes {
				for end := done.Bytes + size; done.Bytes < end; {
					done.Bytes = min(end, done.Bytes+c.speed/int64(time.Second/tick))
					timeline = append(timeline, done)
				}
				timeline = append(timeline, slices.Repeat([]metadata.Tally{done}, moveTicks)...)
				done.Moves++
			}
			asked, known := 0, 0
			for i := 0; i < len(timeline); i += int(time.Second / tick) {
				left := metadata.Tally{Moves: done.Moves - timeline[i].Moves, Bytes: done.Bytes - timeline[i].Bytes}
				atLeast := time.Duration(-1)
				if c.rate > 0 {
					atLeast = seconds(float64(left.Bytes) / float64(c.rate))
				}
				asked++
				p := pace{elapsed: time.Duration(i) * tick, did: timeline[i], rate: c.rate}
				got := p.timeFor(left, atLeast)
				if got < 0 {
					continue
				}
				known++
				want := time.Duration(len(timeline)-i) * tick
				require.LessOrEqual(t, got, 2*want+5*time.Second, "after %s, with %s left", p.elapsed, want)
				require.GreaterOrEqual(t, got, want/2-5*time.Second, "after %s, with %s left", p.elapsed, want)
			}
			require.GreaterOrEqual(t, float64(known)/float64(asked), c.known)
		})
	}
}
