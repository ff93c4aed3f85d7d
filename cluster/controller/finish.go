package controller

import (
	"context"
	"slices"

	"cordwood/fsm/metadata"
)

// changes are the label values of cordwood_controller_finishes_total.
var changes = []metadata.Change{metadata.ChangeReplicas, metadata.ChangeRule, metadata.ChangeDurability}

// finish proposes to complete the partition changes that leaders report as done. The state machine validates them again; a leader
// detects rejected items from the image.
func (t *term) finish(ctx context.Context, items []metadata.Finish) error {
	before := t.c.Image()
	items = slices.DeleteFunc(items, func(f metadata.Finish) bool { return t.heldForRepair(before, f.Partition) })
	if len(items) == 0 {
		return nil
	}
	res, err := t.c.Propose(ctx, &metadata.FinishChange{Items: items})
	if err != nil {
		return err
	}
	for i, e := range res.Items {
		p := before.Partition(items[i].Partition)
		switch {
		case e != nil:
			t.log.Debug("change not finished yet", "partition", items[i].Partition, "err", e)
		case p != nil:
			t.c.metrics.finishes.WithLabelValues(string(p.Change())).Inc()
		}
	}
	return nil
}
