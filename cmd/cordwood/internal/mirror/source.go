package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/transport/client"
)

// checkSource refuses a source that cannot be mirrored, and warns of what may go unnoticed in it.
func checkSource(ctx context.Context, source *logcopy.Conn) (warnings []string, err error) {
	if warnings, err = checkVersions(ctx, source); err != nil {
		return nil, err
	}
	clusterACLs := client.AnyRule() // like a complete ListGroups, describing them needs Describe on the cluster
	clusterACLs.Kind = kmsg.ACLResourceTypeCluster
	if _, err := source.AccessRules(ctx, clusterACLs); errors.Is(err, kerr.ClusterAuthorizationFailed) {
		warnings = append(warnings, "without Describe on the source's cluster, the groups that this user cannot describe are invisible: "+
			"their offsets are not copied, and promote does not wait for their members")
	}
	return warnings, nil
}

// checkVersions refuses a source before Kafka 2.3, and warns of one whose fetches have no topic ids.
func checkVersions(ctx context.Context, source *logcopy.Conn) (warnings []string, err error) {
	const firstFetch, fetchWithTopicIDs = 11, 13
	var resp *kmsg.ApiVersionsResponse
	err = source.Retry(ctx, func(ctx context.Context) (err error) {
		req := kmsg.NewPtrApiVersionsRequest()
		req.ClientSoftwareName, req.ClientSoftwareVersion = "cordwood", "mirror"
		if resp, err = req.RequestWith(ctx, source); err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
	if err != nil {
		return nil, fmt.Errorf("source: %w", err)
	}
	switch i := slices.IndexFunc(resp.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == kmsg.Fetch.Int16() }); {
	case i < 0 || resp.ApiKeys[i].MaxVersion < firstFetch:
		return nil, fmt.Errorf("%w: the source is older than Kafka 2.3", logcopy.ErrRefused)
	case resp.ApiKeys[i].MaxVersion < fetchWithTopicIDs:
		return []string{"the source is older than Kafka 3.1 and has no topic ids in Fetch, so a re-created topic may go unnoticed"}, nil
	}
	return nil, nil
}
