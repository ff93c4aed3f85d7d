package tier

import (
	"context"
	"errors"
	"fmt"
	"math"
	"path"
	"time"

	"cordwood/fsm/metadata"
	"cordwood/logstore"
)

const (
	maxUploads     = 4 // objects that a node sends at the same time
	maxObjectBytes = 1 << 30
	// retentionSteps limits an object to this fraction of the retention, because retention deletes whole objects.
	retentionSteps = 8
	// commitTimeout is long because giving up leaves an orphan, and the next attempt needs the controller as well.
	commitTimeout  = 5 * time.Minute
	cleanupTimeout = 5 * time.Second
)

// Errors that say which step has failed. Any other is the store's.
var (
	errLocalLog = errors.New("cannot read the local log")
	errCommit   = errors.New("cannot commit")
)

var errDeletionPaused = errors.New("deletion is paused until `cordwood tier resume`")

// upload adds the next object to a partition's remote log.
//
// Replicas delete a segment only below the committed remote end, so the order of the steps is what keeps records safe: write the object,
// read it back, write the manifest, read it back, check the store's identity, commit. A crash or a lost election before the commit leaves
// at worst an object and a manifest that nothing refers to.
func (t *Tier) upload(ctx context.Context, p Leader) error {
	r := t.remoteLog(p.Remote.ID, p.ID.Partition)
	m, err := t.manifest(ctx, r, p.Remote)
	if err != nil {
		return err
	}
	name := newName(p.Remote.End, p.LeaderEpoch, objectKind)
	source, err := t.putObject(ctx, p, r, name)
	if errors.Is(err, logstore.ErrNothingToUpload) {
		return nil
	}
	if err == nil {
		err = t.commitManifest(ctx, p, m.with(name, source.Size(), source.Footer))
	}
	if err != nil {
		t.discard(ctx, p, r.key(name), err)
		return err
	}
	t.counts.uploadedObjects.Add(1)
	t.counts.uploadedBytes.Add(source.Size())
	t.opt.Logger.Debug("uploaded an object", "topic", p.Topic, "partition", p.ID.Partition, "key", r.key(name), "bytes", source.Size())
	return nil
}

// putObject writes an object that starts at the remote end, and verifies it.
func (t *Tier) putObject(ctx context.Context, p Leader, r remoteLog, name string) (*logstore.ObjectSource, error) {
	select {
	case t.uploadSlots <- struct{}{}:
		defer func() { <-t.uploadSlots }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	source, err := p.Log.NewObject(objectSpec(p, r.key(name)))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errLocalLog, err)
	}
	if err := r.store.PutFrom(ctx, r.key(name), source, source.Size()); err != nil {
		return nil, err
	}
	if _, err := r.verify(ctx, name, source.Size()); err != nil {
		return nil, fmt.Errorf("verify the upload: %w", err)
	}
	return source, nil
}

func objectSpec(p Leader, key string) logstore.ObjectSpec {
	spec := logstore.ObjectSpec{Key: key, Base: p.Remote.End, MaxBytes: maxObjectBytes, MaxSpanMS: math.MaxInt64}
	if p.Remote.LastObject != "" {
		spec.Previous = path.Base(p.Remote.LastObject)
	}
	cfg := p.Log.Config()
	if cfg.RetentionBytes >= 0 {
		spec.MaxBytes = min(spec.MaxBytes, cfg.RetentionBytes/retentionSteps)
	}
	if cfg.RetentionMS >= 0 {
		spec.MaxSpanMS = cfg.RetentionMS / retentionSteps
	}
	return spec
}

// commitManifest stores m, commits it in place of p.Remote's manifest, and deletes that one. If m reaches further, its end becomes the
// remote end.
func (t *Tier) commitManifest(ctx context.Context, p Leader, m *manifest) error {
	r := t.remoteLog(p.Remote.ID, p.ID.Partition)
	var next metadata.Manifest
	var err error
	if len(m.objects) > 0 {
		var name string
		name, err = r.writeManifest(ctx, m, p.LeaderEpoch)
		next = m.summary(r, name)
	}
	if err == nil {
		err = t.checkIdentity(ctx)
	}
	if err == nil {
		err = t.commitStored(ctx, p, m, next)
	}
	if err != nil {
		t.discard(ctx, p, next.Key, err)
		return err
	}
	t.indexes.drop(p.Remote.Key)
	t.removeUnused(ctx, p.Remote.Key)
	return nil
}

func (t *Tier) commitStored(ctx context.Context, p Leader, m *manifest, next metadata.Manifest) error {
	end, endEpoch := p.Remote.End, p.Remote.EndEpoch
	if n := len(m.objects); n > 0 {
		t.indexes.put(next.Key, m, m.memory())
		if m.objects[n-1].end > end {
			end, endEpoch = m.objects[n-1].end, m.epochs[len(m.epochs)-1].Epoch
		}
	}
	return t.commit(ctx, p, func(ctx context.Context) error { return t.opt.Replicas.CommitManifest(ctx, p, end, endEpoch, next) })
}

// commit bounds a call to the controller, and lets Status see that it is waiting.
func (t *Tier) commit(ctx context.Context, p Leader, call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	t.update(p.ID, func(s *partitionState) { s.committingSince = time.Now() })
	defer t.update(p.ID, func(s *partitionState) { s.committingSince = time.Time{} })
	if err := call(ctx); err != nil {
		return fmt.Errorf("%w: %w", errCommit, err)
	}
	return nil
}

// discard deletes what a failed step has written, if it certainly is not committed: it was never proposed, or its remote log is deleted.
// In the latter case the controller may have emptied the prefix already.
func (t *Tier) discard(ctx context.Context, p Leader, key string, cause error) {
	current := t.image().RemoteLog(p.ID)
	if errors.Is(cause, errCommit) && current != nil && current.ID == p.Remote.ID {
		return
	}
	t.indexes.drop(key)
	t.removeUnused(ctx, key)
}

// removeUnused deletes a key that nothing refers to, even if ctx has ended. A failure leaves an orphan.
func (t *Tier) removeUnused(ctx context.Context, key string) {
	if key == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if err := t.remove(ctx, key); err != nil {
		t.opt.Logger.Debug("left an orphan in the object store", "key", key, "err", err)
	}
}

// remove is the only place that deletes from the store.
func (t *Tier) remove(ctx context.Context, key string) error {
	if t.image().TierDeletionPaused() {
		return errDeletionPaused
	}
	if err := t.opt.Store.Delete(ctx, key); err != nil {
		t.counts.deleteErrors.Add(1)
		return err
	}
	if path.Ext(key) == "."+objectKind {
		t.counts.deletedObjects.Add(1)
	}
	return nil
}
