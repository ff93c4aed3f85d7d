package tier

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"cordwood/logstore/record"
	"cordwood/logstore/store"
	"cordwood/transport/dialect"
)

// ErrRefused means that a repair or a deletion has changed nothing, because it could lose or misreport records.
var ErrRefused = errors.New("refused")

// orphans returns the entries of the partition's directory that may be deleted.
//
// An upload of the current leader epoch may still be committed, so only earlier epochs count: their commits are fenced, and the manifest
// has all that succeeded. What begins at or beyond the remote end stays too. After a rollback of the metadata it looks like a failed
// upload, but may be the only copy of its records, which a repair would add. Names that Cordwood does not write are left alone.
func (s *inspection) orphans(entries []store.Entry) (orphans []store.Entry) {
	used := map[string]bool{s.Remote.Key: true}
	for _, o := range s.manifest.objects {
		used[s.dir.key(o.name)] = true
	}
	for _, e := range entries {
		offset, epoch, kind, ok := parseName(finalName(path.Base(e.Key)))
		superseded := offset < s.Remote.End || kind == manifestKind && offset == s.Remote.End
		if ok && !used[e.Key] && path.Dir(e.Key) == s.dir.dir && epoch < s.LeaderEpoch && superseded {
			orphans = append(orphans, e)
		}
	}
	return orphans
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
func (in *Inspector) DeleteOrphans(ctx context.Context, id record.PartitionID) (deleted dialect.TierOrphans, err error) {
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
		for some := range slices.Chunk(s.orphans(entries), maxDeletions) {
			keys := make([]string, len(some))
			for i, e := range some {
				keys[i] = e.Key
			}
			if err := s.t.removeAll(ctx, keys); err != nil {
				return err
			}
			n := countOrphans(some)
			deleted.Objects += n.Objects
			deleted.Bytes += n.Bytes
		}
		return nil
	})
	return deleted, err
}
