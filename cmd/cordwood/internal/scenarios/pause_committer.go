package scenarios

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/transport/client"
)

// committer is an application that commits, one commit at a time, all records that became due during the previous one. So it has no
// backlog once a pause has ended. It reports a failed commit as an error, and repeats it.
type committer struct {
	commit      func(context.Context, []*kgo.Record) error
	closeClient func()
	seen        *consumption
	queue       chan queuedRecord
	cancel      context.CancelFunc
	running     sync.WaitGroup
}

type queuedRecord struct {
	record *kgo.Record
	done   func(*kgo.Record, error)
}

// committerQueue holds the records of several minutes.
const committerQueue = 300 * probeRate

func startCommitter(commit func(context.Context, []*kgo.Record) error, closeClient func(), seen *consumption) *committer {
	ctx, cancel := context.WithCancel(context.Background())
	c := &committer{commit: commit, closeClient: closeClient, seen: seen, queue: make(chan queuedRecord, committerQueue), cancel: cancel}
	c.running.Go(func() {
		for ctx.Err() == nil {
			select {
			case first := <-c.queue:
				c.commitQueued(ctx, first)
			case <-ctx.Done():
			}
		}
	})
	return c
}

func (c *committer) commitQueued(ctx context.Context, first queuedRecord) {
	queued := []queuedRecord{first}
	for range len(c.queue) {
		queued = append(queued, <-c.queue)
	}
	records := make([]*kgo.Record, len(queued))
	for i, q := range queued {
		records[i] = q.record
	}
	for {
		err := c.commit(ctx, records)
		if err == nil {
			break
		}
		c.seen.fail(err)
		if !client.Pause(ctx, pollInterval) {
			return
		}
	}
	for _, q := range queued {
		q.done(q.record, nil)
	}
}

func (c *committer) Produce(ctx context.Context, r *kgo.Record, done func(*kgo.Record, error)) {
	select {
	case c.queue <- queuedRecord{record: r, done: done}:
	case <-ctx.Done():
		done(r, ctx.Err())
	}
}

func (c *committer) Close() {
	c.cancel()
	c.closeClient()
	c.running.Wait()
}
