package tier

import (
	"context"
	"errors"
	"fmt"
	"path"
	"time"

	"cordwood/cluster/loop"
	"cordwood/fsm/metadata"
)

// deleteTombstones deletes the objects of deleted topics, and of those whose tiering was disabled, while this node is the controller. A
// remote log id is never reused, so a topic of the same name, or a second controller, does no harm.
func (t *Tier) deleteTombstones(ctx context.Context) {
	for pause := scanInterval; loop.Sleep(ctx, pause); {
		pause = scanInterval
		err := t.deletePrefixes(ctx)
		t.failures.note(operation{name: "delete topics"}, err)
		if err != nil && ctx.Err() == nil {
			t.logRepeated("failed to delete the objects of a deleted topic", err)
			pause = 5 * time.Second
		}
	}
}

// deletePrefixes works through all tombstones. One that fails does not hold up the others. It first marks them all, so that a restore
// does not bring back what is left of a deleted topic.
func (t *Tier) deletePrefixes(ctx context.Context) error {
	var failure error
	forEach := func(logIDs []string, step func(context.Context, string) error) (done []string) {
		for _, logID := range logIDs {
			mayDelete := t.opt.Controller.ControllerID() == t.opt.NodeID && t.identity.Load().err == nil && !t.image().TierDeletionPaused()
			if !mayDelete || ctx.Err() != nil {
				break
			}
			if err := step(ctx, logID); err != nil {
				failure = err
				continue
			}
			done = append(done, logID)
		}
		return done
	}
	marked := forEach(t.image().TierTombstones(), t.markDeleted)
	forEach(marked, t.deletePrefix)
	return failure
}

func (t *Tier) deletedKey(logID string) string { return path.Join(t.prefix(logID), deletedName) }

// markDeleted deletes the summaries instead if the store accepts no write, since deleting may be what makes room in it.
func (t *Tier) markDeleted(ctx context.Context, logID string) error {
	if err := t.checkIdentity(ctx); err != nil {
		return err
	}
	if t.opt.Store.Put(ctx, t.deletedKey(logID), []byte(time.Now().UTC().Format(time.RFC3339))) == nil {
		return nil
	}
	summaries, err := t.opt.Store.List(ctx, path.Join(t.prefix(logID), summariesDir))
	if err != nil {
		return err
	}
	_, err = t.removeEntries(ctx, summaries)
	return err
}

// deletePrefix removes the tombstone once a listing is empty, in a store that is the cluster's both before and after it.
func (t *Tier) deletePrefix(ctx context.Context, logID string) error {
	if err := t.checkIdentity(ctx); err != nil {
		return err
	}
	for {
		entries, err := t.opt.Store.ListSome(ctx, t.prefix(logID), maxDeletions)
		if err != nil {
			return err
		}
		var keys []string
		for _, e := range entries {
			if e.Key != t.deletedKey(logID) || len(entries) == 1 { // the marker goes last
				keys = append(keys, e.Key)
			}
		}
		if err := t.removeAll(ctx, keys); err != nil {
			return err
		}
		if len(keys) == 0 {
			break
		}
	}
	result, err := t.opt.Controller.Propose(ctx, &metadata.RemoveTierTombstones{RemoteLogIDs: []string{logID}})
	if errors.Is(err, metadata.ErrNotController) {
		return nil // the next controller finds the prefix empty
	}
	if err := errors.Join(err, result.Err); err != nil {
		return fmt.Errorf("%w: %w", errCommit, err)
	}
	t.opt.Logger.Info("deleted a remote log", "remoteLogId", logID)
	return nil
}
