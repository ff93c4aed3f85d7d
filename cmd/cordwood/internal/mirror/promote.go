package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/transport/client"
)

const inspectInterval = 250 * time.Millisecond

// PromoteOptions configures Promote.
type PromoteOptions struct {
	Topics []string      // empty: all
	Settle time.Duration // for which both clusters must be equal and unchanged
	Wait   time.Duration // for that to begin
	DryRun bool          // inspect once, and change nothing
	Meter  *logcopy.Meter
	// Hold is how long Produce fails with a retriable error before the promotion; 0: not at all. It extends Wait.
	Hold time.Duration
	// Holding is called once every node has applied the hold.
	Holding func(until time.Time)

	AllowExpired       bool // accept records that retention may delete at once
	AllowUnmatchedACLs bool // accept a DENY whose principal Cordwood cannot match
}

// Promotion is the result of Promote.
type Promotion struct {
	Topics   []string `json:"topics"`
	DryRun   bool     `json:"dryRun"`
	Groups   int      `json:"groups"` // with offsets in those topics
	Warnings []string `json:"warnings"`
	// HoldExpired means that Produce may have failed without retries between the hold and the promotion.
	HoldExpired bool `json:"holdExpired,omitempty"`
}

// BlockedError lists why topics cannot be promoted. It is logcopy.ErrRefused for errors.Is.
type BlockedError struct{ Blockers []error }

func (e *BlockedError) Error() string {
	return "nothing was promoted: " + strings.Join(problemTexts(e.Blockers), "; ")
}

func (e *BlockedError) Unwrap() error { return logcopy.ErrRefused }

// Promote makes topics writable, all or none, once the source is idle and everything has been copied.
func (l *Link) Promote(ctx context.Context, opt PromoteOptions) (*Promotion, error) {
	h, err := l.currentHold(ctx, opt.Topics)
	if err == nil {
		// A refusal must come before the clients move, so a hold needs this check to pass. Otherwise a later one reports other errors.
		_, lossErr := l.checkLosses(ctx, opt, time.Now().Add(opt.Hold))
		if opt.Hold > 0 || errors.As(lossErr, new(*BlockedError)) {
			err = lossErr
		}
	}
	if err == nil && opt.Hold > 0 {
		h, err = l.startHold(ctx, opt, h)
	}
	if err != nil {
		return nil, h.explain(err)
	}
	opt.Wait = max(opt.Wait, opt.Hold)
	result, err := l.promote(ctx, opt)
	if err != nil {
		return nil, h.explain(err)
	}
	if h.lapsed || h.expired() {
		result.HoldExpired = true
		result.Warnings = append(result.Warnings,
			"a hold expired before the promotion: if producers had moved, their sends have failed with POLICY_VIOLATION; restart them")
	}
	return result, nil
}

// promote claims the topics and commits the final group offsets itself. The coordinators then reject whatever a delayed or paused copier
// still sends, even before they learn of the promotion.
func (l *Link) promote(ctx context.Context, opt PromoteOptions) (*Promotion, error) {
	warnings, err := checkSource(ctx, l.Source)
	if err != nil {
		return nil, err
	}
	settled, err := l.awaitSettled(ctx, opt)
	if err != nil {
		return nil, err
	}
	if opt.DryRun { // else finishCopy finds them
		if blockers := l.checkSettings(ctx, settled.names); len(blockers) > 0 {
			return nil, &BlockedError{blockers}
		}
	}
	unproven, err := l.checkTails(ctx, settled.tails)
	if err != nil {
		return nil, err
	}
	differing, err := l.checkCompacted(ctx, settled.names, opt.Meter)
	if err != nil {
		return nil, err
	}
	losses, err := l.checkLosses(ctx, opt, time.Now())
	if err != nil {
		return nil, err
	}
	warnings = slices.Concat(warnings, unproven, differing, losses, l.hiddenWarnings(ctx), l.reservedWarnings(ctx), settled.offsetWarnings())
	result := &Promotion{Topics: append([]string{}, settled.names...), DryRun: opt.DryRun, Groups: len(groupsOf(settled.offsets)),
		Warnings: append([]string{}, slices.Concat(warnings, problemTexts(settled.warnings))...)}
	if opt.DryRun || len(settled.names) == 0 {
		result.Warnings = append(result.Warnings, slices.Concat(problemTexts(settled.differing), l.missingACLs(ctx))...)
		return result, nil
	}
	opt.Meter.Begin("copying configs, ACLs and group offsets", 0)
	claimed, err := l.claim(ctx, settled.names)
	if err != nil {
		return nil, err
	}
	if warnings, err = l.finishCopy(ctx, settled); err != nil {
		return nil, err
	}
	result.Warnings = append(result.Warnings, slices.Concat(warnings, l.missingACLs(ctx))...)
	last, err := l.inspectFully(ctx, opt.Topics)
	switch {
	case err != nil:
		return nil, err
	case len(last.blockers) > 0:
		return nil, &BlockedError{last.blockers}
	case !last.equals(settled):
		active := sourceActivity{previous: settled}
		active.observe(last)
		return nil, &BlockedError{append(active.blockers(), errSourceActive)}
	}
	opt.Meter.Begin("promoting", 0)
	return result, l.Target.Promote(ctx, claimed)
}

var errSourceActive = errors.New("records or group offsets are still being written to the source: stop its clients")

// awaitSettled returns an inspection without blockers that has not changed for opt.Settle.
func (l *Link) awaitSettled(ctx context.Context, opt PromoteOptions) (*inspection, error) {
	var first *inspection
	var active sourceActivity
	for deadline, since := time.Now().Add(opt.Wait), time.Now(); ; {
		now, err := l.inspect(ctx, opt.Topics)
		if err != nil {
			return nil, err
		}
		active.observe(now)
		switch {
		case len(now.blockers) == 0 && (opt.DryRun || len(now.names) == 0):
			return now, nil
		case len(now.blockers) > 0 && (opt.DryRun || now.permanent || time.Now().After(deadline)):
			return nil, &BlockedError{append(active.blockers(), now.blockers...)}
		case len(now.blockers) > 0:
			first = nil
			opt.Meter.Begin("waiting: "+now.blockers[0].Error(), 0)
		case first != nil && !now.equals(first) && time.Now().After(deadline):
			return nil, &BlockedError{append(active.blockers(), errSourceActive)}
		case first == nil || !now.equals(first):
			first, since = now, time.Now()
			opt.Meter.Begin(fmt.Sprintf("checking that the source stays idle for %s", opt.Settle), 0)
		case time.Since(since) >= opt.Settle:
			return now, nil
		}
		if !client.Pause(ctx, inspectInterval) {
			return nil, ctx.Err()
		}
	}
}

// inspectFully repeats an inspection that a leader change has interrupted, for at most stepTimeout.
func (l *Link) inspectFully(ctx context.Context, topics []string) (*inspection, error) {
	for deadline := time.Now().Add(stepTimeout); ; {
		i, err := l.inspect(ctx, topics)
		if err != nil || !i.partial || time.Now().After(deadline) || !client.Pause(ctx, inspectInterval) {
			return i, err
		}
	}
}

// finishCopy copies all but records a last time.
func (l *Link) finishCopy(ctx context.Context, settled *inspection) (warnings []string, err error) {
	_, blockers, err := l.copyConfigs(ctx, settled.names)
	if err != nil {
		return nil, err
	}
	_, err = l.copyACLs(ctx, l.State.Epoch, groupsOf(settled.offsets))
	err = errors.Join(err, l.copyQuotas(ctx), l.raiseLogStarts(ctx, settled.logStarts(l)))
	if err != nil {
		return nil, err
	}
	// A group that has members here may already have its offsets. All others are committed, to give them the new import epoch.
	have, err := l.Target.CurrentGroupOffsets(ctx, func(name string) bool { return slices.Contains(settled.names, name) })
	if err != nil {
		return nil, err
	}
	offsets, shared := l.prepareShareGroups(ctx, settled.offsets)
	blockers, warnings = append(blockers, shared.failed...), problemTexts(shared.warnings)
	outcome := l.commit(ctx, offsets)
	for _, o := range have {
		delete(outcome.left, o)
	}
	if blockers = append(blockers, outcome.failed...); len(outcome.left) > 0 {
		outcome = l.commit(ctx, slices.DeleteFunc(slices.Clone(offsets), func(o logcopy.GroupOffset) bool { return !outcome.left[o] }))
		blockers, warnings = slices.Concat(blockers, outcome.failed, outcome.busy), append(warnings, problemTexts(outcome.own)...)
	}
	if len(blockers) > 0 {
		return nil, &BlockedError{blockers}
	}
	return warnings, nil
}

func (i *inspection) equals(other *inspection) bool {
	return maps.Equal(i.ends, other.ends) && slices.Equal(i.offsets, other.offsets)
}

func (i *inspection) offsetWarnings() []string {
	ends := map[string]map[int32]int64{}
	for p, end := range i.ends {
		if ends[p.Topic] == nil {
			ends[p.Topic] = map[int32]int64{}
		}
		ends[p.Topic][p.Number] = end
	}
	return logcopy.OffsetWarnings(i.offsets, ends)
}

// logStarts returns the log start offsets that the target has yet to follow, with the current import epochs.
func (i *inspection) logStarts(l *Link) (starts []logStart) {
	for p, offset := range i.deleted {
		starts = append(starts, logStart{p, l.importRef(p.Topic).Epoch, offset})
	}
	return starts
}
