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

// hold is what a promotion knows of the holds of its topics (fsm/metadata/mirror_hold.go), its own and earlier ones.
type hold struct {
	until  time.Time // no later than the controller's deadline; zero if there was no hold
	lapsed bool      // an earlier hold had expired when the latest began
}

func (h hold) expired() bool { return !h.until.IsZero() && time.Now().After(h.until) }

// explain adds the consequences for producers to the error of a promotion. The hold stays in force, so that another attempt can still
// save their buffers.
func (h hold) explain(err error) error {
	switch {
	case h.until.IsZero():
		return err
	case h.expired():
		return fmt.Errorf("%w; the hold has expired, so producers that have moved get POLICY_VIOLATION", err)
	}
	return fmt.Errorf("%w; the hold lasts for another %s, in which you can run promote again", err, time.Until(h.until).Round(time.Second))
}

// currentHold returns the hold that ends first among read-only topics.
func (l *Link) currentHold(ctx context.Context, topics []string) (h hold, err error) {
	asked := time.Now()
	if err := l.Refresh(ctx); err != nil {
		return h, err
	}
	names, err := l.selectTopics(topics, false)
	for _, name := range names {
		deadline := l.State.Imports[name].HoldUntil
		until := asked.Add(time.Duration(deadline-l.State.Now) * time.Millisecond)
		if deadline != 0 && (h.until.IsZero() || until.Before(h.until)) {
			h.until = until
		}
	}
	return h, err
}

// startHold makes Produce retriable in the topics to promote.
func (l *Link) startHold(ctx context.Context, opt PromoteOptions, earlier hold) (hold, error) {
	names, err := l.holdable(ctx, opt.Topics)
	if err != nil || len(names) == 0 {
		return earlier, err
	}
	until := time.Now().Add(opt.Hold)
	cmd := &metadata.HoldMirror{Name: l.Name, Topics: names, Millis: opt.Hold.Milliseconds(), Request: NewRequestID()}
	if _, err := l.Change(ctx, client.MirrorRequest{Hold: cmd}); err != nil {
		return earlier, err
	}
	if err := l.Target.AwaitHold(ctx, names[0]); err != nil { // one command holds them all
		return earlier, fmt.Errorf("do not move the producers: %w", err)
	}
	opt.Holding(until)
	return hold{until: until, lapsed: earlier.expired()}, nil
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
	i, err := l.inspect(ctx, topics)
	if err != nil {
		return nil, err
	}
	names := i.names
	blockers := slices.Concat(i.lasting, l.checkSettings(ctx, names))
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
