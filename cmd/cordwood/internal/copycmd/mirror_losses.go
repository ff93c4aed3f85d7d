package copycmd

import (
	"context"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/cmd/cordwood/internal/mirror"
	"cordwood/fsm/metadata"
)

const unmatchedUsage = "Accept that a DENY for a role or group stops applying"

// expiryWarnings returns, by mirror, the topics that may lose records once they are writable.
func expiryWarnings(ctx context.Context, target *logcopy.Conn, mirrors []metadata.MirrorSummary) map[string][]string {
	all := map[string][]string{}
	for i := range mirrors {
		if !logcopy.IsRedpanda(mirrors[i].SourceCluster) {
			continue
		}
		l := &mirror.Link{Name: mirrors[i].Name, Target: target}
		if err := l.Refresh(ctx); err != nil {
			all[l.Name] = []string{"which topics have expired records is unknown: " + err.Error()}
		} else if warnings := l.ExpiryWarnings(ctx, l.State.TopicNames()); len(warnings) > 0 {
			all[l.Name] = warnings
		}
	}
	return all
}
