package nemesis

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/transport/client"
)

const (
	requestTimeout = 5 * time.Second
	changeTimeout  = 4 * time.Second // how long the cluster may take for a change
)

// Ask implements Changes with the admin requests that an operator's tools send.
type Ask struct {
	// Seeds returns the addresses of the responsive nodes.
	Seeds func() []string
}

var (
	_ Changes    = Ask{}
	_ topicAdmin = Ask{}
)

func (a Ask) do(ctx context.Context, f func(context.Context, *client.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	c, err := client.Connect(ctx, client.Options{Seeds: a.Seeds(), Timeout: changeTimeout})
	if err != nil {
		return err
	}
	defer c.Close()
	return f(ctx, c)
}

// Elect implements Changes.
func (a Ask) Elect(ctx context.Context, topic string, partition int32, node int) error {
	return a.do(ctx, func(ctx context.Context, c *client.Client) error {
		if err := c.Elect(ctx, client.Election{Topic: topic, Partition: partition, To: int32(node)}); err != nil {
			return fmt.Errorf("elect node %d for %s/%d: %w", node, topic, partition, err)
		}
		return nil
	})
}

// Move implements Changes.
func (a Ask) Move(ctx context.Context, topic string, partition int32, replicas []int) error {
	to := make([]int32, len(replicas))
	for i, id := range replicas {
		to[i] = int32(id)
	}
	return a.do(ctx, func(ctx context.Context, c *client.Client) error {
		if err := c.Reassign(ctx, topic, map[int32][]int32{partition: to}, client.ChangeOptions{}); err != nil {
			return fmt.Errorf("move %s/%d: %w", topic, partition, err)
		}
		return nil
	})
}

// SetConfig implements Changes.
func (a Ask) SetConfig(ctx context.Context, topic, key, value string) error {
	return a.do(ctx, func(ctx context.Context, c *client.Client) error {
		changed, err := c.AlterTopics(ctx, []string{topic}, []client.Setting{{Name: key, Value: value}}, nil, client.ChangeOptions{})
		for _, t := range changed {
			err = t.Err
		}
		if err != nil {
			return fmt.Errorf("set %s of %s: %w", key, topic, err)
		}
		return nil
	})
}

// Remove implements Changes.
func (a Ask) Remove(ctx context.Context, node int) error {
	return a.do(ctx, func(ctx context.Context, c *client.Client) error {
		if err := c.RemoveNode(ctx, int32(node)); err != nil && !errors.Is(err, kerr.BrokerIDNotRegistered) {
			return fmt.Errorf("remove node %d: %w", node, err)
		}
		return nil
	})
}

// createTopic implements topicAdmin.
func (a Ask) createTopic(ctx context.Context, name string, replicas []int) error {
	topic := client.NewTopic{Name: name, Partitions: -1, Replication: -1, Assignment: [][]int32{nil}}
	for _, id := range replicas {
		topic.Assignment[0] = append(topic.Assignment[0], int32(id))
	}
	return a.do(ctx, func(ctx context.Context, c *client.Client) error {
		created, err := c.CreateTopics(ctx, []client.NewTopic{topic}, client.ChangeOptions{})
		for _, t := range created {
			err = t.Err
		}
		if err != nil {
			return fmt.Errorf("create topic %s: %w", name, err)
		}
		return nil
	})
}

// deleteTopic implements topicAdmin. The topic need not exist.
func (a Ask) deleteTopic(ctx context.Context, name string) error {
	return a.do(ctx, func(ctx context.Context, c *client.Client) error {
		deleted, err := c.DeleteTopics(ctx, []string{name})
		for _, t := range deleted {
			err = t.Err
		}
		if errors.Is(err, kerr.UnknownTopicOrPartition) {
			return nil
		}
		return err
	})
}
