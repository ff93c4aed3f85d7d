package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/fsm/access"
)

// unmatchedAdvice ends the refusal of a DENY that would stop applying.
const unmatchedAdvice = "add it for each user in the source and remove it there, or pass --allow-unmatched-acls"

// checkLosses refuses a promotion at a time if it would lose records or a DENY, unless the operator has accepted that.
func (l *Link) checkLosses(ctx context.Context, opt PromoteOptions, at time.Time) (warnings []string, err error) {
	names, err := l.selectTopics(opt.Topics, false)
	if err != nil || len(names) == 0 {
		return nil, err
	}
	expired, unknown, err := l.expiredAtPromotion(ctx, names, at)
	if err != nil {
		return nil, err
	}
	var blockers []error
	if opt.AllowExpired {
		warnings = slices.Concat(expired, unknown)
	} else {
		for _, what := range expired {
			blockers = append(blockers, fmt.Errorf("%s: %s, or pass --allow-expired", what, expiryAdvice))
		}
		for _, what := range unknown {
			blockers = append(blockers, fmt.Errorf("%s; --allow-expired accepts that", what))
		}
	}
	acls, err := l.unmatchedACLs(ctx, names)
	accepted, refused := judgeUnmatched(acls, opt.AllowUnmatchedACLs)
	if blockers = append(blockers, refused...); len(blockers) > 0 {
		return nil, &BlockedError{blockers}
	}
	return append(warnings, accepted...), err
}

// unmatchedACLs returns the ACLs that are copied with some topics, and have no effect here.
func (l *Link) unmatchedACLs(ctx context.Context, names []string) ([]access.Rule, error) {
	if logcopy.ACLScope(l.State.Spec.ACLs) == logcopy.ACLsNone {
		return nil, nil
	}
	source, err := l.sourceACLs(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the source's ACLs (--acls none leaves them out): %w", err)
	}
	if source = logcopy.Unmatched(source); len(source) == 0 {
		return nil, nil
	}
	topics := l.localNames()
	maps.DeleteFunc(topics, func(_, local string) bool { return !slices.Contains(names, local) })
	offsets, err := l.Source.CurrentGroupOffsets(ctx, func(name string) bool { return topics[name] != "" })
	if err != nil {
		return nil, fmt.Errorf("source: %w", err)
	}
	selected, _, err := logcopy.ACLScope(l.State.Spec.ACLs).Select(source, topics, groupsOf(offsets))
	return selected, err
}

// judgeUnmatched describes the ACLs that have no effect here. A DENY is refused unless allowed is set, and all others are warnings.
func judgeUnmatched(acls []access.Rule, allowed bool) (warnings []string, refused []error) {
	for _, acl := range logcopy.Unmatched(acls) {
		if acl.Permission == kmsg.ACLPermissionTypeDeny && !allowed {
			refused = append(refused, fmt.Errorf("%s; %s", logcopy.UnmatchedWarning(acl), unmatchedAdvice))
		} else {
			warnings = append(warnings, logcopy.UnmatchedWarning(acl))
		}
	}
	return warnings, refused
}

// warnUnmatched logs each copied ACL that has no effect, when it appears. It is no problem of the report, which nobody could clear.
func (c *copier) warnUnmatched(copied []access.Rule) {
	unmatched := logcopy.Unmatched(copied)
	for _, acl := range unmatched {
		if !slices.Contains(c.unmatched, acl) {
			c.opt.Log("warning: %s", logcopy.UnmatchedWarning(acl))
		}
	}
	c.unmatched = unmatched
}
