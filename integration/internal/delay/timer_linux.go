package delay

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Timer sleeps on a timerfd. The timers of an idle Go program fire up to a millisecond late, because the runtime waits for them
// with the timeout of epoll; that would turn a round trip of 2 ms into 3. It is for one goroutine.
type Timer struct {
	fd   int
	file *os.File // lets a read wait in the network poller instead of blocking a thread
}

// NewTimer returns a timer, which must be closed.
func NewTimer() (*Timer, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("timerfd_create", err)
	}
	return &Timer{fd, os.NewFile(uintptr(fd), "timerfd")}, nil
}

// SleepUntil returns at once if the time has passed.
func (t *Timer) SleepUntil(at time.Time) error {
	d := time.Until(at)
	if d <= 0 {
		return nil
	}
	if err := unix.TimerfdSettime(t.fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(d.Nanoseconds())}, nil); err != nil {
		return os.NewSyscallError("timerfd_settime", err)
	}
	var expirations [8]byte
	_, err := t.file.Read(expirations[:])
	return err
}

// Close releases the timer.
func (t *Timer) Close() { _ = t.file.Close() }
