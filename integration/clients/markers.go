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
)

// newMarkedTopics writes n quorum topics: a record, the epoch marker of a rule change, more records, and that of an election.
func newMarkedTopics(ctx context.Context, client *kgo.Client, cluster *harness.Cluster, n int) ([]*sparseTopic, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	var topics []*sparseTopic
	for i := range n {
		t, err := newSparseTopic(ctx, client, fmt.Sprint("markers.", i), map[string]string{"commit.rule": "isr"})
		if err == nil {
			err = errors.Join(t.put(ctx, kgo.KeyStringRecord("before", "the rule change")), t.changeRule(ctx, "quorum"))
		}
		if err != nil {
			return nil, err
		}
		topics = append(topics, t)
	}
	// A new leader writes a marker only if it does not know its log to be committed: the nodes must crash before their next checkpoint.
	for pending := topics; len(pending) > 0; {
		for _, t := range pending {
			if err := t.put(ctx, kgo.KeyStringRecord(fmt.Sprint("after-", t.end), "before the election")); err != nil {
				return nil, err
			}
		}
		if err := errors.Join(cluster.Kill(cluster.Nodes...), cluster.Start(), cluster.WaitReady(ctx, time.Minute)); err != nil {
			return nil, err
		}
		var unmarked []*sparseTopic
		for _, t := range pending {
			before := t.end
			if err := t.waitEnd(ctx, before); err != nil {
				return nil, err
			}
			if t.end == before {
				unmarked = append(unmarked, t)
			}
		}
		pending = unmarked
	}
	return topics, nil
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
