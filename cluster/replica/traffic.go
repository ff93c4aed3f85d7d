package replica

import (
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

// traffic is a partition's previous sample. Only Manager.Traffic touches it.
type traffic struct {
	seen    bool
	end     int64
	waiting bool                  // batches that a commit rule has not acknowledged yet
	acks    *partition.AckLatency // nil until this replica has measured a batch as leader
}

// Traffic returns the throughput since its last call; the first one returns nothing. One goroutine may call it. An idle partition costs
// it no lock.
func (m *Manager) Traffic() Traffic {
	t := Traffic{Appended: map[record.TopicID]int64{}, In: m.counts.written.Swap(0), Out: m.counts.read.Swap(0)}
	t.Longest = m.steady.takeLongest()
	for _, p := range m.unsorted() {
		p.sample(&t)
	}
	return t
}

func (p *Partition) sample(t *Traffic) {
	last, end := &p.lastSample, p.log.EndOffset()
	if last.seen && last.end == end && !last.waiting {
		return
	}
	p.mu.Lock()
	leads, measured := p.leader != nil, p.acks != nil
	var acks partition.AckLatency
	if measured {
		acks = p.acks.total
		last.waiting = p.acks.first != p.acks.tail
	}
	p.mu.Unlock()
	acks.CompletedBy = nil
	if n := end - last.end; last.seen && leads && n > 0 {
		t.Appended[p.id.Topic] += n
	}
	if measured {
		if last.acks == nil {
			last.acks = &partition.AckLatency{}
		}
		if last.seen {
			t.Acks.Add(&acks)
			t.Acks.Subtract(last.acks)
		}
		*last.acks = acks
	}
	last.seen, last.end = true, end
}
