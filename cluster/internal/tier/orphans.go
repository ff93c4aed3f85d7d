package tier

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"path"
	"slices"
	"strings"

	"cordwood/fsm/partition"
	"cordwood/logstore"
	"cordwood/logstore/record"
	"cordwood/logstore/store"
	"cordwood/transport/dialect"
)

// ErrRefused means that a repair or a deletion has changed nothing, because it could lose or misreport records.
var ErrRefused = errors.New("refused")

// unlisted are the entries of a partition's directory that its manifest does not name.
type unlisted struct {
	orphans []store.Entry // deleting them loses no record
	unknown []store.Entry // they may be the only copy of acknowledged records
}

// findUnlisted sorts the entries that are of either kind. Names that Cordwood does not write are left alone.
//
// An upload of the current leader epoch may still be committed, so only earlier epochs leave orphans: their commits are fenced, and the
// manifest has all that succeeded. What begins below the log start offset is fenced in any epoch. But after a rollback of the metadata,
// offsets and epochs are used again, and a committed object looks like a failed upload. So an object is an orphan only if the log has the
// same batches.
func (s *inspection) findUnlisted(ctx context.Context, entries []store.Entry) (found unlisted, err error) {
	used := map[string]bool{path.Base(s.Remote.Key): true}
	for _, o := range s.manifest.objects {
		used[o.name] = true
	}
	for _, page := range s.manifest.pages {
		used[page] = true
	}
	for _, e := range entries {
		name := path.Base(e.Key)
		offset, epoch, kind, ok := parseName(finalName(name))
		if !ok || used[name] || path.Dir(e.Key) != s.dir.dir {
			continue
		}
		superseded := offset < s.Remote.End || kind == manifestKind && offset == s.Remote.End
		fenced := epoch < s.LeaderEpoch && superseded || epoch == s.LeaderEpoch && offset < s.Remote.Start
		var err error
		if isName(name, objectKind) && (fenced || s.mayBeForeign(name)) {
			err = s.compareUnlisted(ctx, name, e.Size)
		}
		switch {
		case errors.Is(err, errOtherBatches):
			found.unknown = append(found.unknown, e)
		case isDamage(err) || errors.Is(err, errLocalLog): // there is nothing to compare with at present
		case err != nil:
			return found, err
		case fenced:
			found.orphans = append(found.orphans, e)
		}
	}
	return found, nil
}

// mayBeForeign reports whether other metadata than this cluster's may have committed an object.
func (s *inspection) mayBeForeign(name string) bool {
	return wasRestored(s.Remote) || uploadedWhilePaused(name)
}

// compareUnlisted returns errOtherBatches if an object may have records that this log neither has nor has deleted.
func (s *inspection) compareUnlisted(ctx context.Context, name string, size int64) error {
	var f *logstore.ObjectFooter
	err := confirmed(func() (err error) {
		f, err = s.dir.readFooter(ctx, name, size)
		return err
	})
	switch {
	case isDamage(err) && !s.mayBeForeign(name):
		return nil
	case err != nil:
		return err
	case f.End > s.Log.EndOffset(), f.Base < s.Remote.Start && s.mayBeForeign(name):
		return errOtherBatches
	}
	log := committedLog{inspection: s}
	for _, info := range f.Chunks[f.FindChunk(s.Remote.Start):] {
		chunk, err := s.dir.readChunk(ctx, name, info)
		if err != nil {
			return err
		}
		for h := range batchesOf(chunk) {
			if h.EndOffset() <= s.Remote.Start {
				continue
			}
			committed, err := log.header(ctx, h.LastOffset())
			if err != nil {
				return err
			}
			if committed != h {
				return errOtherBatches
			}
		}
	}
	return nil
}

// batchesOf yields each batch of a chunk with its header.
func batchesOf(chunk *logstore.Chunk) iter.Seq2[record.Header, []byte] {
	return func(yield func(record.Header, []byte) bool) {
		for rest := chunk.Batches; len(rest) > 0; {
			h, _ := record.ParseHeader(rest) // DecodeChunk has checked them
			if !yield(h, rest[:h.Size()]) {
				return
			}
			rest = rest[h.Size():]
		}
	}
}

// committedLog reads the batch headers of both tiers at ascending offsets. It uses no cache, so a match proves that a copy exists now.
type committedLog struct {
	*inspection
	footer  *logstore.ObjectFooter
	headers []record.Header // the rest of the current chunk
}

// header returns that of the first batch that ends after offset, or the zero value if its chunk has none.
func (c *committedLog) header(ctx context.Context, offset int64) (h record.Header, err error) {
	if offset >= c.Remote.End {
		return c.localHeader(offset)
	}
	if n := len(c.headers); n == 0 || c.headers[n-1].EndOffset() <= offset {
		if err := c.load(ctx, offset); err != nil {
			return h, err
		}
	}
	for ; len(c.headers) > 0; c.headers = c.headers[1:] {
		if c.headers[0].EndOffset() > offset {
			return c.headers[0], nil
		}
	}
	return h, nil
}

func (c *committedLog) load(ctx context.Context, offset int64) (err error) {
	if !c.manifest.holds(offset) {
		return gapError(c.dir, offset)
	}
	o := c.manifest.objects[c.manifest.find(offset)]
	if c.footer == nil || c.footer.End <= offset {
		if c.footer, err = c.dir.readListed(ctx, o); err != nil {
			return err
		}
	}
	chunk, err := c.dir.readChunk(ctx, o.name, c.footer.Chunks[c.footer.FindChunk(offset)])
	if err != nil {
		return err
	}
	c.headers = nil
	for h := range batchesOf(chunk) {
		c.headers = append(c.headers, h)
	}
	return nil
}

// sweepOrphans deletes the orphans that retention has passed. Names begin with their offset, so a listing begins with those.
func (t *Tier) sweepOrphans(ctx context.Context, p Leader) (err error) {
	s := &inspection{Leader: p, t: t, dir: t.remoteLog(p.Remote.ID, p.ID.Partition)}
	if s.manifest, err = t.manifest(ctx, s.dir, p.Remote); err != nil {
		return err
	}
	entries, err := s.dir.store.ListSome(ctx, s.dir.dir, maxDeletions)
	if err != nil {
		return err
	}
	found, err := s.findUnlisted(ctx, slices.DeleteFunc(entries, func(e store.Entry) bool {
		offset, _, kind, _ := parseName(finalName(path.Base(e.Key)))
		return offset > p.Remote.Start || offset == p.Remote.Start && kind == objectKind
	}))
	if err != nil {
		return err
	}
	if _, err := t.removeEntries(ctx, found.orphans); err != nil {
		return err
	}
	if len(found.orphans) < maxDeletions {
		t.update(p.ID, func(s *partitionState) { s.sweptBelow = p.Remote.Start })
	}
	return nil
}

// finalName returns the name that an unfinished file of a directory store would have got, and any other name unchanged.
func finalName(name string) string {
	parts := strings.Split(name, ".")
	if len(parts) > 2 && parts[len(parts)-1] == "tmp" {
		return parts[0] + "." + parts[1]
	}
	return name
}

func countOrphans(entries []store.Entry) (n dialect.TierOrphans) {
	for _, e := range entries {
		n.Objects++
		n.Bytes += e.Size
	}
	return n
}

// DeleteOrphans deletes what failed uploads of earlier leaders have left. With an error, it may have deleted more than it reports.
func (in *Inspector) DeleteOrphans(ctx context.Context, id record.PartitionID) (dialect.TierOrphans, error) {
	return in.deleteUnlisted(ctx, id, func(_ *inspection, found unlisted) ([]store.Entry, error) { return found.orphans, nil })
}

// DeleteUnknown is DeleteOrphans for the objects whose records the log lacks. It takes an operator's consent.
func (in *Inspector) DeleteUnknown(ctx context.Context, id record.PartitionID) (dialect.TierOrphans, error) {
	return in.deleteUnlisted(ctx, id, func(s *inspection, found unlisted) ([]store.Entry, error) {
		return found.unknown, s.proveLeadership(ctx) // to a deposed leader, the uploads of its successor are unknown too
	})
}

func (in *Inspector) deleteUnlisted(
	ctx context.Context, id record.PartitionID, choose func(*inspection, unlisted) ([]store.Entry, error),
) (deleted dialect.TierOrphans, err error) {
	err = in.inspect(ctx, id, func(s *inspection) error {
		switch {
		case s.t.image().TierDeletionPaused():
			return fmt.Errorf("%w: %w", ErrRefused, errDeletionPaused)
		case s.lost != nil || s.waiting() || s.t.hasGap(s.Leader):
			return fmt.Errorf("%w: the remote log needs a repair first", ErrRefused)
		}
		entries, err := s.dir.store.List(ctx, s.dir.dir)
		if err != nil {
			return err
		}
		found, err := s.findUnlisted(ctx, entries)
		if err != nil {
			return err
		}
		chosen, err := choose(s, found)
		if err != nil {
			return err
		}
		deleted, err = s.t.removeEntries(ctx, chosen)
		return err
	})
	return deleted, err
}

// proveLeadership commits the same list of objects under a new key.
func (s *inspection) proveLeadership(ctx context.Context) error {
	p, err := s.t.opt.Replicas.TieredLeader(s.ID)
	switch {
	case err != nil:
		return err
	case p.LeaderEpoch != s.LeaderEpoch:
		return partition.ErrNotLeader
	case p.Remote.Key == "":
		return fmt.Errorf("%w: the partition must have an object of its own first", ErrRefused)
	}
	return s.t.changeManifest(ctx, p, func(m *manifest) *manifest { return m })
}

func (t *Tier) removeEntries(ctx context.Context, entries []store.Entry) (deleted dialect.TierOrphans, err error) {
	for some := range slices.Chunk(entries, maxDeletions) {
		keys := make([]string, len(some))
		for i, e := range some {
			keys[i] = e.Key
		}
		if err := t.removeAll(ctx, keys); err != nil {
			return deleted, err
		}
		n := countOrphans(some)
		deleted.Objects += n.Objects
		deleted.Bytes += n.Bytes
	}
	return deleted, nil
}
