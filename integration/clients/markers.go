package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/wait"
	admin "cordwood/transport/client"
)

// newMarkedTopics writes n topics: twice a record, followed by the epoch marker of a change of commit rule.
func newMarkedTopics(ctx context.Context, client *kgo.Client, cluster *harness.Cluster, n int) ([]*sparseTopic, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	var topics []*sparseTopic
	for i := range n {
		t, err := newSparseTopic(ctx, client, fmt.Sprint("markers.", i), map[string]string{"commit.rule": "quorum"})
		if err != nil {
			return nil, err
		}
		for _, rule := range []string{"isr", "quorum"} {
			if err := t.put(ctx, kgo.KeyStringRecord("before-"+rule, "the rule change")); err != nil {
				return nil, err
			}
			if err := t.changeRule(ctx, rule); err != nil {
				return nil, err
			}
			if err := awaitRuleChange(ctx, cluster, t.topic); err != nil {
				return nil, err
			}
		}
		topics = append(topics, t)
	}
	return topics, nil
}

// awaitRuleChange waits until a change of commit rule has completed. An earlier change back would cancel it, and write no marker.
func awaitRuleChange(ctx context.Context, cluster *harness.Cluster, topic string) error {
	return wait.Until(ctx, 50*time.Millisecond, func() error {
		view, err := admin.FetchView(ctx, cluster.Bootstrap()[0], topic)
		if err != nil {
			return err
		}
		if change := view.Topics[0].Partitions[0].Transition; change != "" {
			return fmt.Errorf("%s is still changing %s", topic, change)
		}
		return nil
	})
}

// changeRule sets the commit rule and waits until its epoch marker is committed.
func (c *sparseTopic) changeRule(ctx context.Context, rule string) error {
	changes, err := kadm.NewClient(c.client).AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "commit.rule", Value: &rule}}, c.topic)
	if err == nil {
		_, err = changes.On(c.topic, func(r *kadm.AlterConfigsResponse) error { return r.Err })
	}
	if err != nil {
		return err
	}
	return c.waitEnd(ctx, c.end+1)
}

// waitEnd waits until the high watermark has reached an offset, and stores it in c.end.
func (c *sparseTopic) waitEnd(ctx context.Context, atLeast int64) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return wait.Until(ctx, 50*time.Millisecond, func() error {
		listed, err := kadm.NewClient(c.client).ListEndOffsets(ctx, c.topic)
		end, ok := listed.Lookup(c.topic, 0)
		if err != nil || end.Err != nil || !ok || end.Offset < atLeast {
			return errors.Join(fmt.Errorf("%s does not reach offset %d", c.topic, atLeast), err, end.Err)
		}
		c.end = end.Offset
		return nil
	})
}
