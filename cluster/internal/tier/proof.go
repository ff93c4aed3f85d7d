package tier

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"path"
	"sync"
	"time"

	"cordwood/fsm/metadata"
	"cordwood/logstore"
	"cordwood/logstore/record"
)

// A commit proves that the leader's store had an object then. It may have been removed since, or this node's tier.url may lead to a copy of
// the bucket, which has the same identity. So each replica looks for the objects in its own store just before local retention deletes
// their segments. Followers also look for each new object, which reveals a second bucket long before that.

const (
	maxProofs = 16 // at the same time
	// proofRetry is also how long an object must be missing before that is reported: a follower may not know of its deletion yet.
	proofRetry = 3 * time.Second
	shortWalk  = 4 // objects; reading that many footers costs less than a manifest
)

// proofState is what a node remembers of one of its tiered replicas. Tier.mu guards it.
type proofState struct {
	log   *logstore.Log // nil unless local retention waits
	below int64         // what it would delete

	seen         string // key of the newest object that was found
	running      bool
	retryAt      time.Time
	failedAt     *metadata.RemoteLog // any other is tried at once
	missingSince time.Time
	missing      error // why the replica keeps its segments, although the store responds
}

// RequestProof is the function for logstore.Dir.RequireUploadProof.
func (t *Tier) RequestProof(log *logstore.Log, below int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.proofOf(log.ID())
	s.log, s.below = log, below
	t.reprove.Wake()
}

// proofOf requires mu.
func (t *Tier) proofOf(id record.PartitionID) *proofState {
	if t.proofs[id] == nil {
		t.proofs[id] = &proofState{}
	}
	return t.proofs[id]
}

// Unproven returns why this node's replica does not find its uploaded records in the store, or nil.
func (t *Tier) Unproven(id record.PartitionID) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.proofs[id]; s != nil {
		return s.missing
	}
	return nil
}

// proveUploads runs until ctx ends.
func (t *Tier) proveUploads(ctx context.Context) {
	var workers sync.WaitGroup
	defer workers.Wait()
	slots := make(chan struct{}, maxProofs)
	tick := time.NewTicker(scanInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-t.reprove:
		}
		for _, id := range t.dueProofs() {
			slots <- struct{}{}
			workers.Go(func() {
				t.prove(ctx, id)
				<-slots
			})
		}
	}
}

// dueProofs marks the replicas that it returns as running.
func (t *Tier) dueProofs() (due []record.PartitionID) {
	image := t.image()
	hosted := func(id record.PartitionID) bool {
		return image.RemoteLog(id) != nil && image.Partition(id).IsReplica(t.opt.NodeID)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.proofs, func(id record.PartitionID, s *proofState) bool { return !s.running && !hosted(id) })
	if t.identity.Load().err != nil {
		return nil
	}
	for id, rec := range image.RemoteLogs() {
		p := image.Partition(id)
		if !p.IsReplica(t.opt.NodeID) {
			continue
		}
		s := t.proofOf(id)
		mayRetry := rec != s.failedAt || !time.Now().Before(s.retryAt)
		unseen := p.Leader != t.opt.NodeID && s.seen != rec.LastObject
		if (s.log != nil || s.missing != nil || unseen) && !s.running && mayRetry {
			s.running = true
			due = append(due, id)
		}
	}
	return due
}

// prove looks for one replica's objects, and deletes its expired segments as far as it finds them.
func (t *Tier) prove(ctx context.Context, id record.PartitionID) {
	t.mu.Lock()
	s := t.proofs[id]
	log, below, missingSince := s.log, s.below, s.missingSince
	t.mu.Unlock()

	var err error
	rec := t.image().RemoteLog(id)
	if rec != nil {
		err = confirmed(func() error { return t.findUploads(ctx, id, rec, log, below) })
	}
	if !isDamage(err) || t.checkIdentity(ctx) != nil {
		missingSince = time.Time{}
	} else if missingSince.IsZero() {
		missingSince = time.Now()
	}
	missing := !missingSince.IsZero() && time.Since(missingSince) >= proofRetry
	if missing {
		t.logRepeated("uploaded records are not in this node's object store: its replica keeps what it has", err,
			"topicId", id.Topic, "partition", id.Partition)
	}
	t.failures.note(operation{"prove", id}, err)

	t.mu.Lock()
	defer t.mu.Unlock()
	s.running, s.missingSince = false, missingSince
	if missing || err == nil {
		s.missing = err
	}
	if isStoreError(err) {
		s.failedAt, s.retryAt = rec, time.Now().Add(proofRetry)
		return
	}
	if rec != nil {
		s.seen = rec.LastObject
	}
	if s.log == log && s.below == below {
		s.log = nil
	} else {
		t.reprove.Wake()
	}
}

// findUploads only looks for the newest object if log is nil.
func (t *Tier) findUploads(ctx context.Context, id record.PartitionID, rec *metadata.RemoteLog, log *logstore.Log, below int64) error {
	r := t.remoteLog(rec.ID, id.Partition)
	walk := footerWalk{log: r, base: rec.End}
	if !rec.SnapshotLost {
		_, walk.next = path.Split(rec.LastObject)
	}
	if err := walk.back(ctx, rec.Start, 1); err != nil || log == nil {
		return err
	}
	from, below := max(log.StartOffset(), rec.Start), min(below, rec.End)
	if err := t.checkNoFinding(ctx, id, r, from, below); err != nil {
		return err
	}
	if err := walk.back(ctx, from, shortWalk); err != nil && !isDamage(err) { // the manifest leads past a damaged object
		return err
	}
	for from < min(below, walk.base) {
		o, err := t.findObject(ctx, logKey{id: id, logID: rec.ID}, from)
		// A follower's metadata may name a manifest that the leader has replaced already.
		if lacksManifest := isDamage(err) && o.name == ""; lacksManifest && walk.back(ctx, from, math.MaxInt) == nil && walk.base <= from {
			break
		}
		if err != nil {
			return err
		}
		from = o.end
		if err := log.DeleteUploaded(min(from, below)); err != nil {
			return localError(err)
		}
	}
	return localError(log.DeleteUploaded(below))
}

// footerWalk finds the objects of a remote log from its end backwards, without a manifest.
type footerWalk struct {
	log  remoteLog
	base int64  // all offsets from here on were found
	next string // name of the object that ends at base; empty if unknown
}

// back reads up to limit footers, until it has found offset.
func (w *footerWalk) back(ctx context.Context, offset int64, limit int) error {
	for ; limit > 0 && w.base > offset && w.next != ""; limit-- {
		f, err := w.log.findFooter(ctx, w.next)
		if err != nil {
			return err
		}
		if f.End != w.base {
			return w.log.named(w.next, fmt.Errorf("%w: it ends at offset %d instead of %d", logstore.ErrCorruptObject, f.End, w.base))
		}
		w.base, w.next = f.Base, f.Previous
	}
	return nil
}

// findObject reads the footer of the object that holds offset from the store, never from the cache.
func (t *Tier) findObject(ctx context.Context, log logKey, offset int64) (object, error) {
	objects, err := t.objectsFrom(ctx, log, offset)
	if err != nil {
		return object{}, err
	}
	o := objects[0]
	if _, err = t.remoteLog(log.logID, log.id.Partition).readListed(ctx, o); err != nil {
		t.dropWindow(log, offset)
	}
	return o, err
}

// checkNoFinding fails if the offsets [base, end) are known to be damaged in the store, which a footer need not show.
func (t *Tier) checkNoFinding(ctx context.Context, id record.PartitionID, r remoteLog, base, end int64) error {
	var findings []finding
	leads := false
	t.update(id, func(s *partitionState) { findings, leads = s.findings, s.findingsLoaded })
	if !leads {
		s, _, err := r.newestSummary(ctx)
		if err != nil && !errors.Is(err, errCorruptSummary) {
			return err
		}
		if s != nil {
			findings = s.Findings
		}
	}
	for _, f := range findings {
		if base < end && f.overlaps(base, end) {
			return f
		}
	}
	return nil
}
