package mirror

import (
	"context"
	"sync"
	"time"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// transfer is a chunk on its way to the target.
type transfer struct {
	*logcopy.Imported
	p           *partition
	sourceEpoch int32 // of its last batch
}

// newTransfer requires mu.
func newTransfer(p *partition, chunk logcopy.Chunk, sourceEpoch int32) transfer {
	return transfer{&logcopy.Imported{Item: logcopy.Item{Partition: p.target}, ImportEpoch: p.topic.ref.Epoch, Chunk: chunk}, p, sourceEpoch}
}

// isFirst reports whether the transfer begins the target's log. An empty import at offset 0 does not: each copier starts with one.
func (t transfer) isFirst() bool { return t.Chunk.From == 0 && t.Chunk.End > 0 }

func sizeOf(transfers []transfer) (bytes int) {
	for _, t := range transfers {
		bytes += len(t.Chunk.Batches)
	}
	return bytes
}

// emptyImports find the target's log end offsets. Once a leader has accepted one, it rejects all earlier copiers.
func (c *copier) emptyImports(partitions []*partition) (transfers []transfer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range partitions {
		transfers = append(transfers, newTransfer(p, logcopy.Chunk{From: p.end, End: p.end}, record.NoEpoch))
	}
	return transfers
}

// startImport imports in the background, once there is room, and then releases the partitions and closes the channel.
func (c *copier) startImport(ctx context.Context, transfers []transfer) <-chan struct{} {
	done, weight := make(chan struct{}), int64(min(sizeOf(transfers), importBytes))
	if len(transfers) == 0 || weight > 0 && c.importing.Acquire(ctx, weight) != nil {
		close(done)
		return done
	}
	c.workers.Go(func() {
		defer close(done)
		defer c.importing.Release(weight)
		if err := c.storeEpochs(ctx, transfers); err != nil {
			for _, t := range transfers {
				t.Err = err
			}
			c.finish(transfers)
			return
		}
		byLeader := map[int32][]transfer{}
		for _, t := range transfers {
			node, _, _ := c.Target.Leader(t.Partition)
			byLeader[node] = append(byLeader[node], t)
		}
		var leaders sync.WaitGroup
		for node, transfers := range byLeader {
			c.pin(node, weight)
			leaders.Go(func() {
				defer c.pin(node, -weight)
				c.importAll(ctx, transfers)
			})
		}
		leaders.Wait()
	})
	return done
}

// pin counts the bytes that wait for a target node. Chunks share the memory of their fetch, so each node is charged for all of it.
func (c *copier) pin(node int32, bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pinned[node] += bytes
}

// storeEpochs raises the source epochs in the metadata before any batch of theirs is imported.
func (c *copier) storeEpochs(ctx context.Context, transfers []transfer) error {
	var updates []metadata.MirrorTopicUpdate
	now := time.Now()
	c.mu.Lock()
	for _, t := range transfers {
		if t.isFirst() || t.sourceEpoch > t.p.sourceEpoch {
			updates = append(updates, metadata.MirrorTopicUpdate{ID: t.TopicID, Partitions: []metadata.MirrorPartitionUpdate{
				{Partition: t.Number, SourceEpoch: &t.sourceEpoch, FirstImportAt: now.UnixMilli()},
			}})
		}
	}
	c.mu.Unlock()
	if len(updates) > 0 {
		if err := c.update(ctx, metadata.UpdateMirror{Topics: updates}); err != nil {
			return err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range transfers {
		t.p.sourceEpoch, t.p.sentEnd = max(t.p.sourceEpoch, t.sourceEpoch), max(t.p.sentEnd, t.Chunk.End)
		if t.isFirst() {
			t.p.firstImport = now
		}
	}
	return nil
}

func (c *copier) importAll(ctx context.Context, transfers []transfer) {
	items := make([]*logcopy.Imported, len(transfers))
	for i, t := range transfers {
		items[i] = t.Imported
	}
	c.Target.Import(ctx, items)
	c.finish(transfers)
}

func (c *copier) finish(transfers []transfer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range transfers {
		t.p.imported(t.Imported, time.Now())
		t.p.busy = false
		if t.Err == nil {
			c.copied += int64(len(t.Chunk.Batches))
		}
	}
}

func (c *copier) copiedBytes() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.copied
}
