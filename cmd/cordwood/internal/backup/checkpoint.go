package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"time"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/logstore/record"
	"cordwood/logstore/store"
)

// A checkpoint is a manifest of what a run of Create has uploaded so far, under a key that no reader of backups looks at. A later run
// builds on it as an incremental backup does on its base, with the same checks, and takes everything but those records from the source.
//
// Nothing tells whether the earlier run has ended, and there are no locks. So the later run writes its own objects and checkpoint, and
// two rules keep the shared objects alive. Who resumes writes a checkpoint first, and then checks that the earlier one still exists. Who
// deletes objects deletes their checkpoint first, and then checks that there is no other (see resumedMeanwhile). One of the two always
// sees the other.

// maxCheckpointInterval is well below the shortest time after which Prune takes a run for abandoned.
const maxCheckpointInterval = 10 * time.Minute

// checkpointInfo is what a run must have in common with a checkpoint, besides its series.
type checkpointInfo struct {
	Base       string `json:"base"` // id of the backup that it builds on; empty for a full one
	Encryption string `json:"encryption"`
}

// batchID identifies the content of a batch.
type batchID struct {
	LastOffset int64  `json:"lastOffset"`
	CRC        uint32 `json:"crc"`
}

func identify(h *record.Header) batchID { return batchID{h.EndOffset() - 1, h.CRC} }

func checkpointKey(full, id string) string { return full + "/checkpoints/" + id }

func listCheckpoints(ctx context.Context, s store.Store, full string) ([]store.Entry, error) {
	entries, err := s.List(ctx, full+"/checkpoints")
	return slices.DeleteFunc(entries, func(e store.Entry) bool { return !validID.MatchString(path.Base(e.Key)) }), err
}

func loadCheckpoint(ctx context.Context, s store.Store, key string) (*manifest, error) {
	data, err := s.Get(ctx, key, maxManifestBytes)
	if err != nil {
		return nil, err
	}
	return decodeManifest(data, key)
}

// findCheckpoint returns the newest checkpoint that the run can continue from, or nil.
func (c *creation) findCheckpoint(ctx context.Context, catalog *Catalog) (newest *manifest, err error) {
	dirs, after := []string{c.m.Full}, time.Time{}
	if c.base.ID == "" {
		dirs, after = catalog.Incomplete, catalog.lastFullStart(c.m.series())
	}
	for _, dir := range dirs {
		entries, err := listCheckpoints(ctx, c.Store, dir)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			switch m, err := loadCheckpoint(ctx, c.Store, e.Key); {
			case errors.Is(err, ErrDamaged), errors.Is(err, ErrNewer), errors.Is(err, fs.ErrNotExist):
				c.warn("an interrupted backup is not resumed: %v", err)
			case err != nil:
				return nil, err
			case m.series() != c.m.series(), m.Checkpoint.Base != c.base.ID, !m.Started.After(after):
			case m.Checkpoint.Encryption != c.opt.Encryption:
				c.warn("the interrupted backup %s is not resumed: it had other encryption settings", m.ID)
			default:
				newest, after = m, m.Started
			}
		}
	}
	return newest, nil
}

// resume takes over the checkpoint of an earlier run, if there is one.
func (c *creation) resume(ctx context.Context, catalog *Catalog) error {
	earlier, err := c.findCheckpoint(ctx, catalog)
	if err != nil || earlier == nil {
		return err
	}
	own := *earlier
	own.ID, own.Started = c.m.ID, c.m.Started
	if err := own.write(ctx, c.Store); err != nil {
		return err
	}
	stored, err := takeInventory(ctx, c.Store, earlier.Full)
	if err != nil {
		return err
	}
	if _, exists := stored[earlier.key()]; !exists {
		c.warn("the interrupted backup %s is not resumed: it has just been completed, resumed or pruned", earlier.ID)
		c.remove(ctx, own.key())
		return nil
	}
	c.remove(ctx, earlier.key())
	c.m.Full, c.stored, c.interrupted, c.checkpointed = earlier.Full, stored, earlier, true
	maps.Copy(c.objects, earlier.Objects)
	return nil
}

// remove deletes an object that does no harm if it stays.
func (c *creation) remove(ctx context.Context, key string) {
	if err := c.Store.Delete(ctx, key); err != nil {
		c.warn("an object that is no longer needed remains: %v", err)
	}
}

// resumedMeanwhile reports whether a directory has a checkpoint, or a manifest that is not known. A run deletes its checkpoint after it
// has written its manifest, so this order of the listings misses none.
func resumedMeanwhile(ctx context.Context, s store.Store, full string, known func(id string) bool) (bool, error) {
	checkpoints, err := listCheckpoints(ctx, s, full)
	if err != nil || len(checkpoints) > 0 {
		return true, err
	}
	ids, err := listManifests(ctx, s, full)
	return slices.ContainsFunc(ids, func(id string) bool { return !known(id) }), err
}

// startCheckpoints writes checkpoints until stop is called. They grow with the backup, so they become rarer: a crash costs a twentieth
// of the time so far.
func (c *creation) startCheckpoints(ctx context.Context) (stop func()) {
	if c.CheckpointInterval == 0 {
		return func() {}
	}
	stopped, done, began := make(chan struct{}), make(chan struct{}), time.Now()
	go func() {
		defer close(done)
		for warned := false; ; {
			select {
			case <-stopped:
				return
			case <-time.After(min(max(c.CheckpointInterval, time.Since(began)/20), maxCheckpointInterval)):
			}
			if err := c.writeCheckpoint(ctx); err != nil && !warned {
				c.warn("a checkpoint was not written: %v", err)
				warned = true
			}
		}
	}()
	return func() {
		close(stopped)
		<-done
	}
}

// writeCheckpoint does nothing while there is nothing to resume.
func (c *creation) writeCheckpoint(ctx context.Context) error {
	m := &manifest{Format: format, ID: c.m.ID, Full: c.m.Full, Started: c.m.Started, ClusterID: c.m.ClusterID, Selection: c.m.Selection,
		Objects: map[string]object{}, Checkpoint: &checkpointInfo{Base: c.base.ID, Encryption: c.opt.Encryption}}
	written, durable := c.uploads.progress()
	useful := c.checkpointed
	for _, p := range c.copies {
		t := p.topic
		if !t.canBeContinued() {
			continue
		}
		if p.number == 0 {
			m.Topics = append(m.Topics, topic{Name: t.Name, ID: t.ID, Configs: t.Configs})
		}
		state, last := p.uploaded(durable), &m.Topics[len(m.Topics)-1]
		last.Partitions = append(last.Partitions, state)
		useful = useful || slices.ContainsFunc(state.Ranges, func(r offsetRange) bool { return written[r.Key].Size > 0 })
	}
	if !useful {
		return nil
	}
	maps.Copy(written, c.objects)
	for r := range ranges(m.Topics) {
		m.Objects[r.Key] = written[r.Key]
	}
	c.checkpointed = true // even a failed write may take effect
	return m.write(ctx, c.Store)
}

// uploaded returns the part of the partition that is in the store without a hole.
func (p *partitionCopy) uploaded(durable map[*offsetRange]bool) partition {
	p.mu.Lock()
	defer p.mu.Unlock()
	state := p.reused
	state.Ranges = slices.Clone(state.Ranges)
	for _, r := range p.added {
		if !durable[&r.offsetRange] {
			break
		}
		state.Ranges, state.End, state.Epoch = append(state.Ranges, r.offsetRange), r.End, r.epoch
		if r.lastBatch != nil {
			state.LastBatch = r.lastBatch
		}
	}
	return state
}

// checkLastBatch returns ErrDiverged unless the source has the last batch that is reused. Leader epochs do not reveal a source whose
// data directories were restored, because it uses them again.
func (p *partitionCopy) checkLastBatch(ctx context.Context) error {
	want := p.reused.LastBatch
	if want == nil || want.LastOffset < p.Start {
		return nil
	}
	chunk, err := p.source.Cursor(p.name(), logcopy.Position{Offset: want.LastOffset, Epoch: record.NoEpoch}).Next(ctx)
	if err != nil {
		return err
	}
	for h := range chunk.All() {
		if identify(&h) == *want {
			return nil
		}
	}
	return fmt.Errorf("%w: it has another batch at offset %d", logcopy.ErrDiverged, want.LastOffset)
}
