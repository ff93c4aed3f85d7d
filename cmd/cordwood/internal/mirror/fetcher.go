package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/logstore/record"
	"cordwood/transport/client"
)

const (
	// The records in memory are those of one fetch for each source broker, and at most importBytes on their way to the target.
	fetchBytes  = 4 << 20
	importBytes = 32 << 20
	// backlogPartitions limits a fetch while responses are full, because further partitions would only cost the source time.
	backlogPartitions = 64

	fetchWait = 500 * time.Millisecond
	// backlogWait applies while records are known to exist, so the source normally responds at once. Kafka 3.6 and 3.7 use it as the time
	// limit for reading from tiered storage.
	backlogWait = 5 * time.Second
	// importWait is how long the next fetch waits for the imports of the previous one, so that it can include their partitions.
	importWait = 100 * time.Millisecond
)

// dispatch keeps the leaders known and assigns each partition to the fetcher of its source leader, until ctx ends.
func (c *copier) dispatch(ctx context.Context) {
	started := map[int32]bool{}
	for ok := true; ok; ok = client.Pause(ctx, shortBackoff) {
		partitions := c.partitionsWhere((*partition).runnable)
		source, target := namesOf(partitions)
		lookup, cancel := context.WithTimeout(ctx, lookupTimeout)
		_, _ = c.Source.FindLeaders(lookup, source), c.Target.FindLeaders(lookup, target) // the round reports an unreachable cluster
		cancel()
		assigned := map[int32][]*partition{}
		c.mu.Lock()
		for _, p := range partitions {
			if node, _, known := c.Source.Leader(p.source); known {
				assigned[node] = append(assigned[node], p)
			} else if p.err == nil {
				p.validIn = notValidated
				p.fail("source", kerr.LeaderNotAvailable, time.Now())
			}
		}
		c.assigned = assigned
		c.mu.Unlock()
		for node := range assigned {
			if !started[node] {
				started[node] = true
				c.workers.Go(func() { c.fetchFrom(ctx, node) })
			}
		}
	}
}

// work is what a fetcher has taken, by the step that each partition needs.
type work struct {
	sync, validate, fetch []*partition
	backlog               bool // the source has records for some partition in fetch
	othersBusy            bool // some of the broker's partitions will soon want a fetch
}

// fetchFrom copies the partitions that one source broker leads, until ctx ends. Imports run beside it, so a slow target leader delays
// only its own partitions.
func (c *copier) fetchFrom(ctx context.Context, node int32) {
	for full := false; ctx.Err() == nil; {
		w := c.take(node, full)
		imports := []<-chan struct{}{c.startImport(ctx, c.emptyImports(w.sync))}
		c.validate(ctx, w.validate)
		wait := fetchWait
		if w.backlog {
			wait = backlogWait
		} else if full || w.othersBusy || len(w.sync)+len(w.validate) > 0 {
			wait = 0
		}
		var fetched []transfer
		fetched, full = c.fetch(ctx, w.fetch, wait)
		imports = append(imports, c.startImport(ctx, fetched))
		if size := sizeOf(fetched); size > 0 {
			_ = c.meter.Add(ctx, 0, size) // it only fails once ctx has ended
		}
		switch {
		case full, len(w.validate) > 0:
		case len(w.sync)+len(fetched) > 0:
			awaitAll(ctx, imports, importWait)
		case wait == 0 || len(w.fetch) == 0:
			client.Pause(ctx, importWait/4)
		}
	}
}

func awaitAll(ctx context.Context, all []<-chan struct{}, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for _, done := range all {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
}

// take marks the partitions of a broker that are ready as busy. Those that were served longest ago are fetched first: only the first
// partition of a response may exceed its size limit.
func (c *copier) take(node int32, full bool) (w work) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	for _, p := range c.assigned[node] {
		leader, epoch, known := c.Source.Leader(p.source)
		targetNode, _, _ := c.Target.Leader(p.target)
		switch {
		case !p.runnable() || !known || leader != node || now.Before(p.retryAt):
		case p.busy || c.pinned[targetNode] >= importBytes/2: // a target node that hangs must not take all the room
			w.othersBusy = true
		case epoch < p.sourceEpoch: // from the metadata of a deposed leader, which would deny the epoch and so look diverged
			c.Source.ForgetLeader(p.source)
			p.fail("source", fmt.Errorf("its leader epoch is %d, but records of epoch %d were copied", epoch, p.sourceEpoch), now)
		case !p.synced:
			w.sync = append(w.sync, p)
		case p.validIn != epoch && p.sourceEpoch != record.NoEpoch && p.sentEnd > 0:
			w.validate = append(w.validate, p)
		default:
			p.validIn, w.fetch = epoch, append(w.fetch, p)
		}
	}
	slices.SortStableFunc(w.fetch, func(a, b *partition) int { return a.servedAt.Compare(b.servedAt) })
	if full {
		w.fetch = w.fetch[:min(len(w.fetch), backlogPartitions)]
	}
	w.backlog = slices.ContainsFunc(w.fetch, func(p *partition) bool { return p.unserved })
	for _, p := range slices.Concat(w.sync, w.validate, w.fetch) {
		p.busy = true
	}
	return w
}

// validate checks that the source still has what was copied. It releases the partitions, or passes them to validateTail.
func (c *copier) validate(ctx context.Context, partitions []*partition) {
	if len(partitions) == 0 {
		return
	}
	source, _ := namesOf(partitions)
	ends := make([]*logcopy.EpochEnd, len(partitions))
	c.mu.Lock()
	for i, p := range partitions {
		ends[i] = &logcopy.EpochEnd{Item: logcopy.Item{Partition: p.source}, Epoch: p.sourceEpoch}
	}
	c.mu.Unlock()
	c.Source.EpochEnds(ctx, ends)
	starts := c.Source.ListOffsets(ctx, source, logcopy.LogStart)
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, p := range partitions {
		p.busy = false
		valid, err := stillValid(ends[i], starts[i], p.sentEnd)
		if err := cmp.Or(err, starts[i].Err); err != nil {
			p.fail("source", err, time.Now())
		} else if valid {
			p.busy = true
			copied := tail{p.source, p.target, starts[i].Offset, p.end}
			c.workers.Go(func() { c.validateTail(ctx, p, copied, ends[i].LeaderEpoch) })
		} else {
			p.haltDiverged()
		}
	}
}

// stillValid reports whether a copy that ends at an offset agrees with the source. Epochs below its log start offset may be forgotten,
// but there the logs no longer overlap.
func stillValid(epoch *logcopy.EpochEnd, start *logcopy.Listed, end int64) (bool, error) {
	if epoch.Err != nil || epoch.Covers(end) {
		return epoch.Err == nil, epoch.Err
	}
	return start.Err == nil && start.Offset >= end, start.Err
}

// fetch reads partitions, and releases those with nothing to import. full means that the response had records, but no room for all.
func (c *copier) fetch(ctx context.Context, partitions []*partition, wait time.Duration) (transfers []transfer, full bool) {
	items := make([]*logcopy.Fetched, len(partitions))
	c.mu.Lock()
	for i, p := range partitions {
		items[i] = &logcopy.Fetched{Item: logcopy.Item{Partition: p.source}, Position: p.position()}
	}
	c.mu.Unlock()
	began, maxBytes := time.Now(), int64(fetchBytes)
	if c.meter.Rate > 0 {
		maxBytes = min(maxBytes, c.meter.Rate)
	}
	c.Source.Fetch(ctx, items, int32(maxBytes), wait)

	var outOfRange, unserved []*partition
	c.mu.Lock()
	now := time.Now()
	for i, p := range partitions {
		switch f := items[i]; {
		case f.LeaderEpoch != p.validIn && f.Err == nil, !p.runnable(): // a new leader's log must be validated first
			p.busy = false
		case errors.Is(f.Err, kerr.OffsetOutOfRange):
			outOfRange = append(outOfRange, p)
		case f.Err != nil:
			p.busy = false
			p.fail("source", f.Err, now)
			if !errors.Is(f.Err, logcopy.ErrThrottled) { // the source may return from a restore, even in the same leader epoch
				p.validIn = notValidated
			}
		default:
			chunk, ok := p.fetched(f, began, now)
			if p.busy = ok; ok {
				transfers = append(transfers, newTransfer(p, chunk, f.Position.Epoch))
			}
			if p.unserved {
				unserved = append(unserved, p)
			}
		}
	}
	if len(transfers) == 0 {
		for _, p := range unserved {
			err := fmt.Errorf("it returns no records at offset %d, below its high watermark%s", p.position().Offset, c.Source.NoRecordsHint())
			p.fail("source", err, now)
		}
	}
	c.mu.Unlock()
	c.explainOutOfRange(ctx, outOfRange)
	return transfers, len(transfers) > 0 && len(unserved) > 0
}

func namesOf(partitions []*partition) (source, target []logcopy.Partition) {
	for _, p := range partitions {
		source, target = append(source, p.source), append(target, p.target)
	}
	return source, target
}
