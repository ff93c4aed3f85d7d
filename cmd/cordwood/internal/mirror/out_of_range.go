package mirror

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/cmd/cordwood/internal/logcopy"
)

// explainOutOfRange compares the partitions' positions with the source's logs, and releases them.
func (c *copier) explainOutOfRange(ctx context.Context, partitions []*partition) {
	source, _ := namesOf(partitions)
	starts, ends := c.Source.ListOffsets(ctx, source, logcopy.LogStart), c.Source.ListOffsets(ctx, source, logcopy.HighWatermark)
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, p := range partitions {
		start, err := starts[i].Offset, errors.Join(starts[i].Err, ends[i].Err)
		if at := p.position().Offset; err == nil && (starts[i].LeaderEpoch != p.validIn || start <= at && at <= ends[i].Offset) {
			// The leader has changed since, or its log has grown again. Validation tells which.
			err, p.validIn = kerr.OffsetOutOfRange, notValidated
		}
		switch p.busy = false; {
		case err != nil:
			p.fail("source", err, time.Now())
		case !p.maySkipTo(start, ends[i].Offset):
		case p.end == 0:
			p.skipTo = start
		default:
			p.busy = true
			copied := logStart{p.target, p.topic.ref.Epoch, p.end}
			c.workers.Go(func() { c.skip(ctx, p, copied, start) })
		}
	}
}

// skip continues a partition at the source's log start offset, and releases it. It first deletes all that was copied, as the source has.
// Otherwise a transaction whose marker is in the gap would take the outcome of its producer's next one.
func (c *copier) skip(ctx context.Context, p *partition, copied logStart, start int64) {
	err := step(ctx, func(ctx context.Context) error { return c.raiseLogStarts(ctx, []logStart{copied}) })
	if err == nil {
		c.opt.Log("%s: %v; continuing at its log start offset", p.target, &logcopy.DeletedError{From: copied.offset, LogStart: start})
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.busy = false; err != nil {
		p.synced = false
		p.fail("target", err, time.Now())
	} else {
		p.skipTo = start
	}
}
