package replica

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cluster/loop"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
	"cordwood/transport/dialect"
)

const (
	alterTimeout = 5 * time.Second
	alterBatch   = 1000 // proposals in a request
)

// alterQueue sends ISR proposals to the controller: the newest of each partition, one request at a time. A lost request or response
// needs no retry here, because a leader proposes again until the partition epoch changes.
type alterQueue struct {
	m     *Manager
	woken loop.Waker

	// mu is a leaf lock.
	mu   sync.Mutex
	next map[record.PartitionID]*metadata.PartitionChange
}

func newAlterQueue(m *Manager) *alterQueue {
	return &alterQueue{m: m, woken: loop.NewWaker(), next: make(map[record.PartitionID]*metadata.PartitionChange)}
}

func (m *Manager) propose(c *metadata.PartitionChange) {
	q := m.alter
	q.mu.Lock()
	q.next[c.Partition] = c
	q.mu.Unlock()
	q.woken.Wake()
}

// backlogged reports whether a proposal for the partition is queued, among more than one request can take.
func (q *alterQueue) backlogged(id record.PartitionID) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.next) > alterBatch && q.next[id] != nil
}

// take returns the next request, nil if nothing is queued.
func (q *alterQueue) take() *kmsg.AlterPartitionRequest {
	q.mu.Lock()
	defer q.mu.Unlock()
	var changes []*metadata.PartitionChange
	for id, c := range q.next {
		if len(changes) == alterBatch {
			break
		}
		delete(q.next, id)
		// A retry may have been queued while its first attempt was applied. Every node would decode it only to reject it.
		if rec := q.m.record(id); rec == nil || rec.PartitionEpoch <= c.PartitionEpoch {
			changes = append(changes, c)
		}
	}
	if len(changes) == 0 {
		return nil
	}
	return dialect.NewAlterPartition(metadata.BrokerEpoch{ID: q.m.opt.NodeID, Epoch: q.m.brokerEpoch()}, changes)
}

func (q *alterQueue) run(ctx context.Context) {
	for wait := time.Duration(0); loop.Sleep(ctx, wait); {
		req := q.take()
		if req == nil {
			wait = 0
			select {
			case <-q.woken:
			case <-ctx.Done():
				return
			}
			continue
		}
		sending, cancel := context.WithTimeout(ctx, alterTimeout)
		resp, err := q.m.opt.Controller.AlterPartition(sending, req)
		cancel()
		wait = 0
		if err != nil {
			q.m.opt.Logger.Debug("failed to send ISR proposals", "err", err)
			wait = retryMin * 5
		} else if resp.ErrorCode != 0 {
			q.m.opt.Logger.Debug("the controller rejected ISR proposals", "code", resp.ErrorCode)
			wait = retryMin * 5
		}
	}
}
