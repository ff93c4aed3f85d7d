package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"sync"
	"time"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// ballastBytes raises the garbage collector's heap target during a copy. The client allocates each fetch response, and with small
// partitions the heap is otherwise so small that it is collected after every few responses, which costs a tenth of the CPU time.
const ballastBytes = 16 << 20

// creation is one run of Create.
type creation struct {
	*Job
	source *logcopy.Conn
	opt    CreateOptions
	m      *manifest
	topics []logcopy.Topic // indexed like m.Topics

	versions     logcopy.Versions
	planned      time.Time // before the offsets were read
	starts, ends logcopy.Offsets

	base, interrupted *manifest         // the previous backup, and the checkpoint that is resumed; empty if there is none
	stored            inventory         // of their directory
	objects           map[string]object // their objects, and the new ones once all are written
	uploads           *uploader
	copies            []*partitionCopy

	checkpointed bool     // the store may have a checkpoint of this run, so another may use its objects
	published    []string // keys of the manifests that it may have written

	mu       sync.Mutex // while partitions are copied; also guards m.Omitted
	warnings []string
	gone     map[string]bool // deleted topics
}

func (c *creation) omit(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.m.Omitted = append(c.m.Omitted, fmt.Sprintf(format, args...))
}

func (c *creation) warn(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.warnings = append(c.warnings, fmt.Sprintf(format, args...))
}

func (t *topic) configs() logcopy.Configs {
	return logcopy.Configs{Values: t.Configs, Overrides: t.Overrides}
}

func (t *topic) hasPolicy(policy string) bool {
	return slices.Contains(metadata.SplitList(t.Configs[metadata.SettingCleanupPolicy]), policy)
}

// copyRecords fills in the partitions of the manifest.
func (c *creation) copyRecords(ctx context.Context) error {
	var total int64
	base, interrupted := c.base.topicsByName(), c.interrupted.topicsByName()
	for i := range c.m.Topics {
		t := &c.m.Topics[i]
		for n := range t.Partitions {
			reused := c.reusable(t, interrupted[t.Name], n, c.starts[i][n])
			if reused.LastBatch == nil {
				reused = c.reusable(t, base[t.Name], n, c.starts[i][n])
			}
			t.Partitions[n] = partition{Start: reused.Start, End: reused.End, Epoch: reused.Epoch, Ranges: reused.Ranges}
			total += max(0, c.ends[i][n]-reused.End)
			c.copies = append(c.copies, &partitionCopy{creation: c, partition: &t.Partitions[n], topic: t, topicIndex: i, number: n,
				target: c.ends[i][n], reused: reused})
		}
	}
	c.Meter.Begin("copying", total)
	defer runtime.KeepAlive(make([]byte, ballastBytes))
	var untilError context.Context
	c.uploads, untilError = newUploader(ctx, c.Store, c.m.dataDir(), c.Parallel)
	stopCheckpoints := c.startCheckpoints(ctx)
	err := logcopy.Each(untilError, c.Parallel, c.copies, func(ctx context.Context, p *partitionCopy) error { return p.runUnlessGone(ctx) })
	if err == nil {
		c.uploads.flush()
	}
	written, uploadErr := c.uploads.wait()
	stopCheckpoints()
	if err = cmp.Or(uploadErr, err); err != nil { // a failed upload cancels the copies
		return err
	}
	maps.Copy(c.objects, written)
	for _, p := range c.copies {
		p.LastBatch = p.reused.LastBatch
		for _, r := range p.added {
			p.Ranges = append(p.Ranges, r.offsetRange)
			p.LastBatch = cmp.Or(r.lastBatch, p.LastBatch)
		}
	}
	return nil
}

// canBeContinued is false for compacted topics, because the tombstones of keys in old objects may have expired since.
func (t *topic) canBeContinued() bool { return !t.ID.IsZero() && !t.hasPolicy("compact") }

// reusable returns what an earlier copy of a topic has of a partition, from its log start offset on. old may be nil.
func (c *creation) reusable(t, old *topic, n int, start int64) partition {
	nothing := partition{Start: start, End: start, Epoch: record.NoEpoch}
	if old == nil || old.ID != t.ID || n >= len(old.Partitions) || !t.canBeContinued() || !old.canBeContinued() {
		return nothing
	}
	p := old.Partitions[n]
	if p.Start > start || p.End <= start || p.Epoch == record.NoEpoch {
		return nothing
	}
	p.Start, p.Ranges = start, slices.DeleteFunc(slices.Clone(p.Ranges), func(r offsetRange) bool { return r.End <= start })
	if i := slices.IndexFunc(p.Ranges, func(r offsetRange) bool { return c.stored[r.Key] != c.objects[r.Key].Size }); i >= 0 {
		c.warn("%s/%d is copied again: object %s of the previous backup is missing or truncated", t.Name, n, p.Ranges[i].Key)
		return nothing
	}
	return p
}

// partitionCopy copies one partition.
type partitionCopy struct {
	*creation
	*partition
	topic              *topic
	topicIndex, number int
	target             int64 // it ends at or above this offset

	// mu guards these two, which checkpoints read.
	reused partition
	added  []*newRange // they follow it, and belong to the uploader until they are written

	open    *newRange // being filled
	batches [][]byte  // of open; they stay in the memory of their fetch responses
	memory  int       // of those responses

	compaction compactionCheck
}

// newRange is a range with what a checkpoint needs to end there.
type newRange struct {
	offsetRange
	epoch     int32
	lastBatch *batchID // nil if it has none
}

func (p *partitionCopy) name() logcopy.Partition { return p.topics[p.topicIndex].Partition(p.number) }

func (p *partitionCopy) runUnlessGone(ctx context.Context) error {
	p.mu.Lock()
	gone := p.gone[p.name().Topic]
	p.mu.Unlock()
	if gone {
		return nil
	}
	err := p.run(ctx)
	if errors.Is(err, logcopy.ErrTopicGone) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.gone[p.name().Topic] = true
		return nil
	}
	if err != nil {
		return fmt.Errorf("%s: %w", p.name(), err)
	}
	return nil
}

func (p *partitionCopy) run(ctx context.Context) error {
	cursor := p.source.Cursor(p.name(), logcopy.Position{Offset: p.End, Epoch: p.Epoch})
	p.begin(p.End)
	err := cursor.Check(ctx)
	if err == nil {
		err = p.checkLastBatch(ctx)
	}
	switch {
	case errors.Is(err, logcopy.ErrDiverged):
		p.warn("%s is copied again: the source has lost records that the previous backup has", p.name())
		cursor = p.restart(p.Start)
	case errors.As(err, new(*logcopy.DeletedError)): // nothing is left to compare with
		cursor = p.restart(p.Start)
	case err != nil:
		return err
	}
	for copies := 1; ; {
		if err := p.copyToTarget(ctx, cursor); err != nil || !p.needsComparison() {
			return err
		}
		unchanged, err := p.sourceUnchanged(ctx)
		var deleted *logcopy.DeletedError
		if errors.As(err, &deleted) {
			cursor = p.overtaken(deleted)
			continue
		}
		if err != nil || unchanged {
			return err
		}
		if copies == maxCompactedCopies {
			return fmt.Errorf("%w: the source compacted it during each of %d copies, so deleted keys could return: "+
				"raise the rate limit, or its min.cleanable.dirty.ratio", errStale, copies)
		}
		p.warn("%s is copied again: the source compacted it during the backup", p.name())
		copies++
		cursor = p.restart(p.Start)
	}
}

func (p *partitionCopy) copyToTarget(ctx context.Context, cursor *logcopy.Cursor) error {
	for cursor.Offset < p.target {
		began := time.Now()
		chunk, err := cursor.Next(ctx)
		var deleted *logcopy.DeletedError
		if errors.As(err, &deleted) {
			cursor = p.overtaken(deleted)
			continue
		}
		if err != nil {
			return err
		}
		wasCompacted := chunk.Compacted && p.topic.configs().GapsShowCompaction()
		if wasCompacted && p.base.ID != "" && len(p.Ranges) > 0 { // cleanup.policy was changed, and changed back
			p.warn("%s is copied again: the source has compacted it since the previous backup", p.name())
			cursor = p.restart(p.Start)
			continue
		}
		progress := min(chunk.End, p.target) - chunk.From
		if p.compacted() {
			if err := p.followCompaction(ctx, chunk, began, cursor.LeaderEpoch()); err != nil {
				return err
			}
		}
		p.add(chunk, cursor.Epoch)
		if err := p.Meter.Add(ctx, progress, len(chunk.Batches)); err != nil {
			return err
		}
	}
	p.End, p.Epoch = cursor.Offset, cursor.Epoch
	p.flush(p.End)
	return nil
}

func (p *partitionCopy) overtaken(deleted *logcopy.DeletedError) *logcopy.Cursor {
	p.omit("%s: offsets %d to %d, because retention overtook the backup", p.name(), p.Start, deleted.LogStart-1)
	return p.restart(deleted.LogStart)
}

// restart drops what has been copied, so that the partition begins at start and has no hole.
func (p *partitionCopy) restart(start int64) *logcopy.Cursor {
	p.mu.Lock()
	p.reused, p.added = partition{Start: start, End: start, Epoch: record.NoEpoch}, nil
	p.mu.Unlock()
	p.Start, p.Ranges = start, nil
	p.compaction = compactionCheck{cleanedBefore: p.compaction.cleanedIn}
	p.begin(start)
	return p.source.Cursor(p.name(), logcopy.Position{Offset: start, Epoch: record.NoEpoch})
}

// begin opens an empty range.
func (p *partitionCopy) begin(from int64) {
	p.open, p.batches, p.memory = &newRange{offsetRange: offsetRange{From: from, Oldest: record.NoTimestamp}}, nil, 0
}

// add appends a chunk that ends in a leader epoch.
func (p *partitionCopy) add(chunk logcopy.Chunk, epoch int32) {
	if p.memory+cap(chunk.Batches) > objectBytes {
		p.flush(chunk.From)
	}
	var last batchID
	for h := range chunk.All() {
		last = identify(&h)
		if !h.IsControl() && h.MaxTimestamp >= 0 && (p.open.Oldest < 0 || h.MaxTimestamp < p.open.Oldest) {
			p.open.Oldest = h.MaxTimestamp
		}
	}
	if len(chunk.Batches) > 0 {
		p.open.lastBatch = &last
	}
	p.open.epoch = epoch
	p.batches, p.memory = append(p.batches, chunk.Batches), p.memory+cap(chunk.Batches)
}

// flush closes the open range at an offset, and passes it to the uploader.
func (p *partitionCopy) flush(end int64) {
	if p.batches == nil {
		return
	}
	p.open.End = end
	p.mu.Lock()
	p.added = append(p.added, p.open)
	p.mu.Unlock()
	p.uploads.add(rangeRef{&p.open.offsetRange, p.topic, p.number}, p.batches, p.memory)
	p.begin(end)
}
