package replica

import (
	"cordwood/cluster/loop"
	"cordwood/logstore/record"
)

// Watch wakes w whenever a consumer's fetch of a partition may have a new result, until stop is called. version rises before each wake-up.
// The error is that of a fetch from a partition that this node does not host.
func (m *Manager) Watch(id record.PartitionID, w loop.Waker) (version func() uint64, stop func(), err error) {
	p := m.find(id)
	if p == nil {
		_, _, err = m.notHosted(id)
		return nil, nil, err
	}
	p.park(w)
	return p.version.Load, func() { p.unpark(w) }, nil
}

// CountRead adds the part of an Uncounted fetch that was sent to a consumer to the metrics.
func (m *Manager) CountRead(id record.PartitionID, bytes, records int64) {
	m.counts.read.Add(bytes)
	if p := m.find(id); p != nil {
		p.counters.out.add(bytes, records)
	}
}
