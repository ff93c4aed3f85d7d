package replica

import (
	"context"
	"fmt"

	"cordwood/cluster/loop"
	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

// DeleteRecords raises the log start to offset (-1: to the high watermark). It returns when all live replicas have
// raised theirs, or with ErrTimedOut when ctx ends; the leader's log start stays raised then.
func (m *Manager) DeleteRecords(ctx context.Context, id record.PartitionID, offset int64) (logStart int64, err error) {
	return m.deleteRecords(ctx, id, offset, metadata.NoImport)
}

func (m *Manager) deleteRecords(ctx context.Context, id record.PartitionID, offset int64, importEpoch int32) (logStart int64, err error) {
	p := m.find(id)
	if p == nil {
		_, _, err = m.notHosted(id)
		return -1, err
	}
	target, err := p.raiseStart(offset, importEpoch)
	if err != nil {
		return -1, err
	}
	w := loop.NewWaker()
	p.awaitStart(w)
	defer p.forgetStart(w)
	for {
		low, err := p.lowestStart(m.image())
		if err != nil {
			return -1, err
		}
		if low >= target {
			return low, nil
		}
		select {
		case <-w:
		case <-ctx.Done():
			return -1, fmt.Errorf("%w: %w", partition.ErrTimedOut, ctx.Err())
		}
	}
}

// raiseStart raises the leader's own log start and returns the resolved target offset.
func (p *Partition) raiseStart(offset int64, importEpoch int32) (target int64, err error) {
	p.writeMu.Lock()
	defer p.writeMu.Unlock()
	p.mu.Lock()
	leader, err := p.leads(-1)
	var hw int64
	if err == nil {
		hw, err = leader.HighWatermark(), p.rec.CheckWriter(importEpoch)
	}
	p.mu.Unlock()
	switch {
	case err != nil:
		return 0, err
	case !p.log.Config().CleanupDelete && importEpoch == metadata.NoImport:
		return 0, partition.ErrPolicy
	case offset == -1:
		offset = hw
	case offset < 0 || offset > hw:
		return 0, fmt.Errorf("%w: %d, the high watermark is %d", record.ErrOffsetOutOfRange, offset, hw)
	}
	if offset > p.log.StartOffset() {
		if err := p.log.RaiseStart(offset); err != nil {
			p.readFailed(err)
			return 0, err
		}
	}
	p.mu.Lock()
	p.notify()
	p.mu.Unlock()
	return offset, nil
}

// lowestStart returns the lowest log start of the live replicas.
func (p *Partition) lowestStart(image *metadata.Image) (int64, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	leader, err := p.leads(-1)
	if err != nil {
		return -1, err
	}
	return leader.LogStart(p.log, func(id int32) bool { return image.Broker(id).Alive() }), nil
}

func (p *Partition) awaitStart(w loop.Waker) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.logStartWaiters = append(p.logStartWaiters, w)
}

func (p *Partition) forgetStart(w loop.Waker) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.logStartWaiters = without(p.logStartWaiters, w)
}

// notifyLogStartWaiters wakes DeleteRecords calls, since a replica's log start offset may have moved. The caller holds mu.
func (p *Partition) notifyLogStartWaiters() {
	for _, w := range p.logStartWaiters {
		w.Wake()
	}
}
