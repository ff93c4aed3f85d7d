package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
	"cordwood/integration/internal/wait"
	"cordwood/integration/load"
)

const (
	// scaleTopicSize is the number of partitions per topic. One request may create fewer than 10,000, as in Kafka.
	scaleTopicSize = 2500
	// probeTopics is the number of small topics that are written to during the failover. Nodes apply elections in the order of the
	// random topic ids, so one of them is among the last. The large topics would keep the client busy with Metadata responses.
	probeTopics = 16
	scaleWait   = 20 * time.Minute
)

// scaleAim holds the targets for clusters of up to a number of partitions.
type scaleAim struct {
	partitions              int
	create, outage, healthy float64 // seconds
	resident                float64 // MiB
}

var scaleAims = [...]scaleAim{
	{partitions: 10_000, create: 30, outage: 1, healthy: 10, resident: 300},
	{partitions: 100_000, create: 60, outage: 1, healthy: 30, resident: 800},
}

// scales measures a cluster with count partitions, or one for each of scaleAims if count is 0.
func (b *bench) scales(ctx context.Context, count int) error {
	if count < 0 {
		return fmt.Errorf("-partitions is %d; it must not be negative", count)
	}
	for i, aim := range scaleAims {
		switch {
		case count == 0:
			if err := b.scale(ctx, aim.partitions, aim); err != nil {
				return err
			}
		case count <= aim.partitions || i == len(scaleAims)-1:
			return b.scale(ctx, count, aim)
		}
	}
	return nil
}

// scaleTopic is a topic of three replicas.
type scaleTopic struct {
	name       string
	partitions int
}

// splitIntoTopics returns topics of at most size partitions that have count partitions together.
func splitIntoTopics(prefix string, count, size int) []scaleTopic {
	var topics []scaleTopic
	for ; count > 0; count -= size {
		topics = append(topics, scaleTopic{fmt.Sprintf("%s-%d", prefix, len(topics)+1), min(count, size)})
	}
	return topics
}

func createAll(ctx context.Context, c *harness.Cluster, topics []scaleTopic) error {
	for _, t := range topics {
		if err := load.CreateTopic(ctx, c.Bootstrap(), t.name, t.partitions, 3, nil); err != nil {
			return err
		}
	}
	return nil
}

// scale measures three nodes with very many partitions. The cost must depend on what changes, not on how many there are.
func (b *bench) scale(ctx context.Context, count int, aim scaleAim) (err error) {
	c, _, err := b.start(ctx, fmt.Sprint("scale-", count), 3)
	if err != nil {
		return err
	}
	// The files stay until the table is printed: removing them can take minutes, and slows the next creation.
	defer func() { err = errors.Join(err, c.Close()) }()
	ctx, cancel := context.WithTimeout(ctx, scaleWait)
	defer cancel()

	fmt.Fprintln(os.Stderr, "creating", count, "partitions")
	topics := splitIntoTopics("scale", count, scaleTopicSize)
	began := time.Now()
	if err := createAll(ctx, c, topics); err != nil {
		return err
	}
	b.table.atMost(fmt.Sprintf("%d partitions of three replicas, created and in sync", count), time.Since(began).Seconds(), "s", aim.create)

	fmt.Fprintln(os.Stderr, "watching the idle nodes")
	share, resident, err := watchIdle(ctx, c)
	if err != nil {
		return err
	}
	b.table.atMost("  resident memory of the largest node", float64(resident)/(1<<20), "MiB", aim.resident)
	b.table.atMost("  idle, three nodes together", share*100, "% of a core", 5)
	took, err := metadataTime(ctx, c, topics[0].name)
	if err != nil {
		return err
	}
	b.table.plain(fmt.Sprintf("  Metadata response with %d of them, median of 9", topics[0].partitions), milliseconds(took), "ms")

	victim, err := nonController(ctx, c)
	if err != nil {
		return err
	}
	if took, err = outage(ctx, c, victim); err != nil {
		return err
	}
	b.table.atMost("  kill -9 of a node, longest time without an acknowledgement", took.Seconds(), "s", aim.outage)

	fmt.Fprintln(os.Stderr, "restarting node", victim.ID)
	began = time.Now()
	if err := restarted(ctx, victim); err != nil {
		return err
	}
	b.table.plain("  its restart until it is ready", time.Since(began).Seconds(), "s")
	if err := awaitInSync(ctx, c, topics); err != nil {
		return err
	}
	b.table.atMost("  its restart until healthy: all replicas in sync", time.Since(began).Seconds(), "s", aim.healthy)
	return nil
}

// awaitInSync waits until every node knows that all replicas are in sync. It polls rarely and with Metadata requests, because
// load.Settled would take a large share of the CPU from the nodes.
func awaitInSync(ctx context.Context, c *harness.Cluster, topics []scaleTopic) error {
	k, err := kgo.NewClient(kgo.SeedBrokers(c.Bootstrap()...))
	if err != nil {
		return err
	}
	defer k.Close()
	behind := func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader < 0 || len(p.ISR) < len(c.Nodes) }
	for _, node := range k.SeedBrokers() {
		for _, t := range topics {
			err := wait.Until(ctx, 200*time.Millisecond, func() error {
				resp, err := metadataRequest(t.name).RequestWith(ctx, node)
				if err != nil {
					return wait.Final(err)
				}
				if got := resp.Topics[0].Partitions; len(got) != t.partitions || slices.ContainsFunc(got, behind) {
					return fmt.Errorf("topic %s is not in sync", t.name)
				}
				return nil
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func metadataRequest(topic string) *kmsg.MetadataRequest {
	return &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
}

// outage kills a node, and returns the time until every partition of the probe topics has acknowledged another record. The node leads
// one partition of each, and follows the other two.
func outage(ctx context.Context, c *harness.Cluster, victim *harness.Node) (time.Duration, error) {
	probes := splitIntoTopics("probe", probeTopics*len(c.Nodes), len(c.Nodes))
	if err := createAll(ctx, c, probes); err != nil {
		return 0, err
	}
	producer, err := load.Target{Seeds: c.Bootstrap()}.Impatient()
	if err != nil {
		return 0, err
	}
	defer producer.Close()
	write := func() error {
		var records []*kgo.Record
		for _, t := range probes {
			for p := range int32(t.partitions) {
				records = append(records, &kgo.Record{Topic: t.name, Partition: p, Value: []byte("next")})
			}
		}
		return producer.ProduceSync(ctx, records...).FirstErr()
	}
	if err := write(); err != nil { // opens the connections
		return 0, err
	}
	fmt.Fprintln(os.Stderr, "killing node", victim.ID)
	began := time.Now()
	if err := victim.Kill(); err != nil {
		return 0, err
	}
	err = write()
	return time.Since(began), err
}

// metadataTime returns the median time of a Metadata request for a topic. It sends the request itself, because decoding
// into other values would count too.
func metadataTime(ctx context.Context, c *harness.Cluster, topic string) (time.Duration, error) {
	k, err := kgo.NewClient(kgo.SeedBrokers(c.Nodes[0].External))
	if err != nil {
		return 0, err
	}
	defer k.Close()
	req := metadataRequest(topic)
	var pairs []pair
	for range 9 {
		start := time.Now()
		if _, err := k.SeedBrokers()[0].Request(ctx, req); err != nil {
			return 0, err
		}
		pairs = append(pairs, pair{float64(time.Since(start)), 1})
	}
	return time.Duration(median(pairs).figure), nil
}
