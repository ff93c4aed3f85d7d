package mirror

import (
	"context"
	"fmt"
	"slices"
	"time"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

// MaxHold bounds PromoteOptions.Hold.
const MaxHold = metadata.MaxHoldMillis * time.Millisecond

// promoteHeld makes Produce retriable in the topics (fsm/metadata/mirror_hold.go), and promotes them. A failure leaves the hold in force,
// so that another attempt can still save the producers' buffers.
func (l *Link) promoteHeld(ctx context.Context, opt PromoteOptions) (*Promotion, error) {
	names, err := l.holdable(ctx, opt.Topics)
	if err != nil {
		return nil, err
	}
	if len(names) == 0 {
		return l.promote(ctx, opt)
	}
	until := time.Now().Add(opt.Hold) // no later than the controller's deadline
	hold := &metadata.HoldMirror{Name: l.Name, Topics: names, Millis: opt.Hold.Milliseconds(), Request: NewRequestID()}
	if _, err := l.Change(ctx, client.MirrorRequest{Hold: hold}); err != nil {
		return nil, err
	}
	if err := l.Target.AwaitHold(ctx, names[0]); err != nil { // one command holds them all
		return nil, fmt.Errorf("do not move the producers: %w", err)
	}
	opt.Holding(until)
	opt.Wait = max(opt.Wait, opt.Hold)
	result, err := l.promote(ctx, opt)
	left := time.Until(until)
	switch {
	case err != nil && left > 0:
		return nil, fmt.Errorf("%w; the hold lasts for another %s, in which you can run promote again", err, left.Round(time.Second))
	case err != nil:
		return nil, fmt.Errorf("%w; the hold has expired, so producers that have moved get POLICY_VIOLATION", err)
	case left <= 0:
		result.HoldExpired = true
		result.Warnings = append(result.Warnings,
			"the hold expired before the promotion: sends of the producers that had moved may have failed with POLICY_VIOLATION")
	}
	return result, nil
}

// holdable returns the topics to hold. It refuses if their promotion could not follow even after all clients have left the source.
func (l *Link) holdable(ctx context.Context, topics []string) ([]string, error) {
	if l.State.Level < metadata.PartialFailureLevel {
		return nil, fmt.Errorf("%w: a hold needs metadata level %d: once every node runs this version, raise it with cordwood cluster upgrade",
			logcopy.ErrRefused, metadata.PartialFailureLevel)
	}
	if _, err := checkSource(ctx, l.Source); err != nil {
		return nil, err
	}
	names, err := l.selectTopics(topics, false)
	if err != nil {
		return nil, err
	}
	source, err := l.sourceTopics(ctx)
	if err != nil {
		return nil, err
	}
	var blockers []error
	if len(topics) == 0 {
		for _, t := range l.missingTopics(source) {
			blockers = append(blockers, fmt.Errorf("topic %s is not mirrored yet: see cordwood mirror status", t.Name))
		}
	}
	for _, t := range l.State.Summary(l.State.Now).Topics {
		if t.State != metadata.MirrorInSync && slices.Contains(names, t.Name) {
			blockers = append(blockers, fmt.Errorf("a hold needs topic %s to be %s, and it is %s", t.Name, metadata.MirrorInSync, t.State))
		}
	}
	if len(blockers) > 0 {
		return nil, &BlockedError{blockers}
	}
	return names, nil
}
