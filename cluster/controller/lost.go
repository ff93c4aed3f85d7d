package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"cordwood/fsm/metadata"
)

// giveUpRanges proposes the losses that a leader reports. The node repeats each until its image shows it, so nothing is proposed that
// would have no effect.
func (t *term) giveUpRanges(ctx context.Context, be metadata.BrokerEpoch, losses []metadata.RangeLoss) error {
	image := t.c.Image()
	if image.Level() < metadata.RepairLevel {
		return nil
	}
	losses = slices.DeleteFunc(losses, func(loss metadata.RangeLoss) bool {
		added, err := image.NewlyLost(be, &loss)
		return err != nil || len(added) == 0
	})
	if len(losses) == 0 {
		return nil
	}
	res, err := t.c.Propose(ctx, &metadata.GiveUpRanges{Broker: be, Items: losses})
	if err := errors.Join(err, res.Err); err != nil {
		return fmt.Errorf("give up damaged ranges: %w", err)
	}
	return nil
}
