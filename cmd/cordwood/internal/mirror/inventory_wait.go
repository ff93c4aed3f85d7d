package mirror

import (
	"context"
	"slices"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

// A change in the source takes the copier some rounds. Until then it looks like one that cannot be copied, so a comparison of the whole
// mirror gives the copier those rounds before it calls anything different.

// AwaitTopics lets a running copier create the topics and partitions that the source has gained.
func (l *Link) AwaitTopics(ctx context.Context, meter *logcopy.Meter) error {
	meter.Begin("waiting for the copier to add topics and partitions", 0)
	return l.awaitCopier(ctx, 1, func() bool {
		source, err := l.sourceTopics(ctx)
		grown := func(name string) bool {
			t := l.State.Topics[name]
			return !t.Promoted && int(source[t.Source].Partitions) > len(t.Partitions)
		}
		return err == nil && (len(l.missingTopics(source)) > 0 || slices.ContainsFunc(l.State.TopicNames(), grown))
	})
}

// AwaitSettings lets a running copier copy the configs, ACLs and quotas that have changed in the source.
func (l *Link) AwaitSettings(ctx context.Context, meter *logcopy.Meter) error {
	selects, err := l.selector()
	if err != nil {
		return err
	}
	meter.Begin("waiting for the copier to copy configs, ACLs and quotas", 0)
	return l.awaitCopier(ctx, settingsRounds, func() bool {
		v := &inventory{Link: l}
		readOnly, _ := l.selectTopics(nil, false) // only an unknown name fails
		v.addConfigs(ctx, readOnly)
		if acls, err := l.sourceACLs(ctx); err == nil {
			v.addACLs(ctx, acls, selects)
		}
		if l.State.Spec.Quotas {
			v.addQuotas(ctx)
		}
		return slices.ContainsFunc(v.items, func(i Item) bool { return i.Verdict == VerdictDifferent && !i.unsupported() })
	})
}

// awaitCopier waits while something is pending, until the copier has completed so many whole rounds, or is silent. Errors of pending are
// left to the comparison that follows.
func (l *Link) awaitCopier(ctx context.Context, rounds int, pending func() bool) error {
	for range rounds + 1 { // the current round may have begun before the change
		if err := l.Refresh(ctx); err != nil {
			return err
		}
		if !l.copierRuns() || !pending() {
			return nil
		}
		for last := l.State.ReportedAt; l.State.ReportedAt == last && l.copierRuns(); {
			if !client.Pause(ctx, inspectInterval) {
				return ctx.Err()
			}
			if err := l.Refresh(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l *Link) copierRuns() bool {
	s := l.State.Summary(l.State.Now)
	return s.NeedsCopier && !s.CopierSilent && s.State != metadata.MirrorNotStarted
}
