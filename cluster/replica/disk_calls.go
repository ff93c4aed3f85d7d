package replica

import (
	"sync/atomic"
	"time"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
)

// diskCalls tracks the appends and flushes in progress, so that a disk that hangs is noticed although no call returns. All partitions
// share it, so it is lock-free. The zero value is ready for use.
type diskCalls struct {
	next  atomic.Uint32
	slots [64]atomic.Int64 // start of a call in nanoseconds since processStart; 0: free
}

// processStart is the base of monotonic times.
var processStart = time.Now()

// diskCall is a call in progress. One whose slot is taken is not tracked, which loses nothing: the older call in that slot is.
type diskCall struct{ slot *atomic.Int64 }

func (m *Manager) beginDiskCall() diskCall {
	slot := &m.diskCalls.slots[m.diskCalls.next.Add(1)%uint32(len(m.diskCalls.slots))]
	if !slot.CompareAndSwap(0, max(1, int64(time.Since(processStart)))) {
		return diskCall{}
	}
	return diskCall{slot}
}

func (c diskCall) end() {
	if c.slot != nil {
		c.slot.Store(0)
	}
}

// LongestDiskCall returns how long the oldest append or flush in progress has been running, or 0 if there is none.
func (m *Manager) LongestDiskCall() (longest time.Duration) {
	now := time.Since(processStart)
	for i := range m.diskCalls.slots {
		if began := m.diskCalls.slots[i].Load(); began != 0 {
			longest = max(longest, now-time.Duration(began))
		}
	}
	return longest
}

// StepDownFor ends the leaderships that a newer image gives to other nodes, without any I/O. Apply would do that, but it waits for a
// disk call that hangs, and with it every partition that it has not reached yet. Their clients must learn of the new leaders.
func (m *Manager) StepDownFor(image *metadata.Image) {
	for _, p := range m.unsorted() {
		if rec := image.Partition(p.id); rec != nil && rec.Leader != p.me {
			p.stepDownBelow(rec.LeaderEpoch)
		}
	}
}

// stepDownBelow ends this replica's leadership if its epoch is older than the given one.
func (p *Partition) stepDownBelow(epoch int32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.deposedEpoch = epoch - 1
	if p.leader != nil && p.leader.Epoch() < epoch {
		p.stepDown(partition.RoleIdle)
		p.leadershipLost()
	}
}
