package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
	"cordwood/transport/client"
)

// errStale means that a compacted partition was read too slowly to be consistent.
var errStale = errors.New("the copy is stale")

// creation is one run of Create.
type creation struct {
	*Job
	source *logcopy.Conn
	opt    CreateOptions
	m      *manifest
	topics []logcopy.Topic // indexed like m.Topics

	starts, ends logcopy.Offsets

	base    map[string]*topic // of the previous backup, by name
	stored  inventory         // of its directory
	uploads uploader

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

func (t *topic) hasPolicy(policy string) bool {
	return slices.Contains(metadata.SplitList(t.Configs[metadata.SettingCleanupPolicy]), policy)
}

// copyRecords fills in the partitions of the manifest.
func (c *creation) copyRecords(ctx context.Context) error {
	var copies []*partitionCopy
	var total int64
	for i := range c.m.Topics {
		t := &c.m.Topics[i]
		for n := range t.Partitions {
			t.Partitions[n] = c.reusable(t, n, c.starts[i][n])
			total += max(0, c.ends[i][n]-t.Partitions[n].End)
			copies = append(copies, &partitionCopy{creation: c, partition: &t.Partitions[n], topicIndex: i, number: n, target: c.ends[i][n]})
		}
	}
	c.Meter.Begin("copying", total)
	group, untilError := errgroup.WithContext(ctx)
	c.uploads = uploader{ctx, c.Store, group, semaphore.NewWeighted(int64(c.Parallel) * objectBytes)}
	group.Go(func() error {
		return logcopy.Each(untilError, c.Parallel, copies, func(ctx context.Context, p *partitionCopy) error { return p.runUnlessGone(ctx) })
	})
	if err := group.Wait(); err != nil {
		return err
	}
	for _, p := range copies {
		for _, o := range p.added {
			p.Objects = append(p.Objects, *o)
		}
	}
	return nil
}

// reusable returns what the previous backup has of a partition from its log start offset on. Compacted topics are always copied again,
// because the tombstones of keys in the old objects may have expired since.
func (c *creation) reusable(t *topic, n int, start int64) partition {
	nothing := partition{Start: start, End: start, Epoch: record.NoEpoch}
	old := c.base[t.Name]
	if old == nil || old.ID != t.ID || t.ID.IsZero() || n >= len(old.Partitions) || t.hasPolicy("compact") || old.hasPolicy("compact") {
		return nothing
	}
	p := old.Partitions[n]
	if p.Start > start || p.End <= start || p.Epoch == record.NoEpoch {
		return nothing
	}
	p.Start, p.Objects = start, slices.DeleteFunc(slices.Clone(p.Objects), func(o object) bool { return o.End <= start })
	if i := slices.IndexFunc(p.Objects, func(o object) bool { return c.stored[o.Key] != o.Size }); i >= 0 {
		c.warn("%s/%d is copied again: object %s of the previous backup is missing or truncated", t.Name, n, p.Objects[i].Key)
		return nothing
	}
	return p
}

// partitionCopy copies one partition.
type partitionCopy struct {
	*creation
	*partition
	topicIndex, number int
	target             int64 // it ends at or above this offset

	added   []*object // they follow Objects, and belong to the uploader until it has ended
	open    *object   // being filled
	batches [][]byte  // of open; they stay in the memory of their fetch responses
	memory  int       // of those responses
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
	if err := cursor.Check(ctx); errors.Is(err, logcopy.ErrDiverged) {
		p.warn("%s is copied again: the source has lost records that the previous backup has", p.name())
		cursor = p.restart(p.Start)
	} else if err != nil {
		return err
	}
	var firstRead time.Time
	for cursor.Offset < p.target {
		began := time.Now()
		chunk, err := cursor.Next(ctx)
		var deleted *logcopy.DeletedError
		if errors.As(err, &deleted) {
			p.omit("%s: offsets %d to %d, because retention overtook the backup", p.name(), p.Start, deleted.LogStart-1)
			cursor, firstRead = p.restart(deleted.LogStart), time.Time{}
			continue
		}
		if err != nil {
			return err
		}
		progress := min(chunk.End, p.target) - chunk.From
		if firstRead.IsZero() {
			firstRead = began
		}
		if err := p.followCompaction(ctx, chunk, firstRead); err != nil {
			return err
		}
		if err := p.add(ctx, chunk); err != nil {
			return err
		}
		if err := p.Meter.Add(ctx, progress, len(chunk.Batches)); err != nil {
			return err
		}
	}
	p.End, p.Epoch = cursor.Offset, cursor.Epoch
	return p.flush(ctx, p.End)
}

// restart drops what has been copied, so that the partition begins at start and has no hole.
func (p *partitionCopy) restart(start int64) *logcopy.Cursor {
	p.Start, p.Objects, p.added = start, nil, nil
	p.begin(start)
	return p.source.Cursor(p.name(), logcopy.Position{Offset: start, Epoch: record.NoEpoch})
}

// followCompaction handles a chunk that lacks records. Compaction may have removed them for newer values beyond the target, so the copy
// continues to the current high watermark. It may also have removed a tombstone or marker whose older records are already copied, but
// only if the copy has taken longer than delete.retention.ms.
func (p *partitionCopy) followCompaction(ctx context.Context, chunk logcopy.Chunk, firstRead time.Time) error {
	t := &p.m.Topics[p.topicIndex]
	if !chunk.Sparse || !t.hasPolicy("compact") {
		return nil
	}
	limit, err := strconv.ParseInt(t.Configs[metadata.SettingDeleteRetentionMS], 10, 64)
	if err != nil {
		return fmt.Errorf("the source reports no valid %s: %w", metadata.SettingDeleteRetentionMS, err)
	}
	if took := time.Since(firstRead); chunk.From > p.Start && took.Milliseconds() > limit {
		return fmt.Errorf("%w: it has taken %s, and %s is %d, so deleted keys could return: raise that config or the rate limit",
			errStale, took.Round(time.Millisecond), metadata.SettingDeleteRetentionMS, limit)
	}
	ends, err := p.source.AllOffsets(ctx, t.Name, []int32{int32(p.number)}, client.End)
	p.target = max(p.target, ends[int32(p.number)])
	return err
}

// begin opens an empty object.
func (p *partitionCopy) begin(from int64) {
	p.open, p.batches, p.memory = &object{From: from, Oldest: record.NoTimestamp}, nil, 0
}

func (p *partitionCopy) add(ctx context.Context, chunk logcopy.Chunk) error {
	if p.memory+cap(chunk.Batches) > objectBytes {
		if err := p.flush(ctx, chunk.From); err != nil {
			return err
		}
	}
	for h := range chunk.All() {
		if !h.IsControl() && h.MaxTimestamp >= 0 && (p.open.Oldest < 0 || h.MaxTimestamp < p.open.Oldest) {
			p.open.Oldest = h.MaxTimestamp
		}
	}
	p.batches, p.memory = append(p.batches, chunk.Batches), p.memory+cap(chunk.Batches)
	return nil
}

// flush closes the open object at an offset and starts its upload.
func (p *partitionCopy) flush(ctx context.Context, end int64) error {
	if p.batches == nil {
		return nil
	}
	o := p.open
	o.End, o.Key = end, fmt.Sprintf("%s/%d-%d-%d", p.m.dataDir(), p.topicIndex, p.number, o.From)
	p.added = append(p.added, o)
	err := p.uploads.start(ctx, objectRef{o, &p.m.Topics[p.topicIndex], p.number}, p.batches, p.memory)
	p.begin(end)
	return err
}
