package replica

import (
	"cordwood/cluster/loop"
	"cordwood/fsm/partition"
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

// TryFetch is a consumer's Fetch that never waits, and is not counted in the metrics. A partition whose records are only in the object
// store has an empty result until their download ends, which wakes downloaded.
func (m *Manager) TryFetch(req *partition.FetchRequest, downloaded loop.Waker) []partition.FetchPartitionResult {
	c := consumerFetch{m: m, req: req, remote: remoteWait{wake: downloaded}}
	c.begin()
	return c.results
}

// LocalEpochEnd is EpochEnd without the object store. The result is undefined (-1) for an epoch that has ended below the local log.
func (m *Manager) LocalEpochEnd(id record.PartitionID, currentLeaderEpoch, requested int32) (partition.EpochEnd, error) {
	p := m.find(id)
	if p == nil {
		_, _, err := m.notHosted(id)
		return partition.EpochEnd{}, err
	}
	if _, v := p.offsetView(currentLeaderEpoch); v.err != nil {
		return partition.EpochEnd{}, v.err
	}
	epoch, end := p.log.EpochEnd(requested)
	return partition.EpochEnd{Epoch: epoch, End: end}, nil
}

// CountRead adds the part of a TryFetch that was sent to a consumer to the metrics.
func (m *Manager) CountRead(id record.PartitionID, bytes, records int64) {
	m.counts.read.Add(bytes)
	if p := m.find(id); p != nil {
		p.counters.out.add(bytes, records)
	}
}
