package replica

import (
	"sync"
	"time"

	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

// Traffic is the throughput of the partitions that this node leads, between two samples.
type Traffic struct {
	Appended map[record.TopicID]int64 // records appended, by topic; topics without any are absent
	In       int64                    // bytes that producers wrote
	Out      int64                    // bytes that consumers read
	Acks     partition.AckLatency     // without CompletedBy
	// Longest is the longest wait, ended or ongoing: for the leader, under the quorum rule and under the isr rule.
	Longest [3]time.Duration
}

// traffic is a partition's state between two samples. Guarded by Partition.mu.
type traffic struct {
	queued   bool                  // in the trafficQueue, or being sampled
	appended int64                 // records since the last sample
	acks     *partition.AckLatency // the totals at the last sample; nil before the first
}

// trafficQueue holds the partitions that the next sample must visit. A partition's figures change only when it appends as leader, which
// queues it, or when one of those batches is acknowledged, until which it stays queued. mu is a leaf lock.
type trafficQueue struct {
	mu    sync.Mutex
	parts []*Partition
}

func (m *Manager) queueSample(p *Partition) {
	m.toSample.mu.Lock()
	defer m.toSample.mu.Unlock()
	m.toSample.parts = append(m.toSample.parts, p)
}

func (q *trafficQueue) take() []*Partition {
	q.mu.Lock()
	defer q.mu.Unlock()
	parts := q.parts
	q.parts = nil
	return parts
}

// Traffic returns the throughput since its last call. One goroutine may call it. An idle partition costs it nothing.
func (m *Manager) Traffic() Traffic {
	t := Traffic{Appended: map[record.TopicID]int64{}, In: m.counts.written.Swap(0), Out: m.counts.read.Swap(0)}
	t.Longest = m.steady.takeLongest()
	for _, p := range m.toSample.take() {
		if waiting := p.sample(&t); waiting {
			m.queueSample(p)
		}
	}
	return t
}

// countAppended adds a measured batch to the next sample. The caller holds mu.
func (p *Partition) countAppended(records int64) {
	p.traffic.appended += records
	if !p.traffic.queued {
		p.traffic.queued = true
		p.node.queueSample(p)
	}
}

// sample adds the partition's traffic since its last sample to t. It reports whether a commit rule has yet to acknowledge a batch.
func (p *Partition) sample(t *Traffic) (waiting bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := &p.traffic
	if s.appended > 0 {
		t.Appended[p.id.Topic] += s.appended
		s.appended = 0
	}
	if s.acks == nil {
		s.acks = &partition.AckLatency{}
	}
	total := p.acks.total
	total.CompletedBy = nil
	t.Acks.Add(&total)
	t.Acks.Subtract(s.acks)
	*s.acks = total
	s.queued = p.acks.first != p.acks.tail
	return s.queued
}
