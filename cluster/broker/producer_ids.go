package broker

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cluster/loop"
)

// producerIDs implements api.ProducerIDs. It takes ids from a block that the metadata log assigned to this process, so no
// id is used twice. What is left of a block is lost with the process.
type producerIDs struct {
	up    *upstream
	epoch func() int64 // this process's broker epoch

	spare chan producerIDBlock // see keepSpare

	lock  chan struct{} // cancellable lock; the holder of its token owns block
	block producerIDBlock
}

// producerIDBlock is a range of unused ids; end is exclusive.
type producerIDBlock struct{ next, end int64 }

const spareBlockBackoff = 500 * time.Millisecond

func newProducerIDs(up *upstream, epoch func() int64) *producerIDs {
	p := &producerIDs{up: up, epoch: epoch, spare: make(chan producerIDBlock), lock: make(chan struct{}, 1)}
	p.lock <- struct{}{}
	return p
}

// Next implements api.ProducerIDs.
func (p *producerIDs) Next(ctx context.Context) (int64, error) {
	select {
	case <-p.lock:
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	defer func() { p.lock <- struct{}{} }()
	if p.block.next == p.block.end {
		block, err := p.nextBlock(ctx)
		if err != nil {
			return 0, err
		}
		p.block = block
	}
	id := p.block.next
	p.block.next++
	return id, nil
}

func (p *producerIDs) nextBlock(ctx context.Context) (producerIDBlock, error) {
	select {
	case block := <-p.spare:
		return block, nil
	default:
		return p.fetch(ctx)
	}
}

// keepSpare allocates one block ahead until ctx ends, so that idempotent producers can start while there is no controller.
func (p *producerIDs) keepSpare(ctx context.Context) {
	for ctx.Err() == nil {
		block, err := p.fetch(ctx)
		if err != nil { // Next reports the cause to whoever needs an id
			loop.Sleep(ctx, spareBlockBackoff)
			continue
		}
		select {
		case p.spare <- block:
		case <-ctx.Done():
		}
	}
}

// fetch allocates the next block from the controller. If the response is lost, the block is never used.
func (p *producerIDs) fetch(ctx context.Context) (producerIDBlock, error) {
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	req := kmsg.NewPtrAllocateProducerIDsRequest()
	req.BrokerID, req.BrokerEpoch = p.up.node, p.epoch()
	resp, err := p.up.allocate(ctx, req)
	if err != nil {
		return producerIDBlock{}, fmt.Errorf("allocate producer ids: %w", err)
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return producerIDBlock{}, fmt.Errorf("allocate producer ids: %w", err)
	}
	if resp.ProducerIDLen <= 0 {
		return producerIDBlock{}, fmt.Errorf("allocate producer ids: the controller returned a block of %d ids", resp.ProducerIDLen)
	}
	return producerIDBlock{next: resp.ProducerIDStart, end: resp.ProducerIDStart + int64(resp.ProducerIDLen)}, nil
}
