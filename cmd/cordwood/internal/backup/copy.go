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

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
	"cordwood/transport/client"
)

// objectBytes is the size at which an object is closed. Each partition in progress holds up to two in memory.
const objectBytes = 8 << 20

// errStale means that a compacted partition was read too slowly to be consistent.
var errStale = errors.New("the copy is stale")

// creation is one run of Create.
type creation struct {
	*Job
	source *logcopy.Conn
	opt    CreateOptions
	m      *manifest
	topics []logcopy.Topic // indexed like m.Topics

	base        map[string]*topic // of the previous backup, by name
	stored      inventory         // of its directory
	buffers     sync.Pool         // of *[]byte
	mayBeListed bool              // the manifest was sent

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
	starts, err := c.source.LogStarts(ctx, c.topics)
	if err != nil {
		return err
	}
	c.Meter.Begin("waiting for open transactions", 0)
	ends, err := c.source.StableEnds(ctx, c.topics, c.opt.TxnWait)
	if err != nil {
		return err
	}
	var copies []*partitionCopy
	var total int64
	for i := range c.m.Topics {
		t := &c.m.Topics[i]
		for n := range t.Partitions {
			t.Partitions[n] = c.reusable(t, n, starts[i][n])
			total += max(0, ends[i][n]-t.Partitions[n].End)
			copies = append(copies, &partitionCopy{creation: c, partition: &t.Partitions[n], topicIndex: i, number: n, target: ends[i][n]})
		}
	}
	c.Meter.Begin("copying", total)
	return logcopy.Each(ctx, c.Parallel, copies, func(ctx context.Context, p *partitionCopy) error { return p.runUnlessGone(ctx) })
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

// partitionCopy copies one partition, and uploads each object while it reads the next.
type partitionCopy struct {
	*creation
	*partition
	topicIndex, number int
	target             int64 // it ends at or above this offset

	open    object // being filled; its batches are in buffer
	buffer  *[]byte
	uploads errgroup.Group // at most one; it appends to Objects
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
	if uploadErr := p.uploads.Wait(); err == nil {
		err = uploadErr
	}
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
		if cursor, err = p.restart(p.Start); err != nil {
			return err
		}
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
			if cursor, err = p.restart(deleted.LogStart); err != nil {
				return err
			}
			firstRead = time.Time{}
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
func (p *partitionCopy) restart(start int64) (*logcopy.Cursor, error) {
	if err := p.uploads.Wait(); err != nil {
		return nil, err
	}
	p.Start, p.Objects = start, nil
	p.begin(start)
	return p.source.Cursor(p.name(), logcopy.Position{Offset: start, Epoch: record.NoEpoch}), nil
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
	p.open, p.buffer = object{From: from, Oldest: record.NoTimestamp}, nil
}

func (p *partitionCopy) add(ctx context.Context, chunk logcopy.Chunk) error {
	if p.buffer != nil && len(*p.buffer)+len(chunk.Batches) > objectBytes {
		if err := p.flush(ctx, chunk.From); err != nil {
			return err
		}
	}
	for h := range chunk.All() {
		if !h.IsControl() && h.MaxTimestamp >= 0 && (p.open.Oldest < 0 || h.MaxTimestamp < p.open.Oldest) {
			p.open.Oldest = h.MaxTimestamp
		}
	}
	if p.buffer == nil {
		p.buffer = p.newBuffer()
	}
	*p.buffer = append(*p.buffer, chunk.Batches...)
	return nil
}

func (c *creation) newBuffer() *[]byte {
	if b, ok := c.buffers.Get().(*[]byte); ok {
		*b = (*b)[:0]
		return b
	}
	const footerBytes = 1 << 10
	return new(make([]byte, 0, objectBytes+footerBytes))
}

// flush closes the open object at an offset and starts its upload.
func (p *partitionCopy) flush(ctx context.Context, end int64) error {
	if err := p.uploads.Wait(); err != nil || p.buffer == nil {
		return err
	}
	o, buffer := p.open, p.buffer
	o.End, o.Key = end, fmt.Sprintf("%s/%d-%d-%d", p.m.dataDir(), p.topicIndex, p.number, o.From)
	p.begin(end)
	p.uploads.Go(func() error {
		data := objectRef{&o, &p.m.Topics[p.topicIndex], p.number}.seal(*buffer)
		if err := p.Store.Put(ctx, o.Key, data); err != nil {
			return err
		}
		p.buffers.Put(buffer)
		p.Objects = append(p.Objects, o)
		return nil
	})
	return nil
}
