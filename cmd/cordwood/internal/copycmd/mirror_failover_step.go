package copycmd

import (
	"context"
	"fmt"
	"slices"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

// failoverStep describes the failover of some topics of a mirror, or of all.
func failoverStep(mirror string, topics []string) cli.Step {
	objects := "mirror " + mirror
	if len(topics) > 0 {
		objects = cli.Named("topic", topics) + " of " + objects
	}
	return cli.Step{Action: "failing over " + objects + " and abandoning the records that were not copied",
		Measure: func(ctx context.Context, c *client.Client) (string, error) {
			summaries, err := c.MirrorSummaries(ctx, mirror)
			if err != nil || len(summaries) != 1 {
				return cli.UnknownAmount, err
			}
			return lastKnownLag(&summaries[0], topics), nil
		}}
}

// lastKnownLag is unknown until every partition has caught up once, because the source may not have been measured before.
func lastKnownLag(m *metadata.MirrorSummary, topics []string) string {
	var lag int64
	partitions := 0
	for _, t := range m.Topics {
		if len(topics) > 0 && !slices.Contains(topics, t.Name) {
			continue
		}
		if t.InitialPartitions > 0 {
			return cli.UnknownAmount
		}
		lag += t.LagOffsets
		partitions += t.Partitions
	}
	if partitions == 0 {
		return cli.UnknownAmount
	}
	return fmt.Sprintf("the lag was %d at the copier's last report, %s; what the source got since is unknown",
		lag, client.Ago(m.ReportAgeSeconds))
}
