//go:build !linux

package main

import "time"

// preciseTimer uses the runtime's timers, which are only coarse where it waits with epoll.
type preciseTimer struct{}

func newPreciseTimer() (*preciseTimer, error) { return &preciseTimer{}, nil }

func (*preciseTimer) sleepUntil(at time.Time) error {
	time.Sleep(time.Until(at))
	return nil
}

func (*preciseTimer) close() {}
