package mirror

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/transport/client"
)

// checkSource refuses a source that cannot be mirrored, and warns of what may go unnoticed in it.
func checkSource(ctx context.Context, source *logcopy.Conn) (warnings []string, err error) {
	switch versions, err := source.Versions(ctx); {
	case err != nil:
		return nil, fmt.Errorf("source: %w", err)
	case versions.BeforeKafka23():
		return nil, fmt.Errorf("%w: the source is older than Kafka 2.3", logcopy.ErrRefused)
	case versions.BeforeKafka31():
		warnings = []string{"the source is older than Kafka 3.1 and has no topic ids in Fetch, so a re-created topic may go unnoticed"}
	}
	if !seesAllGroups(ctx, source) {
		warnings = append(warnings, "without Describe on the source's cluster, the groups that this user cannot describe are invisible: "+
			"their offsets are not copied, and promote does not wait for their members")
	}
	return warnings, nil
}

// seesAllGroups describes the cluster's ACLs, which needs the same permission as a complete ListGroups.
func seesAllGroups(ctx context.Context, source *logcopy.Conn) bool {
	clusterACLs := client.AnyRule()
	clusterACLs.Kind = kmsg.ACLResourceTypeCluster
	_, err := source.AccessRules(ctx, clusterACLs)
	return !errors.Is(err, kerr.ClusterAuthorizationFailed)
}
