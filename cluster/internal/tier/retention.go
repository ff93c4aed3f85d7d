package tier

import (
	"context"
	"fmt"
	"math"
	"sync"

	"cordwood/fsm/metadata"
)

const (
	maxDeletions      = 1000 // objects per job, and per listing of a deleted topic
	parallelDeletions = 8
)

// expiry says what retention.ms and retention.bytes delete of a partition at one moment.
type expiry struct {
	before      int64 // objects whose retention time is below it
	excessBytes int64 // of both tiers together
}

func (t *Tier) expiry(p Leader, localBytes int64) expiry {
	e := expiry{before: math.MinInt64, excessBytes: -1}
	cfg := p.Log.Config()
	if !cfg.CleanupDelete {
		return e
	}
	if now, ok := t.opt.Now(); ok && cfg.RetentionMS >= 0 {
		e.before = now.UnixMilli() - cfg.RetentionMS
	}
	if cfg.RetentionBytes >= 0 {
		e.excessBytes = p.Remote.Bytes + localBytes - cfg.RetentionBytes
	}
	return e
}

// covers reports whether the oldest bytes of the log have expired, given their newest timestamp.
func (e expiry) covers(bytes, retentionTime int64) bool {
	return bytes <= e.excessBytes || retentionTime < e.before
}

// coversAll reports whether live objects exist, and all have expired.
func (e expiry) coversAll(rec *metadata.RemoteLog) bool {
	return rec.Start < rec.End && e.covers(rec.Bytes, rec.MaxTime)
}

// coversOldest reports whether the manifest's first object is live and has expired.
func (e expiry) coversOldest(rec *metadata.RemoteLog) bool {
	return rec.Objects > 0 && rec.OldestEnd > rec.Start && e.covers(rec.OldestBytes, rec.OldestTime)
}

// logStart returns the log start offset after the expired objects of m.
func (e expiry) logStart(m *manifest, start int64) int64 {
	for _, o := range m.objects {
		if o.end > start && !e.covers(o.dataBytes, o.retentionTime) {
			break
		}
		e.excessBytes -= o.dataBytes
		start = max(start, o.end)
	}
	return start
}

// deletionDue reports whether the manifest lists an object below the log start offset.
func deletionDue(rec *metadata.RemoteLog) bool { return rec.Objects > 0 && rec.OldestEnd <= rec.Start }

// hasGap reports whether records between the remote end and the local log are missing, as after the metadata was rolled back.
func (t *Tier) hasGap(p Leader) bool {
	start := p.Log.StartOffset()
	current := t.image().RemoteLog(p.ID) // p.Remote may be older than start
	return current != nil && start > current.End
}

// applyRetention commits the log start offset that retention gives. It needs the store only if some objects have expired and others have
// not, so a store that is down does not keep expired records on the disks.
func (t *Tier) applyRetention(ctx context.Context, p Leader) error {
	e := t.expiry(p, p.Log.Backlog(p.Remote.End).LocalBytes)
	start := p.Remote.Start
	switch {
	case e.coversAll(p.Remote):
		start = p.Remote.End
	case e.coversOldest(p.Remote):
		m, err := t.manifest(ctx, t.remoteLog(p.Remote.ID, p.ID.Partition), p.Remote)
		if err != nil {
			return err
		}
		start = e.logStart(m, start)
	}
	if start == p.Remote.End && !t.hasGap(p) { // a gap may hold records that a repair can find
		local, err := p.Log.ExpiredBelow()
		if err != nil {
			return fmt.Errorf("%w: %w", errLocalLog, err)
		}
		start = max(start, local)
	}
	if start == p.Remote.Start {
		return nil
	}
	if err := t.commit(ctx, p, func(ctx context.Context) error { return t.opt.Replicas.CommitLogStart(ctx, p, start) }); err != nil {
		return err
	}
	t.opt.Logger.Info("retention deletes old records", "topic", p.Topic, "partition", p.ID.Partition, "from", p.Remote.Start, "to", start)
	return nil
}

// deleteExpired deletes objects below the committed log start offset, and then commits a manifest without them. That offset never
// falls, so even a deposed leader deletes nothing that is needed. After a crash the next leader repeats the deletions.
func (t *Tier) deleteExpired(ctx context.Context, p Leader) error {
	r := t.remoteLog(p.Remote.ID, p.ID.Partition)
	m, err := t.manifest(ctx, r, p.Remote)
	if err != nil {
		return err
	}
	expired := m.objects[:min(m.find(p.Remote.Start), maxDeletions)]
	keys := make([]string, len(expired))
	for i, o := range expired {
		keys[i] = r.key(o.name)
	}
	if err := t.removeAll(ctx, keys); err != nil {
		return err
	}
	return t.changeManifest(ctx, p, func(m *manifest) *manifest { return m.withoutOldest(len(keys)) })
}

// removeAll deletes keys from a store that it first identifies. It stops at an error.
func (t *Tier) removeAll(ctx context.Context, keys []string) error {
	if err := t.checkIdentity(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var workers sync.WaitGroup
	for first := range min(parallelDeletions, len(keys)) {
		workers.Go(func() {
			for i := first; i < len(keys) && ctx.Err() == nil; i += parallelDeletions {
				if err := t.remove(ctx, keys[i]); err != nil {
					cancel(err)
				}
			}
		})
	}
	workers.Wait()
	return context.Cause(ctx)
}
