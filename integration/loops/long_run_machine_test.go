//go:build integration && linux

package loops

import (
	"runtime"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"cordwood/integration/harness"
)

// watchMachine returns after the window, with the median CPU time that a fixed computation took in it.
//
// The host of a virtual machine can halve its speed for an hour, which also raises every latency. The CPU time of one thread shows that.
// It does not count the time in which the thread waits for a core, so nodes that fill the cores cannot pass for a slow machine.
func watchMachine(t *testing.T, window time.Duration) time.Duration {
	const interval = 500 * time.Millisecond
	var costs []time.Duration
	for end := time.Now().Add(window); time.Now().Before(end); {
		costs = append(costs, timeFixedWork(t))
		require.NoError(t, harness.Sleep(t.Context(), interval))
	}
	slices.Sort(costs)
	return percentile(costs, 0.5)
}

// timeFixedWork takes a few milliseconds. It allocates nothing, so it does no work for the garbage collector.
func timeFixedWork(t *testing.T) time.Duration {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var digits [20]byte
	began := cpuTimeOfThread(t)
	for n := range int64(50_000) {
		strconv.AppendInt(digits[:0], n*1e9, 10)
	}
	return cpuTimeOfThread(t) - began
}

func cpuTimeOfThread(t *testing.T) time.Duration {
	var now unix.Timespec
	require.NoError(t, unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &now))
	return time.Duration(now.Nano())
}
