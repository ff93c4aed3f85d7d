package steady

import (
	"slices"
	"time"
)

// A window is a whole number of steps, and the current one.
const (
	Step      = 10 * time.Second
	MaxWindow = 5 * time.Minute
)

// History holds the measurements of the last MaxWindow. Times count from any fixed origin.
type History struct {
	steps []step // ascending; only those with measurements
}

type step struct {
	number int64
	stats  Stats
}

// Add records measurements that were taken now.
func (h *History) Add(now time.Duration, s *Stats) {
	number := int64(now / Step)
	if n := len(h.steps); n == 0 || h.steps[n-1].number < number {
		h.steps = append(h.steps, step{number: number})
	}
	h.steps[len(h.steps)-1].stats.Add(s)
}

// Sum adds to sum the steps that overlap the window before now.
func (h *History) Sum(now, window time.Duration, sum *Stats) {
	for i := range h.steps {
		if h.steps[i].end() > now-window {
			sum.Add(&h.steps[i].stats)
		}
	}
}

// Expire drops the steps that no window overlaps, and reports whether any are left.
func (h *History) Expire(now time.Duration) bool {
	h.steps = slices.DeleteFunc(h.steps, func(s step) bool { return s.end() <= now-MaxWindow })
	return len(h.steps) > 0
}

func (s *step) end() time.Duration { return time.Duration(s.number+1) * Step }
