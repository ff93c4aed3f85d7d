package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/internal/wait"
	"cordwood/transport/client"
)

const (
	failoverKills = 3
	// maxTopicPartitions splits the partitions into topics. One request may create fewer than 10,000, as in Kafka.
	maxTopicPartitions = 2500
	// failoverRetry is longer than that of load.Target.Impatient, because each retry asks for the metadata of all partitions.
	failoverRetry = 100 * time.Millisecond
)

// massFailover is very many partitions that all prefer one leader, which is not the controller.
type massFailover struct {
	cluster
	victim   int32
	topics   []*tierTopic
	producer *kgo.Client
	writes   int64 // to each partition
}

// failover kills the leader of very many partitions, and measures until each has acknowledged another record. It does so before and
// after it tiers them, so that it creates them only once. Each figure is the median of failoverKills.
func (b *tieringBench) failover(ctx context.Context, t targetTrial) (figures, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*uploadTimeout)
	defer cancel()
	producer, err := kgo.NewClient(kgo.SeedBrokers(t.system.Seeds()...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MaxBufferedRecords(b.failoverPartitions), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(failoverRetry),
		kgo.RetryBackoffFn(func(int) time.Duration { return failoverRetry }))
	if err != nil {
		return figures{}, err
	}
	m := &massFailover{cluster: t.cluster, producer: producer}
	defer m.close()
	if err := m.create(ctx, b.failoverPartitions); err != nil {
		return figures{}, err
	}
	before, err := m.measure(ctx)
	if err != nil {
		return figures{}, fmt.Errorf("untiered: %w", err)
	}
	began := time.Now()
	if err := m.tier(ctx); err != nil {
		return figures{}, err
	}
	uploading := time.Since(began)
	var after []float64
	err = b.profile(ctx, t, b.fixedRate.duration, func() (err error) {
		after, err = m.measure(ctx)
		return err
	})
	if err != nil {
		return figures{}, err
	}
	note := fmt.Sprintf("%.2f s, untiered %.2f s; tiering them took %.1f s", after, before, uploading.Seconds())
	return figures{value: median(after), baseline: median(before), note: note}, m.verify(ctx)
}

func (m *massFailover) close() {
	m.producer.Close()
	for _, t := range m.topics {
		t.close()
	}
}

func (m *massFailover) create(ctx context.Context, partitions int) error {
	admin, err := client.Connect(ctx, client.Options{Seeds: m.system.Seeds(), Timeout: drainTimeout})
	if err != nil {
		return err
	}
	defer admin.Close()
	quorum, err := admin.Quorum(ctx)
	if err != nil {
		return err
	}
	m.victim = quorum.Leader%3 + 1
	third := m.victim%3 + 1
	replicas := slices.Repeat([][]int32{{m.victim, quorum.Leader, third}, {m.victim, third, quorum.Leader}}, (partitions+1)/2)
	for assignment := range slices.Chunk(replicas[:partitions], maxTopicPartitions) {
		topic := client.NewTopic{Name: fmt.Sprint("failover-", len(m.topics)), Partitions: -1, Replication: -1, Assignment: assignment,
			Settings: []client.Setting{{Name: "min.insync.replicas", Value: "2"}, {Name: "commit.rule", Value: m.subject.rule}}}
		created, err := admin.CreateTopics(ctx, []client.NewTopic{topic}, client.ChangeOptions{})
		if err == nil {
			err = created[0].Err
		}
		if err != nil {
			return fmt.Errorf("create topic %s: %w", topic.Name, err)
		}
		opened, err := openTierTopic(ctx, destination{m.system.Seeds(), topic.Name}, len(assignment))
		if err != nil {
			return err
		}
		m.topics = append(m.topics, opened)
	}
	return m.awaitVictimLeads(ctx)
}

// awaitVictimLeads waits until all replicas are in sync and the victim leads every partition.
func (m *massFailover) awaitVictimLeads(ctx context.Context) error {
	observer, err := client.Open(m.system.Seeds()[m.victim-1])
	if err != nil {
		return err
	}
	defer observer.Close()
	for _, t := range m.topics {
		err := wait.Until(ctx, uploadPoll, func() error {
			partitions, err := observer.Partitions(ctx, t.topic)
			if err != nil {
				return err
			}
			if len(partitions) != t.partitions || slices.ContainsFunc(partitions, func(p client.Partition) bool { return len(p.ISR) < 3 }) {
				return fmt.Errorf("%s is not in sync", t.topic)
			}
			if !slices.ContainsFunc(partitions, func(p client.Partition) bool { return p.Leader != m.victim }) {
				return nil
			}
			// The next look at the leaders finds the partitions for which this has failed.
			if _, err := kadm.NewClient(t.admin.Client).ElectLeaders(ctx, kadm.ElectPreferredReplica, nil); err != nil {
				return err
			}
			return fmt.Errorf("node %d does not lead all of %s", m.victim, t.topic)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// write returns when every partition has acknowledged one more record.
func (m *massFailover) write(ctx context.Context) error {
	var records []*kgo.Record
	for _, t := range m.topics {
		for p := range int32(t.partitions) {
			records = append(records, &kgo.Record{Topic: t.topic, Partition: p, Value: []byte("next")})
		}
	}
	m.writes++
	return m.producer.ProduceSync(ctx, records...).FirstErr()
}

// measure returns the seconds of each failover.
func (m *massFailover) measure(ctx context.Context) ([]float64, error) {
	var seconds []float64
	for range failoverKills {
		if err := m.write(ctx); err != nil { // opens the logs, and shows the producer its leader
			return nil, err
		}
		began := time.Now()
		if err := m.system.Kill(m.victim); err != nil {
			return nil, err
		}
		if err := m.write(ctx); err != nil {
			return nil, err
		}
		seconds = append(seconds, time.Since(began).Seconds())
		if err := m.system.Revive(ctx, m.victim); err != nil {
			return nil, err
		}
		if err := m.awaitVictimLeads(ctx); err != nil {
			return nil, err
		}
	}
	return seconds, nil
}

// tier moves the records of every partition to the store. Later ones stay local, as in the untiered measurement.
func (m *massFailover) tier(ctx context.Context) error {
	return parallel(len(m.topics), func(i int) error {
		t := m.topics[i]
		if err := t.configure(ctx, tiered); err != nil {
			return err
		}
		if err := t.offload(ctx); err != nil {
			return err
		}
		return t.configure(ctx, keepAll)
	})
}

// verify checks that every partition still has records in the store, and an offset for each write. Elections may take offsets too.
func (m *massFailover) verify(ctx context.Context) error {
	for _, t := range m.topics {
		p, err := t.progress(ctx)
		if err != nil {
			return err
		}
		if slices.Min(p.uploaded) == 0 || slices.Min(p.written) < m.writes {
			return fmt.Errorf("a partition of %s has %d offsets in the store, and one has %d offsets after %d writes",
				t.topic, slices.Min(p.uploaded), slices.Min(p.written), m.writes)
		}
	}
	return nil
}
