package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/transport/client"
)

// shareOutcome describes the share groups whose configs were not copied.
type shareOutcome struct {
	warnings []error
	failed   []error
}

// prepareShareGroups copies the configs of the share groups among offsets, and returns the offsets that may follow. A group without its
// configs is left out: it would drop the records that its dead-letter topic should get, or deliver aborted ones.
func (l *Link) prepareShareGroups(ctx context.Context, offsets []logcopy.GroupOffset) ([]logcopy.GroupOffset, shareOutcome) {
	groups := logcopy.ShareGroupsOf(offsets)
	if len(groups) == 0 {
		return offsets, shareOutcome{}
	}
	var mu sync.Mutex
	var outcome shareOutcome
	ready := map[string]bool{}
	supportErr := l.Target.CheckShareGroups(ctx)
	err := logcopy.Each(ctx, concurrentRequests, groups, func(ctx context.Context, group string) error {
		kept, err := "", supportErr
		if err == nil {
			kept, err = l.copyShareConfigs(ctx, group)
		}
		mu.Lock()
		defer mu.Unlock()
		switch {
		case logcopy.Forbidden(err), errors.Is(err, client.ErrNoShareGroups):
			outcome.warnings = append(outcome.warnings, fmt.Errorf("share group %s is not copied: %w", group, err))
		case err != nil:
			outcome.failed = append(outcome.failed, fmt.Errorf("configs of share group %s: %w", group, err))
		case kept != "":
			outcome.warnings = append(outcome.warnings, fmt.Errorf("share group %s keeps its configs: %s", group, kept))
		}
		ready[group] = err == nil
		return nil
	})
	if err != nil {
		outcome.failed = append(outcome.failed, fmt.Errorf("configs of share groups: %w", err))
	}
	return slices.DeleteFunc(slices.Clone(offsets), func(o logcopy.GroupOffset) bool { return o.Share && !ready[o.Group] }), outcome
}

// copyShareConfigs makes a group's configs follow the source's, until clients may rely on those here: once it has members, or once the
// cut-over has begun and it has configs. kept then names a difference.
func (l *Link) copyShareConfigs(ctx context.Context, group string) (kept string, err error) {
	wanted, have, err := l.shareConfigs(ctx, group)
	difference := wanted.Difference(have)
	if err != nil || difference == "" {
		return "", err
	}
	here, err := l.Target.GroupHere(ctx, group)
	if err != nil {
		return "", err
	}
	inUse := here.Name != "" && (here.Type != client.GroupShare || here.State != "Empty")
	if inUse || l.State.AnyPromoted() && len(have) > 0 {
		return difference, nil
	}
	return "", l.Target.ReplaceShareConfigs(ctx, group, have, wanted)
}

// shareConfigs returns a group's configs in the source, with local topic names, and here.
func (l *Link) shareConfigs(ctx context.Context, group string) (wanted, have logcopy.ShareConfigs, err error) {
	if wanted, err = l.Source.ShareConfigs(ctx, group); err != nil {
		return nil, nil, fmt.Errorf("source: %w", err)
	}
	have, err = l.Target.ShareConfigs(ctx, group)
	return wanted.Renamed(l.localName), have, err
}

// compareShareConfigs returns the item of a share group whose offsets are equal, after a comparison of its configs.
func (v *inventory) compareShareConfigs(ctx context.Context, item Item) Item {
	wanted, have, err := v.shareConfigs(ctx, item.Name)
	if err != nil {
		item.Verdict, item.Detail = VerdictFailed, "configs: "+err.Error()
	} else if difference := wanted.Difference(have); difference != "" {
		item.Verdict, item.Detail = VerdictDifferent, difference
	}
	return item
}
