package tier

import (
	"context"
	"errors"
	"time"

	"cordwood/cluster/loop"
	"cordwood/fsm/metadata"
)

// deleteTombstones deletes the objects of deleted topics, and of those whose tiering was disabled, while this node is the controller. A
// remote log id is never reused, so a topic of the same name, or a second controller, does no harm.
func (t *Tier) deleteTombstones(ctx context.Context) {
	for pause := scanInterval; loop.Sleep(ctx, pause); {
		pause = scanInterval
		if err := t.deletePrefixes(ctx); err != nil && ctx.Err() == nil {
			t.logRepeated("failed to delete the objects of a deleted topic", err)
			pause = 5 * time.Second
		}
	}
}

// deletePrefixes works through all tombstones. One that fails does not hold up the others.
func (t *Tier) deletePrefixes(ctx context.Context) error {
	var failure error
	for _, logID := range t.image().TierTombstones() {
		mayDelete := t.opt.Controller.ControllerID() == t.opt.NodeID && t.identity.Load().err == nil && !t.image().TierDeletionPaused()
		if !mayDelete || ctx.Err() != nil {
			break
		}
		if err := t.deletePrefix(ctx, logID); err != nil {
			failure = err
		}
	}
	return failure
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
		keys := make([]string, len(entries))
		for i, e := range entries {
			keys[i] = e.Key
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
		return err
	}
	t.opt.Logger.Info("deleted a remote log", "remoteLogId", logID)
	return nil
}
