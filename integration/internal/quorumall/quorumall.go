// Package quorumall makes quorum the commit rule of the topics that a program under test creates, without the program knowing of it.
package quorumall

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
)

// Configure makes quorum the nodes' default for new topics.
func Configure(o *harness.Options) { o.Settings += "\ntopics: { commit_rule: quorum }" }

// Summary says how many topics use the quorum rule. It fails if there are topics and none does: the run would have proved nothing.
func Summary(cluster *harness.Cluster) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(cluster.Bootstrap()...))
	if err != nil {
		return "", err
	}
	defer admin.Close()
	topics, err := admin.ListTopics(ctx)
	if err != nil {
		return "", err
	}
	described, err := admin.DescribeTopicConfigs(ctx, topics.Names()...)
	if err != nil {
		return "", err
	}
	quorum := 0
	for _, topic := range described {
		for _, c := range topic.Configs {
			if c.Key == "commit.rule" && c.MaybeValue() == "quorum" {
				quorum++
			}
		}
	}
	if quorum == 0 && len(topics) > 0 {
		return "", fmt.Errorf("none of %d topics has commit.rule=quorum", len(topics))
	}
	return fmt.Sprintf("quorum topics: %d of %d", quorum, len(topics)), nil
}
