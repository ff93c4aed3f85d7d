package client

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const connTimeout = 2 * time.Second

// Conn is a persistent connection to a single node. Requests are not retried and time out after two seconds. Use it to measure metadata
// propagation: only the first request dials. Safe for concurrent use.
type Conn struct {
	client  *kgo.Client
	address string
}

// Open returns a connection to a node without TLS or SASL.
func Open(address string) (*Conn, error) { return Security{}.Open(address) }

// Open returns a connection to a node. The first request dials. The caller closes the connection.
func (s Security) Open(address string) (*Conn, error) { return s.openConn(address) }

func (s Security) openConn(address string, more ...kgo.Opt) (*Conn, error) {
	opts := append(s.Options(), kgo.SeedBrokers(address), kgo.DialTimeout(connTimeout), kgo.RequestRetries(0))
	k, err := kgo.NewClient(append(opts, more...)...)
	if err != nil {
		return nil, &OptionError{err}
	}
	return &Conn{k, address}, nil
}

// Close ends the connection.
func (c *Conn) Close() { c.client.Close() }

// View returns the node's view of topics, by name, or of all topics.
func (c *Conn) View(ctx context.Context, topics ...string) (*View, error) {
	ctx, cancel := context.WithTimeout(ctx, connTimeout)
	defer cancel()
	node := c.client.SeedBrokers()[0]
	cluster, _, err := describeCluster(ctx, node)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.address, err)
	}
	v := &View{Cluster: *cluster}
	if v.Topics, err = describeTopics(ctx, node, topics); err != nil {
		return nil, fmt.Errorf("%s: %w", c.address, err)
	}
	return v, nil
}

// Partitions returns the leaders, replicas and in-sync replicas of a topic, by partition number. It costs the node less than View, and
// every version of Kafka supports it. Other fields of the partitions stay unknown.
func (c *Conn) Partitions(ctx context.Context, topic string) ([]Partition, error) {
	ctx, cancel := context.WithTimeout(ctx, connTimeout)
	defer cancel()
	t, err := fetchTopic(ctx, c.client.SeedBrokers()[0], topic)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.address, err)
	}
	return metadataPartitions(topic, t), nil
}

// metadataPartitions converts the partitions of a topic in a Metadata response, and sorts them by number.
func metadataPartitions(topic string, t *kmsg.MetadataResponseTopic) []Partition {
	out := make([]Partition, len(t.Partitions))
	for i, p := range t.Partitions {
		out[i] = Partition{
			Topic: topic, Number: p.Partition, Leader: p.Leader, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: -1,
			Replicas: p.Replicas, ISR: p.ISR, Offline: p.OfflineReplicas, LogStartOffset: -1, HighWatermark: -1,
		}
	}
	slices.SortFunc(out, func(a, b Partition) int { return int(a.Number - b.Number) })
	return out
}
