package tier

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"time"

	"cordwood/logstore"
	"cordwood/logstore/record"
)

// StoredPartition is the offsets [Start, End) of a partition of a StoredTopic.
type StoredPartition struct {
	Start, End int64
	Bytes      int64
	OldestTime int64     // the lowest of the objects' newest timestamps; -1 if there is none
	AsOf       time.Time // when its summary was written; zero without one

	Gaps    []string // offsets that the store should have, and lacks
	Forks   []string // histories of which the store does not say which one counts
	Omitted []string // objects that may have further records

	listing
	objects []object
}

// Partition finds the objects of a partition. It ends at the one of lastObjects, which are keys, that is in its directory, if any is.
//
// The summary names the last committed object, and each object its predecessor, so no failed upload and no upload of a copy of the cluster
// is taken for part of the log.
func (t *StoredTopic) Partition(ctx context.Context, number int, lastObjects []string) (*StoredPartition, error) {
	r := t.partition(number)
	summaries, summaryErr := r.readSummaries(ctx)
	if summaryErr != nil && !isDamage(summaryErr) {
		return nil, summaryErr
	}
	l, err := r.list(ctx) // after the summaries, so it has all that they name
	if err != nil {
		return nil, err
	}
	p := &StoredPartition{listing: l, OldestTime: record.NoTimestamp}
	if summaryErr != nil {
		if len(l.sizes) > 0 {
			p.Gaps = append(p.Gaps, fmt.Sprintf("all offsets, because the log start offset is unknown: %v", summaryErr))
		}
		return p, nil
	}
	if i := slices.IndexFunc(lastObjects, func(key string) bool { return path.Dir(key) == r.dir }); i >= 0 {
		err = p.followChoice(ctx, summaries, path.Base(lastObjects[i]))
	} else {
		err = p.followSummaries(ctx, summaries)
	}
	p.dropMissing()
	return p, err
}

// readSummaries returns the newest summary, followed by the older ones that are still readable.
func (r remoteLog) readSummaries(ctx context.Context) ([]*summary, error) {
	newest, names, err := r.newestSummary(ctx)
	if err != nil {
		return nil, err
	}
	if newest == nil {
		return nil, errNoSummary
	}
	all := []*summary{newest}
	for _, name := range slices.Backward(names[:len(names)-1]) {
		s, err := r.readSummary(ctx, name)
		if err == nil {
			all = append(all, s)
		} else if !isDamage(err) {
			return nil, err
		}
	}
	return all, nil
}

func (p *StoredPartition) followChoice(ctx context.Context, summaries []*summary, last string) error {
	s := summaries[max(0, slices.IndexFunc(summaries, func(s *summary) bool { return s.LastObject == last }))]
	l, err := p.readLink(ctx, last)
	if err != nil {
		return err
	}
	p.Start, p.End, p.AsOf = s.Start, max(s.Start, l.end), s.WrittenAt
	return p.findChain(ctx, last)
}

func (p *StoredPartition) followSummaries(ctx context.Context, summaries []*summary) error {
	newest := summaries[0]
	p.End, p.AsOf = newest.End, newest.WrittenAt
	for _, s := range summaries {
		p.Start = max(p.Start, s.Start)
	}
	p.End = max(p.End, p.Start)
	if err := p.findChain(ctx, newest.LastObject); err != nil {
		return err
	}
	if err := p.extend(ctx, newest); err != nil {
		return err
	}
	chain := map[string]bool{}
	for _, o := range p.objects {
		chain[o.name] = true
	}
	for _, s := range summaries[1:] {
		inGap := len(p.Gaps) > 0 && s.End <= p.End && (len(p.objects) == 0 || s.End <= p.objects[0].base)
		if s.End > p.Start && !chain[s.LastObject] && !inGap {
			p.Forks = append(p.Forks, fmt.Sprintf("one history %s, and another %s", p.describeEnd(newest), p.describeEnd(s)))
		}
	}
	others := slices.DeleteFunc(slices.Sorted(maps.Keys(p.sizes)), func(name string) bool {
		base, _, _, _ := parseName(name)
		mayBeForeign := newest.Restored || uploadedWhilePaused(name)
		return chain[name] || base < p.Start || base < p.End && !mayBeForeign
	})
	if n := len(others); n > 0 {
		p.Omitted = append(p.Omitted, fmt.Sprintf("objects of a fork, or beyond a gap, that the cluster has not recorded: %d, up to %s",
			n, p.log.key(others[n-1])))
	}
	return nil
}

func (p *StoredPartition) describeEnd(s *summary) string {
	return fmt.Sprintf("ends at offset %d with %s as of %s", s.End, p.log.key(s.LastObject), s.WrittenAt.Format(time.RFC3339))
}

// findChain finds the objects from Start up to the one named last. Only a manifest knows what precedes a lost one.
func (p *StoredPartition) findChain(ctx context.Context, last string) error {
	for _, name := range p.manifests[p.End] {
		m, err := p.log.readManifest(ctx, name)
		if err != nil && !isDamage(err) {
			return err
		}
		if err == nil && m.objects[len(m.objects)-1].name == last && m.holds(p.Start) {
			p.objects = m.objects[m.find(p.Start):]
			return p.refreshEntries(ctx)
		}
	}
	for name, end := last, p.End; end > p.Start; {
		l, err := p.readLink(ctx, name)
		if err != nil && !isDamage(err) {
			return err
		}
		if err != nil || l.end != end {
			p.Gaps = append(p.Gaps, fmt.Sprintf("offsets %d to %d: the chain of objects breaks at %s", p.Start, end-1, p.log.key(name)))
			break
		}
		p.objects = append(p.objects, l.object)
		name, end = l.previous, l.base
	}
	slices.Reverse(p.objects)
	return nil
}

// refreshEntries accepts objects that a repair has written again since the manifest.
func (p *StoredPartition) refreshEntries(ctx context.Context) error {
	for i, o := range p.objects {
		if p.sizes[o.name] == o.size {
			continue
		}
		l, err := p.readLink(ctx, o.name)
		if err != nil && !isDamage(err) {
			return err
		}
		if err == nil && l.end == o.end && max(l.base, p.Start) == max(o.base, p.Start) {
			p.objects[i] = l.object
		}
	}
	return nil
}

// extend adds what was uploaded after the summary, for as long as exactly one object continues the log. Leaders upload only committed
// records. An upload of an earlier leader than the summary's was fenced, and after a restore of the metadata any may be of another history.
func (p *StoredPartition) extend(ctx context.Context, s *summary) error {
	last := link{object: object{name: s.LastObject, end: p.End}, epochs: []logstore.EpochStart{{Epoch: record.NoEpoch}}}
	for !s.Restored {
		next, err := p.successors(ctx, last)
		next = slices.DeleteFunc(next, func(l link) bool {
			_, epoch, _, _ := parseName(l.name)
			return epoch < s.LeaderEpoch || uploadedWhilePaused(l.name)
		})
		if err != nil || len(next) != 1 {
			return err
		}
		last = next[0]
		p.objects = append(p.objects, last.object)
		p.End = last.end
	}
	return nil
}

// dropMissing turns the objects that the store lacks into gaps, and sums up the others.
func (p *StoredPartition) dropMissing() {
	var present []object
	for _, o := range p.objects {
		if p.sizes[o.name] != o.size {
			p.Gaps = append(p.Gaps, fmt.Sprintf("offsets %d to %d: %s is missing or cut off", max(o.base, p.Start), o.end-1, p.log.key(o.name)))
			continue
		}
		present = append(present, o)
		p.Bytes += o.dataBytes
		if o.maxTimestamp >= 0 && (p.OldestTime < 0 || o.maxTimestamp < p.OldestTime) {
			p.OldestTime = o.maxTimestamp
		}
	}
	p.objects = present
}

// Read passes the committed batches to each, in order, with the offset up to which they reach and the bytes that they took in the store.
//
// The marker of a transaction may not have been uploaded, or lie in a gap, but every object knows the outcome of its own batches. So
// aborted batches are left out, and committed ones lose their transactional flag: no marker can change either afterwards.
func (p *StoredPartition) Read(ctx context.Context, each func(batches []byte, end, storedBytes int64) error) error {
	for _, o := range p.objects {
		var f *logstore.ObjectFooter
		err := confirmed(func() (err error) {
			f, err = p.log.readListed(ctx, o)
			return err
		})
		if err != nil {
			return err
		}
		for _, info := range f.Chunks[f.FindChunk(p.Start):] {
			var chunk *logstore.Chunk
			err := confirmed(func() (err error) {
				chunk, err = p.log.readChunk(ctx, o.name, info)
				return err
			})
			if err != nil {
				return err
			}
			if err := each(committedBatches(chunk), info.End, info.BatchBytes); err != nil {
				return err
			}
		}
	}
	return nil
}

func committedBatches(chunk *logstore.Chunk) []byte {
	kept := make([]byte, 0, len(chunk.Batches))
	for h, batch := range batchesOf(chunk) {
		isEpochMarker := h.IsControl() && !h.HasProducer()
		switch {
		case h.Count == 0 || isEpochMarker || chunk.IsAborted(&h):
		case h.IsTransactional() && !h.IsControl():
			h.Attributes &^= record.AttrTransactional
			kept = record.AppendBatch(kept, h, batch[record.HeaderSize:])
		default:
			kept = append(kept, batch...)
		}
	}
	return kept
}
