package main

import (
	"context"
	"fmt"
	"time"

	"cordwood/integration/internal/send"
	"cordwood/integration/load"
	"cordwood/transport/client"
)

const (
	timeout = 3 * time.Minute // how long the writer may take in all
	settle  = 5 * time.Minute // how long the killed node's replicas may take to be in sync again
)

// failover kills the leader of a partition while a synchronous producer writes to it, and notes the longest time without an
// acknowledgement. For the measure mGapController, the leader is also the active controller.
func (c *contender) failover(ctx context.Context, what int) error {
	victim, topic, partition, err := c.victim(ctx, what == mGapController)
	if err != nil {
		return err
	}
	producer, err := load.Target{Seeds: c.system.Seeds(), Topic: topic, Acks: -1}.Impatient()
	if err != nil {
		return err
	}
	defer producer.Close()
	writing, stop := context.WithTimeout(ctx, timeout)
	defer stop()
	gap, err := send.Writer{Client: producer, Partition: partition}.LongestGap(writing, func() error { return c.system.Kill(victim) })
	if err != nil {
		return err
	}
	c.note(what, gap.Seconds())
	if err := c.system.Revive(ctx, victim); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, settle)
	defer cancel()
	return load.Settled(ctx, c.system.Seeds(), topic, 6, 3)
}

// victim returns a partition whose leader is, or is not, the active controller.
func (c *contender) victim(ctx context.Context, controller bool) (node int32, topic string, partition int32, err error) {
	if topic, err = c.topic(ctx); err != nil {
		return 0, "", 0, err
	}
	requested, err := client.Connect(ctx, client.Options{Seeds: c.system.Seeds(), Timeout: settle})
	if err != nil {
		return 0, "", 0, err
	}
	defer requested.Close()
	quorum, err := requested.Quorum(ctx)
	if err != nil {
		return 0, "", 0, err
	}
	leaders, err := requested.Leaders(ctx, topic)
	if err != nil {
		return 0, "", 0, err
	}
	for p, id := range leaders.Nodes {
		if (id == quorum.Leader) == controller {
			return id, topic, int32(p), nil
		}
	}
	return 0, "", 0, fmt.Errorf("no partition of %s has a suitable leader: the controller is node %d", topic, quorum.Leader)
}
