package backup

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"slices"
	"sync"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// maxRewinds is how often a partition is copied again after the target has lost records.
const maxRewinds = 3

// RestoreOptions configures Restore.
type RestoreOptions struct {
	ID           string // empty: the newest backup
	Topics       logcopy.Selection
	Rename       map[string]string
	Configs      map[string]string // override those of every topic
	Replication  int16             // 0: that of the source
	AllowExpired bool              // restore records that retention will delete
	ACLs         logcopy.ACLScope
	Quotas       bool
	SkipGroups   *logcopy.Selection // whose offsets are not restored; nil: none
	DryRun       bool
}

// Restored is the result of Restore.
type Restored struct {
	ID       string          `json:"id"`
	DryRun   bool            `json:"dryRun"`
	Topics   []RestoredTopic `json:"topics"`
	Groups   int             `json:"groups"`
	ACLs     int             `json:"acls"`
	Quotas   int             `json:"quotas"`
	Warnings []string        `json:"warnings"`
	Skipped  []string        `json:"skipped"` // group offsets that could not be restored
}

// RestoredTopic describes one restored topic.
type RestoredTopic struct {
	Name       string `json:"name"`
	Source     string `json:"source"` // its name in the backup
	Partitions int    `json:"partitions"`
	Bytes      int64  `json:"bytes"`
	// Aborted counts the transactions that were open at the end of the backup, once per partition.
	Aborted int `json:"abortedTransactions"`
}

// restoration is one run of Restore.
type restoration struct {
	*Job
	target   *logcopy.Conn
	opt      RestoreOptions
	m        *manifest                 // with the selected topics only
	external map[string]*ExternalTopic // by name, if the records are not in a backup

	mu     sync.Mutex // guards result while workers run
	result Restored
}

// Restore imports a backup into new topics. They stay read-only until everything has been read back and compared, so an interrupted run
// can be repeated. Every check that needs no records comes before the first change.
func (j *Job) Restore(ctx context.Context, target *logcopy.Conn, opt RestoreOptions) (*Restored, error) {
	j.Meter.Begin("checking the backup and the cluster", 0)
	r := &restoration{Job: j, target: target, opt: opt, result: Restored{Warnings: []string{}, Skipped: []string{}}}
	if err := r.load(ctx); err != nil {
		return nil, err
	}
	return r.run(ctx)
}

func (r *restoration) run(ctx context.Context) (*Restored, error) {
	j, target, opt := r.Job, r.target, r.opt
	missing, err := r.planTopics(ctx)
	if err != nil {
		return nil, err
	}
	acls, err := r.planAccess(ctx)
	if err != nil {
		return nil, err
	}
	groups := r.planGroups(ctx)
	if opt.DryRun {
		r.result.DryRun, r.result.Groups, r.result.ACLs = true, groups, len(acls)
		if opt.Quotas {
			r.result.Quotas = len(r.m.Quotas)
		}
		slices.Sort(r.result.Warnings)
		return &r.result, nil
	}
	j.Meter.Begin("creating topics", 0)
	var claimed map[string]metadata.ImportRef
	if err = logcopy.Each(ctx, j.Parallel, missing, target.CreateImport); err == nil {
		claimed, err = target.Claim(ctx, r.owners())
	}
	if err == nil {
		err = r.restoreAccess(ctx, acls) // before there are records to protect
	}
	if err == nil {
		err = r.restoreClaimed(ctx, claimed)
	}
	if err != nil {
		return nil, &UnfinishedError{err, r.m.ID}
	}
	slices.Sort(r.result.Warnings)
	slices.Sort(r.result.Skipped)
	return &r.result, nil
}

// UnfinishedError is the error of a restore that may have created topics.
type UnfinishedError struct {
	error
	ID string // of the backup
}

func (e *UnfinishedError) Unwrap() error { return e.error }

func (r *restoration) restoreClaimed(ctx context.Context, claimed map[string]metadata.ImportRef) error {
	var partitions []*partitionImport
	var total int64
	for i, t := range r.result.Topics {
		total += t.Bytes
		for n := range t.Partitions {
			id := logcopy.Partition{Topic: t.Name, TopicID: claimed[t.Name].Topic, Number: int32(n)}
			partitions = append(partitions, &partitionImport{restoration: r, partition: &r.m.Topics[i].Partitions[n], topicIndex: i, id: id,
				writer: r.target.Writer(id, claimed[t.Name].Epoch)})
		}
	}
	phase := func(name string, total int64, step func(*partitionImport, context.Context) error) error {
		r.Meter.Begin(name, total)
		return logcopy.Each(ctx, r.Parallel, partitions, func(ctx context.Context, p *partitionImport) error {
			if err := step(p, ctx); err != nil {
				return fmt.Errorf("%s: %w", p.id, err)
			}
			return nil
		})
	}
	if err := phase("restoring", total, (*partitionImport).write); err != nil {
		return err
	}
	if err := phase("reading back", total, (*partitionImport).readBack); err != nil {
		return err
	}
	r.Meter.Begin("committing group offsets", 0)
	if err := r.commitOffsets(ctx, claimed); err != nil {
		return err
	}
	if err := phase("promoting", 0, (*partitionImport).checkEnd); err != nil {
		return err
	}
	if err := r.target.Promote(ctx, claimed); err != nil {
		return fmt.Errorf("everything is restored, but the topics may still be read-only (if not, a rerun finds that they exist): %w", err)
	}
	return nil
}

// planGroups leaves out the groups to skip, and counts the others. It warns of existing ones that get offsets in a renamed topic: no member
// will ever advance those, so they count as lag.
func (r *restoration) planGroups(ctx context.Context) int {
	if skip := r.opt.SkipGroups; skip != nil {
		r.m.Offsets = slices.DeleteFunc(r.m.Offsets, func(o groupOffset) bool { return skip.Matches(o.Group) })
		r.m.ShareGroups = slices.DeleteFunc(r.m.ShareGroups, func(g shareGroup) bool { return skip.Matches(g.Name) })
	}
	inRenamed := map[string]bool{}
	for _, o := range r.m.Offsets {
		inRenamed[o.Group] = inRenamed[o.Group] || r.newName(o.Topic) != o.Topic
	}
	for _, g := range r.m.ShareGroups {
		inRenamed[g.Name] = slices.ContainsFunc(g.Offsets, func(o startOffset) bool { return r.newName(o.Topic) != o.Topic })
	}
	if len(r.opt.Rename) == 0 {
		return len(inRenamed)
	}
	existing, err := r.target.GroupNames(ctx)
	if err != nil {
		r.warn("the groups that already exist are unknown: %v", err)
	}
	for _, group := range existing {
		if inRenamed[group] {
			r.warn("group %s already exists, and gains offsets in renamed topics; --skip-groups prevents that", group)
		}
	}
	return len(inRenamed)
}

// commitOffsets restores the group offsets. One beyond the end of the backup would skip the records that are produced next.
func (r *restoration) commitOffsets(ctx context.Context, claimed map[string]metadata.ImportRef) error {
	topics := r.m.topicsByName()
	all, err := r.offsetsToRestore(ctx)
	if err != nil {
		return err
	}
	ends := map[string]map[int32]int64{}
	for name, t := range topics {
		ends[name] = map[int32]int64{}
		for n := range t.Partitions {
			ends[name][int32(n)] = t.Partitions[n].End
		}
	}
	for _, warning := range logcopy.OffsetWarnings(all, ends) {
		r.warn("%s", warning)
	}
	for i := range all {
		o := &all[i]
		if end := topics[o.Topic].Partitions[o.Partition].End; o.Offset > end {
			r.warn("group %s was at offset %d of %s/%d, beyond the end: it continues at %d", o.Group, o.Offset, o.Topic, o.Partition, end)
			o.Offset = end
		}
		o.Topic = r.newName(o.Topic)
	}
	groups := map[string]bool{}
	err = logcopy.Each(ctx, r.Parallel, logcopy.ByGroupAndTopic(all), func(ctx context.Context, offsets []logcopy.GroupOffset) error {
		first := offsets[0]
		skipped, err := r.target.CommitImported(ctx, claimed[first.Topic], offsets)
		r.mu.Lock()
		defer r.mu.Unlock()
		if skipped != "" {
			r.result.Skipped = append(r.result.Skipped, fmt.Sprintf("offsets of group %s in %s: %s", first.Group, first.Topic, skipped))
		} else {
			groups[first.Group] = true
		}
		return err
	})
	r.result.Groups = len(groups)
	return err
}

// partitionImport restores one partition.
type partitionImport struct {
	*restoration
	*partition
	topicIndex int
	id         logcopy.Partition
	writer     *logcopy.Writer
	written    []byte // sum of its digest
}

func (p *partitionImport) write(ctx context.Context) error {
	for rewinds := 0; ; rewinds++ {
		if err := p.writeOnce(ctx); !errors.Is(err, logcopy.ErrRewound) || rewinds == maxRewinds {
			return err
		}
	}
}

// writeOnce reads all ranges, also those that an earlier run has imported: the comparison needs them.
func (p *partitionImport) writeOnce(ctx context.Context) error {
	if err := p.writer.Sync(ctx); err != nil {
		return err
	}
	d, from := newDigest(), int64(0) // the offsets below the first batch become fillers
	err := p.read(ctx, func(batches []byte, end, size int64) error {
		chunk := logcopy.Chunk{From: from, End: end, Batches: batches}
		from = end
		for h, batch := range chunk.All() {
			if h.EndOffset() <= p.Start { // deleted between two backups
				chunk.Batches = chunk.Batches[len(batch):]
			}
		}
		d.add(chunk)
		if err := p.writer.Append(ctx, chunk); err != nil {
			return err
		}
		return p.Meter.Add(ctx, size, int(size))
	})
	if err != nil {
		return err
	}
	if err := p.writer.Append(ctx, logcopy.Chunk{From: from, End: p.End}); err != nil {
		return err
	}
	if err := p.checkEnd(ctx); err != nil {
		return err
	}
	if p.written = d.Sum(nil); p.Start == 0 {
		return nil
	}
	return p.writer.DeleteBefore(ctx, p.Start)
}

// read is ExternalPartition.Read for any partition.
func (p *partitionImport) read(ctx context.Context, each func(batches []byte, end, size int64) error) error {
	t := &p.m.Topics[p.topicIndex]
	if external := p.external[t.Name]; external != nil {
		return external.Partitions[p.id.Number].Read(ctx, each)
	}
	for i := range p.Ranges {
		chunk, err := rangeRef{&p.Ranges[i], t, int(p.id.Number)}.read(ctx, p.Store)
		if err != nil {
			return err
		}
		if err := each(chunk.Batches, chunk.End, p.Ranges[i].Size); err != nil {
			return err
		}
	}
	return nil
}

// checkEnd checks that exactly the backup's offsets are committed.
func (p *partitionImport) checkEnd(ctx context.Context) error {
	switch err := p.writer.Sync(ctx); {
	case err != nil:
		return err
	case p.writer.End < p.End:
		return logcopy.ErrRewound
	case p.writer.End > p.End:
		return fmt.Errorf("it ends at offset %d, and the backup at %d", p.writer.End, p.End)
	}
	return nil
}

// readBack compares what a consumer gets with the backup.
func (p *partitionImport) readBack(ctx context.Context) error {
	d, cursor := newDigest(), p.target.Cursor(p.id, logcopy.Position{Offset: p.Start, Epoch: record.NoEpoch})
	for cursor.Offset < p.End {
		chunk, err := cursor.Next(ctx)
		if err != nil {
			return err
		}
		d.add(chunk)
		if err := p.Meter.Add(ctx, int64(len(chunk.Batches)), len(chunk.Batches)); err != nil {
			return err
		}
	}
	if !slices.Equal(d.Sum(nil), p.written) {
		return errors.New("the records that were read back differ from the backup: delete the topic and restore it again")
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.result.Topics[p.topicIndex].Aborted += len(d.open)
	return nil
}

// digest summarizes batches by offset, size and CRC. Their readers have checked the CRCs.
type digest struct {
	hash.Hash
	open map[int64]bool // producers with an open transaction
}

func newDigest() *digest { return &digest{sha256.New(), map[int64]bool{}} }

func (d *digest) add(chunk logcopy.Chunk) {
	var b []byte
	for h := range chunk.All() {
		b = binary.BigEndian.AppendUint64(b, uint64(h.BaseOffset))
		b = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(b, uint32(h.Length)), h.CRC)
		if h.IsControl() {
			delete(d.open, h.ProducerID)
		} else if h.IsTransactional() {
			d.open[h.ProducerID] = true
		}
	}
	_, _ = d.Write(b) // a hash never fails
}
