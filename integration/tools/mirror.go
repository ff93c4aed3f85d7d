package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/systems"
)

var mirror = tool{
	name: "mirror", title: "MirrorMaker 2", version: "4.4.0",
	use: "two processes copy a topic and a group's offsets from Apache Kafka 4.4",
	jars: []string{"org.apache.kafka:connect-mirror:4.4.0",
		"org.apache.logging.log4j:log4j-slf4j-impl:2.26.1", "org.apache.logging.log4j:log4j-core:2.26.1"},
	once: "exactly.once.source.support=enabled",
	run: func(ctx context.Context, s *stage) error {
		m := mirrored{stage: s}
		return m.run(ctx)
	},
}

const (
	mirrorTopic, mirrorCopy = "orders", "old.orders"
	mirrorGroup             = "shop"
	mirrorPartitions        = 3
	mirrorStep              = 1500 // records written at once, over all partitions
)

// mirrored copies from a real Kafka, called old, to the nodes, called new.
type mirrored struct {
	*stage
	old     string // address
	source  *kgo.Client
	topic   *reader
	written int // records in each partition, numbered from 0
}

func (m *mirrored) run(ctx context.Context) (err error) {
	old := &systems.Kafka{Nodes: 1, Heap: "400m"}
	if err := m.startKafka(ctx, old); err != nil {
		return err
	}
	m.old = old.Seeds()[0]
	if m.source, err = kgo.NewClient(kgo.SeedBrokers(m.old), kgo.RecordPartitioner(kgo.ManualPartitioner())); err != nil {
		return err
	}
	defer m.source.Close()
	if _, err := kadm.NewClient(m.source).CreateTopic(ctx, mirrorPartitions, 1, nil, mirrorTopic); err != nil {
		return err
	}
	if err := inOrder(ctx, m.write, m.commit); err != nil {
		return err
	}
	var victim *process
	for _, name := range []string{"second", "first"} {
		if victim, err = m.startMirror(name); err != nil {
			return err
		}
	}
	// Each flow has a Connect group of its own.
	if err := m.joined(ctx, "old-mm2", 2); err != nil {
		return err
	}
	m.topic, err = read(m.cluster.Bootstrap(), mirrorCopy)
	if err != nil {
		return err
	}
	defer m.topic.close()
	if err := inOrder(ctx, m.copied, m.write); err != nil {
		return err
	}
	progress("  killing one of two processes while it works")
	if err := victim.Kill(); err != nil {
		return err
	}
	if err := m.copied(ctx); err != nil {
		return err
	}
	if err := m.withoutCoordinator(ctx, "old-mm2", m.write, m.copied); err != nil {
		return err
	}
	return inOrder(ctx, m.write, m.commit, m.copied, m.offsetsCopied)
}

func (m *mirrored) startMirror(name string) (*process, error) {
	address, err := harness.FreeAddress()
	if err != nil {
		return nil, err
	}
	file := filepath.Join(m.dir, name+".properties")
	err = os.WriteFile(file, fmt.Appendf(nil, `clusters=old,new
old.bootstrap.servers=%s
new.bootstrap.servers=%s
old->new.enabled=true
old->new.topics=%s
old->new.groups=%s
old->new.sync.group.offsets.enabled=true
old->new.sync.group.offsets.interval.seconds=1
old->new.emit.checkpoints.interval.seconds=1
old->new.refresh.topics.interval.seconds=5
old->new.refresh.groups.interval.seconds=5
old->new.offset.lag.max=0
replication.factor=-1
checkpoints.topic.replication.factor=-1
heartbeats.topic.replication.factor=-1
offset-syncs.topic.replication.factor=-1
tasks.max=2
dedicated.mode.enable.internal.rest=true
listeners=http://%s
new.config.storage.replication.factor=-1
new.offset.storage.replication.factor=-1
new.status.storage.replication.factor=-1
new.offset.flush.interval.ms=1000
new.session.timeout.ms=6000
new.heartbeat.interval.ms=1000
new.scheduled.rebalance.max.delay.ms=2000
`, m.old, m.seeds, mirrorTopic, mirrorGroup, address), 0o644)
	if err != nil {
		return nil, err
	}
	return m.start(name, m.java("org.apache.kafka.connect.mirror.MirrorMaker", file, "--clusters", "new")...)
}

// write writes the next records to Kafka.
func (m *mirrored) write(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	var records []*kgo.Record
	for range mirrorStep / mirrorPartitions {
		for p := range int32(mirrorPartitions) {
			records = append(records, &kgo.Record{Topic: mirrorTopic, Partition: p, Value: []byte(strconv.Itoa(m.written))})
		}
		m.written++
	}
	return m.source.ProduceSync(ctx, records...).FirstErr()
}

// commit lets the group have read everything in Kafka.
func (m *mirrored) commit(ctx context.Context) error {
	offsets := kadm.Offsets{}
	for p := range int32(mirrorPartitions) {
		offsets.AddOffset(mirrorTopic, p, int64(m.written), -1)
	}
	return kadm.NewClient(m.source).CommitAllOffsets(ctx, mirrorGroup, offsets)
}

// copied waits until the copy has every record, and checks their order. After a kill the records since the last commit come again.
func (m *mirrored) copied(ctx context.Context) error {
	return m.until(ctx, workLimit, "the copies", func(context.Context) error {
		records, err := m.topic.all()
		if err != nil {
			return err
		}
		var next [mirrorPartitions]int // number after the highest
		for _, r := range records {
			n, err := strconv.Atoi(string(r.Value))
			if err != nil {
				return err
			}
			next[r.Partition] = max(next[r.Partition], n+1)
		}
		for p, n := range next {
			if n != m.written {
				return fmt.Errorf("partition %d has %d of %d records", p, n, m.written)
			}
		}
		return nil
	})
}

// offsetsCopied checks the order of the copies, and waits until the group would go on behind the last one.
func (m *mirrored) offsetsCopied(ctx context.Context) error {
	records, err := m.topic.all()
	if err != nil {
		return err
	}
	var next [mirrorPartitions]int   // number after the highest
	var ends [mirrorPartitions]int64 // of the copy
	for _, r := range records {
		n, err := strconv.Atoi(string(r.Value))
		if err != nil {
			return err
		}
		if n > next[r.Partition] {
			return fmt.Errorf("partition %d: record %d came before record %d", r.Partition, n, next[r.Partition])
		}
		next[r.Partition], ends[r.Partition] = max(next[r.Partition], n+1), r.Offset+1
	}
	m.note("%d records, %d twice", m.written*mirrorPartitions, len(records)-m.written*mirrorPartitions)
	return m.until(ctx, workLimit, "the group's offsets", func(ctx context.Context) error {
		offsets, err := kadm.NewClient(m.client).FetchOffsets(ctx, mirrorGroup)
		if err != nil {
			return err
		}
		for p := range int32(mirrorPartitions) {
			if o, ok := offsets.Lookup(mirrorCopy, p); !ok || o.At != ends[p] {
				return fmt.Errorf("partition %d: the offset is %d, and the copy ends at %d", p, o.At, ends[p])
			}
		}
		return nil
	})
}
