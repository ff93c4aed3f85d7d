package servercmd

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// A small heap is mostly short-lived request buffers, so the collector runs less often than by default. A large one is mostly the
// state of partitions, and the same percentage would take memory from the page cache. GOGC overrides both.
const (
	gcPercentMax = 200
	gcPercentMin = 75
	gcHeadroom   = 256 << 20 // bytes of garbage between two cycles, within those bounds
)

// gcPercentFor returns the GC percentage for a live heap in bytes. It moves in steps of 25, because each change stops the world.
func gcPercentFor(live uint64) int {
	return int(min(max(gcHeadroom*100/max(live, 1)/25*25, gcPercentMin), gcPercentMax))
}

// tuneGC sets the GC percentage, now and after every cycle. current is the one that it set last.
func tuneGC(current int) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	percent := gcPercentFor(live[0].Value.Uint64())
	if percent != current {
		debug.SetGCPercent(percent)
	}
	runtime.AddCleanup(new(*byte), tuneGC, percent) // a pointer, because tiny objects without one share an allocation
}
