package replica

import (
	"context"
	"errors"

	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

// maxInternalAppends bounds a partition's uncommitted coordinator appends.
const maxInternalAppends = 10_000

// ErrTooManyAppends rejects a coordinator append while too many earlier ones are uncommitted.
var ErrTooManyAppends = errors.New("too many uncommitted appends to this partition")

// Append writes a batch for a coordinator, whose state is the partition's records. epoch is the leader epoch in which the writer loaded
// that state; this node must still lead in it. Append returns when the log holds the batch, whose base offset and leader epoch it has
// set. It waits only while a leadership transfer pauses the partition, until ctx ends.
//
// committed is called once when the append has ended: with nil when the high watermark has passed it and it has the copies that the
// topic's min.acks names, or with partition.ErrNotLeader when this node's leadership ended before. Then only the log of the next leader
// determines whether the batch survives. There is no timeout: a batch that too few replicas hold now may be committed later. Calls for
// one partition come in the order of their offsets, from the goroutine that callbacks describes.
//
// After an error committed is not called. The batch was not written, but with ErrNotLeader it may have been. Errors: ErrTooManyAppends,
// partition.ErrFencedLeaderEpoch, ErrUnknownLeaderEpoch, ErrNotLeader, ErrUnknownPartition, ErrNotEnoughReplicas, and those of
// logstore.Log.Append.
func (m *Manager) Append(ctx context.Context, id record.PartitionID, epoch int32, batch []byte, committed func(error)) error {
	return m.appendBatch(ctx, &partition.ProducePartition{ID: id, Records: batch}, epoch, committed)
}

func (m *Manager) appendBatch(ctx context.Context, b *partition.ProducePartition, epoch int32, committed func(error)) (err error) {
	if b.Header, err = record.ParseHeader(b.Records); err != nil {
		return err
	}
	return m.appendInternal(ctx, &appendRequest{ProducePartition: b, epoch: max(epoch, 0)}, committed)
}

func (m *Manager) appendInternal(ctx context.Context, b *appendRequest, committed func(error)) error {
	b.acks, b.ack = partition.AcksAll, &ack{internal: &internalAck{committed: committed}}
	m.append(ctx, b, m.now())
	return b.ack.internal.result.Err
}

// MayAppend returns the error that Append would currently fail with, if any is known. A caller that cannot roll back its state checks
// first.
func (m *Manager) MayAppend(id record.PartitionID, epoch int32) error {
	p := m.find(id)
	if p == nil {
		_, _, err := m.notHosted(id)
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, err := p.leads(max(epoch, 0)); err != nil {
		return err
	}
	acks := p.minAcks.applyTo(partition.AcksOf(partition.AcksAll))
	if err := p.mayAppend(acks, true, p.node.now()); err != nil {
		return err
	}
	if p.internalPending >= maxInternalAppends {
		return ErrTooManyAppends
	}
	return p.log.MayAppend()
}

// internalAck is the state of an ack for a coordinator append.
type internalAck struct {
	p         *Partition
	result    partition.ProduceResult // written before Append returns, and never after
	committed func(error)
}

// end queues the call of committed. The caller holds the partition's mu.
func (o *internalAck) end(err error) {
	if errors.Is(err, partition.ErrNotEnoughReplicasAppend) {
		err = nil // it is committed all the same
	}
	o.p.node.call(func() {
		o.p.mu.Lock()
		o.p.internalPending-- // before the call, which may append the next batch
		o.p.mu.Unlock()
		o.committed(err)
	})
}
