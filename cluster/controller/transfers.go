package controller

import (
	"context"
	"time"

	"cordwood/fsm/control"
	"cordwood/fsm/metadata"
)

// transferPollInterval is how often an operator's transfers are checked for a timeout. A leader's report is handled at once.
const transferPollInterval = 50 * time.Millisecond

// transfer carries out an operator's leadership transfers. It passes each election to propose as soon as it is due, so that no leader
// stays paused for another one. It returns the transfers that it gave up because ctx ended.
func (k *reconciler) transfer(ctx context.Context, starts []control.Start, propose func([]*control.Proposal)) (unfinished []control.Start) {
	if len(starts) == 0 || ctx.Err() != nil {
		return starts
	}
	k.mu.Lock()
	transfers := k.planner.HandOver(starts, k.term.c.Image(), time.Now())
	k.mu.Unlock()
	poll := time.NewTicker(transferPollInterval)
	defer poll.Stop()
	for {
		k.mu.Lock()
		var due []control.Start
		due, starts, transfers = splitDue(starts, transfers, time.Now())
		proposals := k.planner.Begin(due, time.Now())
		transferReady := k.transferReady
		k.mu.Unlock()
		propose(proposals)
		if len(starts) == 0 {
			return nil
		}
		select {
		case <-transferReady:
		case <-poll.C:
		case <-ctx.Done():
			k.mu.Lock()
			k.planner.GiveUp(starts, transfers)
			k.mu.Unlock()
			return starts
		}
	}
}

// splitDue separates the starts whose transfers are due from the others, which it returns with their transfers.
func splitDue(starts []control.Start, all []*control.Transfer, now time.Time) (due, waiting []control.Start, left []*control.Transfer) {
	for i, h := range all {
		if h.Due(now) {
			due = append(due, starts[i])
			continue
		}
		waiting = append(waiting, starts[i])
		left = append(left, h)
	}
	return due, waiting, left
}

// transferBefore moves leadership away from the replicas that an operator's command is about to depose, so that they lose no
// acknowledged record. It makes one attempt, and leaves half of the request's time to the command.
func (t *term) transferBefore(ctx context.Context, cmd metadata.Command) {
	starts := control.TransfersBefore(cmd, t.c.Image())
	if len(starts) == 0 {
		return
	}
	timeout := t.c.opt.ProposeTimeout + 2*t.c.opt.BrokerHeartbeatInterval
	if deadline, bounded := ctx.Deadline(); bounded {
		timeout = min(timeout, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	unfinished := t.reconciler.transfer(ctx, starts, func(proposals []*control.Proposal) {
		for _, p := range proposals {
			t.reconciler.propose(p)
		}
	})
	if len(unfinished) > 0 {
		t.log.Warn("cancelling reassignments whose added replicas still lead: records that are not committed may be lost",
			"partitions", len(unfinished))
	}
}
