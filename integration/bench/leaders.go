package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cordwood/integration/harness"
	"cordwood/integration/internal/wait"
	"cordwood/transport/client"
)

// victim returns the leader of one of the topic's partitions that is not the active controller. It waits until there is one, because
// leaders move back to their preferred replicas after a restart.
func (f failovers) victim(ctx context.Context, topic string) (leader *harness.Node, partition int32, err error) {
	requested, err := client.Connect(ctx, client.Options{Seeds: f.c.Bootstrap(), Timeout: failoverWait})
	if err != nil {
		return nil, 0, err
	}
	defer requested.Close()
	err = wait.Until(ctx, 20*time.Millisecond, func() error {
		quorum, err := requested.Quorum(ctx)
		if err != nil {
			return err
		}
		leaders, err := requested.Leaders(ctx, topic)
		if err != nil {
			return err
		}
		p := slices.IndexFunc(leaders.Nodes, func(id int32) bool { return id >= 0 && id != quorum.Leader })
		if p < 0 {
			return errors.New("the controller leads all partitions")
		}
		leader, partition = f.c.Node(int(leaders.Nodes[p])), int32(p)
		return nil
	})
	return leader, partition, err
}

// waitPartitions polls one node for a topic until as is true for all its partitions.
func waitPartitions(ctx context.Context, n *harness.Node, topic string, as func(client.Partition) bool) error {
	conn, err := client.Open(n.External)
	if err != nil {
		return err
	}
	defer conn.Close()
	return wait.Until(ctx, 5*time.Millisecond, func() error {
		partitions, err := conn.Partitions(ctx, topic)
		if err != nil || slices.ContainsFunc(partitions, func(p client.Partition) bool { return !as(p) }) {
			return errors.Join(fmt.Errorf("node %d has not updated topic %s", n.ID, topic), err)
		}
		return nil
	})
}

// leaderAt waits until a node knows the new leader of a partition; -1 means no leader.
func leaderAt(ctx context.Context, n *harness.Node, topic string, partition, leader int32) error {
	return waitPartitions(ctx, n, topic, func(p client.Partition) bool {
		return p.Number != partition || p.Leader == leader
	})
}
