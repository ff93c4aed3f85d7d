package replica

import (
	"sync"

	"cordwood/fsm/partition"
)

// flushPool syncs the logs of partitions with disk durability. A partition is queued at most once, and one fsync of a log runs at a
// time: batches that arrive meanwhile share the next. An idle pool has no goroutine.
type flushPool struct {
	maxWorkers int
	launch     func() // starts a worker; steps are driven by hand in tests

	// mu is a leaf lock.
	mu      sync.Mutex
	queue   []*Partition
	workers int
	closed  bool
	tasks   sync.WaitGroup
}

// flushState is a partition's state in the pool. Under flushPool.mu. again is set only while running is.
type flushState struct {
	queued, running, again bool
}

func newFlushPool(workers int) *flushPool {
	f := &flushPool{maxWorkers: workers}
	f.launch = func() {
		f.tasks.Add(1)
		go f.work()
	}
	return f
}

// flush queues an fsync of p's log.
func (m *Manager) flush(p *Partition) { m.flushes.add(p) }

func (f *flushPool) add(p *Partition) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.closed || p.flushing.queued:
		return
	case p.flushing.running:
		p.flushing.again = true
		return
	}
	f.push(p)
}

// push queues p and starts a worker if one is missing. The caller holds mu.
func (f *flushPool) push(p *Partition) {
	p.flushing.queued = true
	f.queue = append(f.queue, p)
	if f.workers < f.maxWorkers {
		f.workers++
		f.launch()
	}
}

// work flushes until nothing is queued.
func (f *flushPool) work() {
	defer f.tasks.Done()
	for f.step() {
	}
}

// step syncs the partition that has waited longest. It returns false, and ends the worker, if none waits.
func (f *flushPool) step() bool {
	f.mu.Lock()
	if len(f.queue) == 0 || f.closed {
		f.workers--
		f.mu.Unlock()
		return false
	}
	p := f.queue[0]
	f.queue[0] = nil
	f.queue = f.queue[1:]
	p.flushing.queued, p.flushing.running = false, true
	f.mu.Unlock()

	p.Flush()

	f.mu.Lock()
	defer f.mu.Unlock()
	p.flushing.running = false
	if p.flushing.again && !f.closed {
		p.flushing.again = false
		p.flushing.queued = true
		f.queue = append(f.queue, p) // at the back, for fairness
	}
	return true
}

// close drops the queue and waits for the running fsyncs.
func (f *flushPool) close() {
	f.mu.Lock()
	f.closed = true
	f.queue = nil
	f.mu.Unlock()
	f.tasks.Wait()
}

// Flush fsyncs the log. Then a leader advances its own position, a follower acknowledges to its leader, and a replica of a leaderless
// partition sends its pending report.
func (p *Partition) Flush() {
	call := p.node.beginDiskCall()
	_, err := p.log.Flush()
	call.end()
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		p.fail(err)
		return
	}
	if p.leader != nil {
		p.apply(p.leader.OnFlush(p.node.brokers(), p.log, p.node.now()))
		p.trackAcks(p.me)
	}
	if p.role == partition.RoleFollow {
		p.node.flushed(p, p.rec.Leader)
	}
	if p.reportPending {
		if r, ok := p.reportNow(); ok {
			p.reportPending = false
			p.node.report(r)
		} else if p.reportPending = p.may(toReport); p.reportPending {
			p.node.flush(p)
		}
	}
}
