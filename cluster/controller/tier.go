package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"cordwood/fsm/metadata"
	"cordwood/transport/dialect"
)

// handleTier proposes what a heartbeat asks of tiered storage. The node repeats each item until its image shows the outcome, so nothing
// is proposed that would have no effect.
func (t *term) handleTier(ctx context.Context, be metadata.BrokerEpoch, extra *dialect.HeartbeatExtra) error {
	image := t.c.Image()
	var commands []metadata.Command
	if extra.PauseTierDeletion && image.TierStoreID() != "" && !image.TierDeletionPaused() {
		commands = append(commands, &metadata.PauseTierDeletion{Paused: true})
	}
	if b := image.Broker(be.ID); extra.TierStore != nil && b != nil && b.TierStore != *extra.TierStore {
		commands = append(commands, &metadata.ReportTierStore{Broker: be, StoreID: *extra.TierStore})
	}
	changes := slices.DeleteFunc(extra.RemoteLogs, func(c metadata.RemoteLogChange) bool {
		applied, err := image.CheckRemoteLogChange(be, &c)
		return applied || err != nil
	})
	if len(changes) > 0 {
		commands = append(commands, &metadata.CommitRemoteLogs{Broker: be, Changes: changes})
	}
	for _, cmd := range commands {
		res, err := t.c.Propose(ctx, cmd)
		if err := errors.Join(err, res.Err); err != nil {
			return fmt.Errorf("tiered storage: %w", err)
		}
	}
	return nil
}
