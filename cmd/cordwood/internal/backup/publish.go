package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cordwood/logstore/store"
)

// cleanupTimeout bounds the checkpoint or the removal of a failed backup, which also run after an interrupt.
const cleanupTimeout = 20 * time.Second

// publish writes the manifest, and returns it. It confirms the objects before, and again afterwards in case a prune has run in between.
func (c *creation) publish(ctx context.Context) (*manifest, error) {
	c.Meter.Begin("writing the manifest", 0)
	slices.Sort(c.m.Omitted)
	c.m.Objects = map[string]object{}
	for r := range ranges(c.m.Topics) {
		c.m.Objects[r.Key] = c.objects[r.Key]
	}
	c.m.Finished = time.Now().UTC()
	if c.m.Finished.Before(c.m.Started) { // see orderAfter
		c.m.Finished = c.m.Started
	}
	if err := c.m.check(c.m.key()); err != nil {
		return nil, c.discard(ctx, err)
	}
	if err := c.confirm(ctx); err != nil {
		return nil, c.fail(ctx, err)
	}
	m, err := c.writeManifests(ctx)
	if err == nil {
		err = c.confirm(ctx, m.key())
	}
	if errors.Is(err, errPruned) || errors.Is(err, ErrDamaged) {
		return nil, c.discard(ctx, err)
	}
	if err != nil { // nothing is removed: the manifest may exist or still arrive, and another backup may already build on it
		return nil, fmt.Errorf("%w (if backup %s is listed, it is complete)", err, m.ID)
	}
	if c.checkpointed {
		c.remove(ctx, checkpointKey(c.m.Full, c.m.ID))
	}
	return m, nil
}

// writeManifests returns the manifest to report, also with an error.
//
// Once a full backup has a checkpoint, several runs may want to write its manifest, and an older one must not replace what a newer one has
// reported. So each first publishes an incremental backup, and writes the full one only if that is still missing. If it then finds no
// third manifest, every other run will see the full backup and leave it alone, and the incremental one is not needed.
func (c *creation) writeManifests(ctx context.Context) (*manifest, error) {
	if c.base.ID != "" || !c.checkpointed {
		return c.m, c.writeManifest(ctx, c.m)
	}
	incremental, full := *c.m, *c.m
	full.ID = full.Full
	if incremental.ID == full.ID {
		incremental.ID = newID(incremental.Started)
	}
	if err := c.writeManifest(ctx, &incremental); err != nil {
		return &incremental, err
	}
	ids, err := listManifests(ctx, c.Store, full.ID)
	if err != nil || slices.Contains(ids, full.ID) {
		return &incremental, err
	}
	if err := c.writeManifest(ctx, &full); err != nil {
		return &incremental, err
	}
	ids, err = listManifests(ctx, c.Store, full.ID)
	if err != nil || len(ids) > 2 {
		return &incremental, err
	}
	c.remove(ctx, incremental.key())
	return &full, nil
}

func (c *creation) writeManifest(ctx context.Context, m *manifest) error {
	c.published = append(c.published, m.key())
	return m.write(ctx, c.Store)
}

// confirm checks that the store has all objects, the manifest of the full backup that this one builds on, and those that it has accepted.
func (c *creation) confirm(ctx context.Context, accepted ...string) error {
	stored, err := takeInventory(ctx, c.Store, c.m.Full)
	if err != nil {
		return err
	}
	if _, ok := stored[manifestKey(c.m.Full, c.m.Full)]; !ok && c.base.ID != "" {
		return fmt.Errorf("full backup %s %w", c.m.Full, errPruned)
	}
	for _, key := range accepted {
		if stored[key] == 0 {
			return fmt.Errorf("%w: the store has accepted manifest %s, but does not list it", ErrDamaged, key)
		}
	}
	return stored.check(c.m)
}

// fail ends a run that has written no manifest, and keeps what the next one can use. It returns cause.
func (c *creation) fail(ctx context.Context, cause error) error {
	if store.IsFull(cause) || errors.Is(cause, errPruned) || errors.Is(cause, ErrDamaged) {
		return c.discard(ctx, cause)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if !errors.Is(cause, store.ErrUnavailable) {
		if err := c.writeCheckpoint(ctx); err != nil { // not wrapped, so that the cause decides the exit code
			return fmt.Errorf("%w\nthe last checkpoint of backup %s was not written: %s", cause, c.m.ID, err.Error())
		}
	}
	if !c.checkpointed {
		return c.discard(ctx, cause)
	}
	return fmt.Errorf("%w\nthe next backup continues from the checkpoint in %s, unless prune --incomplete-after deletes it", cause, c.m.Full)
}

// discard removes what a failed backup has written. It returns cause.
func (c *creation) discard(ctx context.Context, cause error) error {
	if errors.Is(cause, store.ErrUnavailable) {
		return cause
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if err := c.deleteOwn(ctx); err != nil { // not wrapped, so that the cause decides the exit code
		return fmt.Errorf("%w\nthe objects of backup %s remain (see prune --incomplete-after): %s", cause, c.m.ID, err.Error())
	}
	return cause
}

// deleteOwn deletes the manifests first, and the objects only if no other run can have taken them over.
func (c *creation) deleteOwn(ctx context.Context) error {
	for _, key := range c.published {
		if err := c.Store.Delete(ctx, key); err != nil {
			return err
		}
	}
	if c.checkpointed {
		if err := c.Store.Delete(ctx, checkpointKey(c.m.Full, c.m.ID)); err != nil {
			return err
		}
		resumed, err := resumedMeanwhile(ctx, c.Store, c.m.Full, func(id string) bool { return c.stored[manifestKey(c.m.Full, id)] > 0 })
		if err != nil {
			return err
		}
		if resumed {
			return errors.New("another backup may use them")
		}
	}
	return deleteDir(ctx, c.Store, c.m.dataDir())
}
