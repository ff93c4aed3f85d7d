package tier

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"cordwood/fsm/partition"
	"cordwood/logstore"
	"cordwood/logstore/record"
	"cordwood/logstore/store"
	"cordwood/transport/dialect"
)

const (
	checkStep        = 5 * time.Second // after which a step of a check takes no further object
	maxStepProblems  = 100
	manifestAttempts = 10 // each upload replaces the manifest that a check is about to read
)

// Inspector checks and repairs the remote logs that a node leads, one call at a time. It uses no cache, so it sees what the store has now.
type Inspector struct {
	t    *Tier
	turn chan struct{}
}

// NewInspector returns the Inspector of a node.
func NewInspector(t *Tier) *Inspector { return &Inspector{t: t, turn: make(chan struct{}, 1)} }

// inspection is a partition's record with its manifest.
type inspection struct {
	Leader
	t        *Tier
	dir      remoteLog
	manifest *manifest // nil if it is lost
	lost     error     // why

	snapshotLost bool
	verdicts     []func(*partitionState) // changes of the findings, which count once the store is identified again
}

// shareFindings exchanges the findings with the partition's summary now. The scheduler repeats and reports a failure.
func (s *inspection) shareFindings(ctx context.Context) {
	if s.waiting() {
		return
	}
	if err := s.t.summarize(ctx, s.Leader); err != nil {
		s.t.rescan.Wake()
	}
}

// inspect calls f with a partition's current state. The store is identified first, or a failed mount would look like lost objects.
func (in *Inspector) inspect(ctx context.Context, id record.PartitionID, f func(*inspection) error) error {
	select {
	case in.turn <- struct{}{}:
		defer func() { <-in.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := in.t.checkIdentity(ctx); err != nil {
		return err
	}
	for range manifestAttempts {
		p, err := in.leader(id)
		if err != nil {
			return err
		}
		s := &inspection{Leader: p, t: in.t, dir: in.t.remoteLog(p.Remote.ID, id.Partition)}
		err = confirmed(func() error { return s.loadManifest(ctx) })
		switch {
		case err != nil && !isDamage(err):
			return err
		case err != nil && !s.waiting() && in.t.superseded(p):
			continue
		}
		s.lost = err
		s.shareFindings(ctx)
		return f(s)
	}
	return errors.New("the manifest is replaced faster than it can be read")
}

// leader also returns a leader that waits, since only a repair may end its wait.
func (in *Inspector) leader(id record.PartitionID) (Leader, error) {
	if p, waits := in.t.opt.Replicas.WaitingLeader(id); waits {
		return p, nil
	}
	return in.t.opt.Replicas.TieredLeader(id)
}

// waiting reports whether the leader has yet to restart at the remote end. It has no log to compare with, and commits no manifest.
func (s *inspection) waiting() bool { return s.Log == nil }

// confirmed repeats a read that has found damage, which may have happened in transit.
func confirmed(read func() error) error {
	if err := read(); !isDamage(err) {
		return err
	}
	return read()
}

func (s *inspection) loadManifest(ctx context.Context) error {
	if s.Remote.Key == "" {
		s.manifest = &manifest{}
		return nil
	}
	m, err := s.dir.readManifest(ctx, path.Base(s.Remote.Key))
	if err != nil {
		return err
	}
	next := s.Remote.Start
	for _, o := range m.objects[m.find(next):] {
		if o.base > next {
			break
		}
		next = o.end
	}
	if next != s.Remote.End {
		return fmt.Errorf("%s: %w: its objects end at offset %d instead of %d", s.Remote.Key, errCorruptManifest, next, s.Remote.End)
	}
	s.manifest = m
	return nil
}

// Check runs one step of a check: it examines the objects that end above from, for a few seconds. The first step also examines the
// manifest, the producer snapshot, the seam to the local log and the objects that the manifest does not list.
func (in *Inspector) Check(ctx context.Context, id record.PartitionID, q dialect.TierRequest) (*dialect.TierCheck, error) {
	result := &dialect.TierCheck{}
	err := in.inspect(ctx, id, func(s *inspection) error {
		if s.lost != nil {
			result.Problems = append(result.Problems, dialect.TierProblem{Kind: dialect.TierManifestLost, Detail: s.lost.Error()})
			s.found(finding{Manifest: s.Remote.Key, Detail: s.lost.Error()})
		} else {
			s.verdicts = append(s.verdicts, (*partitionState).clearManifestFindings)
		}
		if q.From == 0 {
			if err := s.checkSnapshot(ctx, result); err != nil {
				return err
			}
		}
		if q.From == 0 && !s.waiting() {
			if err := s.checkDirectory(ctx, result); err != nil {
				return err
			}
			s.noteStoreAhead(result.Problems)
		}
		if s.lost == nil {
			if err := s.checkObjects(ctx, q, result); err != nil {
				return err
			}
		}
		if err := s.t.checkIdentity(ctx); err != nil {
			return err
		}
		for _, verdict := range s.verdicts {
			s.t.update(id, verdict)
		}
		s.shareFindings(ctx)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return result, nil
}

func (s *inspection) found(f finding) {
	s.verdicts = append(s.verdicts, func(state *partitionState) { state.addFinding(f) })
}

func (s *inspection) noteStoreAhead(problems []dialect.TierProblem) {
	detail := ""
	for _, p := range problems {
		if p.Kind == dialect.TierStoreAhead {
			detail = p.Detail
		}
	}
	s.verdicts = append(s.verdicts, func(state *partitionState) { state.storeAhead = detail })
}

// suspects reports whether an object has a finding. Only reading all of it clears that.
func (s *inspection) suspects(o object) (suspect bool) {
	s.t.update(s.ID, func(state *partitionState) {
		suspect = slices.ContainsFunc(state.findings, func(f finding) bool { return f.overlaps(o.base, o.end) })
	})
	return suspect || s.snapshotLost && o.end == s.Remote.End
}

func (s *inspection) checkSnapshot(ctx context.Context, result *dialect.TierCheck) error {
	err := s.snapshotError(ctx)
	if !errors.Is(err, partition.ErrSnapshotLost) {
		return err
	}
	detail := fmt.Sprintf("no replica can restart at offset %d: %v", s.Remote.End, err)
	result.Problems = append(result.Problems, dialect.TierProblem{Kind: dialect.TierSnapshotLost, Detail: detail})
	s.snapshotLost = true
	s.found(finding{Base: s.Remote.End - 1, End: s.Remote.End, Detail: detail})
	return nil
}

func (s *inspection) checkDirectory(ctx context.Context, result *dialect.TierCheck) error {
	entries, err := s.dir.store.List(ctx, s.dir.dir)
	if err != nil {
		return err
	}
	if s.t.hasGap(s.Leader) {
		detail := DescribeGap(s.Remote.End, s.Log.StartOffset())
		result.Problems = append(result.Problems, dialect.TierProblem{Kind: dialect.TierGap, Detail: detail})
	}
	storeEnd, err := s.unlistedEnd(ctx, entries)
	if err != nil {
		return err
	}
	logEnd := s.Log.EndOffset() // read after the listing, so it is beyond every upload of this leader
	if storeEnd > logEnd {
		result.Problems = append(result.Problems, dialect.TierProblem{Kind: dialect.TierStoreAhead, Detail: fmt.Sprintf(
			"%s has records up to offset %d, but the log ends at %d: it was rolled back, or another cluster uses this store",
			s.dir.dir, storeEnd-1, logEnd)})
	}
	if s.lost != nil || s.t.hasGap(s.Leader) {
		return nil //nolint:nilerr // both are among the problems
	}
	found, err := s.findUnlisted(ctx, entries)
	if err != nil {
		return err
	}
	result.Orphans, result.Unknown = countOrphans(found.orphans), countOrphans(found.unknown)
	if len(found.unknown) > 0 && storeEnd <= logEnd && s.t.image().TierDeletionPaused() {
		result.Problems = append(result.Problems, dialect.TierProblem{Kind: dialect.TierStoreAhead, Detail: fmt.Sprintf(
			"%s has other records than the log: it was rolled back, or another cluster uses this store", found.unknown[0].Key)})
	}
	return nil
}

// DescribeGap says which records are in neither tier.
func DescribeGap(remoteEnd, localStart int64) string {
	return fmt.Sprintf("offsets %d to %d are below the local log, but above the remote end", remoteEnd, localStart-1)
}

// unlistedEnd returns the end offset of the intact object that begins furthest beyond the remote end, or 0 if there is none.
func (s *inspection) unlistedEnd(ctx context.Context, entries []store.Entry) (int64, error) {
	slices.SortFunc(entries, func(a, b store.Entry) int { return strings.Compare(b.Key, a.Key) }) // names begin with their offset
	for _, e := range entries {
		base, _, kind, ok := parseName(path.Base(e.Key))
		if !ok || kind != objectKind || base < s.Remote.End {
			continue
		}
		f, err := s.dir.readFooter(ctx, path.Base(e.Key), e.Size)
		if err == nil {
			return f.End, nil
		}
		if !isDamage(err) {
			return 0, err
		}
	}
	return 0, nil
}

func (s *inspection) checkObjects(ctx context.Context, q dialect.TierRequest, result *dialect.TierCheck) error {
	objects, began := s.manifest.objects[s.manifest.find(max(q.From, s.Remote.Start)):], time.Now()
	for i, o := range objects {
		if i > 0 && (time.Since(began) > checkStep || len(result.Problems) >= maxStepProblems) {
			result.Next = o.base
			return nil
		}
		err := confirmed(func() error { return s.checkObject(ctx, o, q) })
		switch {
		case err != nil && !isDamage(err):
			return err
		case err != nil && s.expired(o):
			continue
		case err != nil:
			result.Problems = append(result.Problems, objectProblem(o, err))
			s.found(finding{Base: o.base, End: o.end, Detail: objectProblem(o, err).Detail})
		default:
			s.verdicts = append(s.verdicts, func(state *partitionState) { state.clearFindings(o.base, o.end) })
		}
		result.Objects++
		result.Bytes += o.dataBytes
	}
	return nil
}

func (s *inspection) checkObject(ctx context.Context, o object, q dialect.TierRequest) error {
	read := s.dir.readFooter
	if q.Deep || s.suspects(o) {
		read = s.dir.verify
	}
	f, err := read(ctx, o.name, o.size)
	if err == nil && (f.Base != o.base || f.End != o.end) {
		return s.dir.named(o.name, fmt.Errorf("%w: its footer has the offsets %d to %d", logstore.ErrCorruptObject, f.Base, f.End-1))
	}
	return err
}

// expired reports whether an object may have been deleted since the manifest was read.
func (s *inspection) expired(o object) bool {
	current := s.t.image().RemoteLog(s.ID)
	return current == nil || current.ID != s.Remote.ID || current.Start >= o.end
}

func objectProblem(o object, err error) dialect.TierProblem {
	problem := dialect.TierProblem{Kind: dialect.TierObjectCorrupt, Detail: fmt.Sprintf("offsets %d to %d: %v", o.base, o.end-1, err)}
	if errors.Is(err, fs.ErrNotExist) {
		problem.Kind = dialect.TierObjectMissing
	}
	return problem
}

// Damaged reports whether an error of Status means that an object or a manifest is missing or corrupt.
func Damaged(err error) bool { return isDamage(err) }
