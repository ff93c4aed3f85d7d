//go:build !linux

package delay

import "time"

// Timer uses the runtime's timers, which are only coarse where it waits with epoll.
type Timer struct{}

// NewTimer returns a timer, which must be closed.
func NewTimer() (*Timer, error) { return &Timer{}, nil }

// SleepUntil returns at once if the time has passed.
func (*Timer) SleepUntil(at time.Time) error {
	time.Sleep(time.Until(at))
	return nil
}

// Close releases the timer.
func (*Timer) Close() {}
