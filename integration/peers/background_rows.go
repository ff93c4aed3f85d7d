package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/internal/wait"
	"cordwood/integration/load"
	"cordwood/transport/client"
)

const (
	backlogPartitions = 12
	catchUpGoal       = 90 // MB/s
	// afterCatchUp is measured too: the node's disk may still be busy, and leaderships return to it.
	afterCatchUp = 2 * time.Second

	stallLength, stallPeriod = time.Second, 5 * time.Second
	stallLimitMillis         = 100
	shutdownLimitSeconds     = 4
	connectionRate           = 10e6 // bytes per second
)

// catchUp restarts a node that has missed a backlog. The live topic runs from the start of the process.
func (b *volumesBench) catchUp(ctx context.Context, t targetTrial) ([]figures, error) {
	topic, err := b.createTopic(ctx, t.cluster, backlogPartitions, 3)
	if err != nil {
		return nil, err
	}
	live, err := b.openLive(ctx, t.cluster)
	if err != nil {
		return nil, err
	}
	defer live.close()
	before, err := b.undisturbed(ctx, t, live)
	if err != nil {
		return nil, err
	}
	if err := t.system.Terminate(ctx, thirdNode); err != nil {
		return nil, err
	}
	if _, err := largeBatches.fill(ctx, destination{t.system.Seeds()[:2], topic}, backlogPartitions, b.bytes); err != nil {
		return nil, err
	}
	if _, err := b.undisturbed(ctx, t, live); err != nil { // so that the clients know the new leaders
		return nil, err
	}
	var mbs float64
	latencies, err := b.during(ctx, live, liveScenario.rate, func(ctx context.Context) error {
		return parallel(2, func(i int) (err error) {
			if i == 0 {
				return t.system.Revive(ctx, thirdNode)
			}
			mbs, err = b.awaitCopy(ctx, t, topic)
			time.Sleep(afterCatchUp)
			return err
		})
	})
	if err != nil {
		return nil, err
	}
	err = load.Settled(ctx, t.system.Seeds(), topic, backlogPartitions, 3)
	return []figures{
		{value: quantileMillis(latencies, 0.99), baseline: before, note: describeLatencies(latencies)},
		{value: mbs, baseline: catchUpGoal},
	}, err
}

// awaitCopy waits until the third node has a topic on its volume, and returns the rate since the first byte.
func (b *volumesBench) awaitCopy(ctx context.Context, t targetTrial, topic string) (mbs float64, err error) {
	total, err := segmentBytesOn(t.volumes[0], topic)
	if err != nil {
		return 0, err
	}
	third := t.volumes[thirdNode-1]
	awaitBytes := func(bytes int64) error {
		return wait.Until(ctx, 50*time.Millisecond, func() error {
			copied, err := segmentBytesOn(third, topic)
			if err == nil && copied < bytes {
				return fmt.Errorf("node %d has %d of %d bytes", thirdNode, copied, total)
			}
			return err
		})
	}
	const epochMarkers = 64 << 10 // may differ between replicas
	if err := awaitBytes(epochMarkers); err != nil {
		return 0, err
	}
	began := time.Now()
	var took time.Duration
	err = b.profile(ctx, t, b.fixedRate.duration, func() error {
		err := errors.Join(awaitBytes(total-epochMarkers), third.flush(ctx))
		took = time.Since(began)
		return err
	})
	return float64(total) / 1e6 / took.Seconds(), err
}

func segmentBytesOn(v *volume, topic string) (total int64, err error) {
	segments, err := filepath.Glob(filepath.Join(v.dir, topic+"-*", "*.log"))
	for _, segment := range segments {
		info, statErr := os.Stat(segment)
		if statErr != nil {
			return 0, statErr
		}
		total += info.Size()
	}
	return total, err
}

// stalls stalls the volume of the third node, which leads a third of the partitions.
func (b *volumesBench) stalls(ctx context.Context, t targetTrial) ([]figures, error) {
	live, err := b.openLive(ctx, t.cluster, segmentsOf(4<<20))
	if err != nil {
		return nil, err
	}
	defer live.close()
	// So full that every partition rolls during the measurement.
	const fillRate, filled = 20_000, 2 * time.Second
	if _, err := live.run(ctx, fillRate, filled); err != nil {
		return nil, err
	}
	if _, err := b.undisturbed(ctx, t, live); err != nil {
		return nil, err
	}
	latencies, err := b.during(ctx, live, liveScenario.rate, func(context.Context) error {
		for range max(1, 2*b.fixedRate.duration/stallPeriod) {
			if err := t.volumes[thirdNode-1].stall(stallLength); err != nil {
				return err
			}
			time.Sleep(stallPeriod - stallLength)
		}
		return nil
	})
	return []figures{
		{value: quantileMillis(latencies, 0.99), note: describeLatencies(latencies)},
		{value: quantileMillis(latencies, 0.999), baseline: stallLimitMillis},
	}, err
}

// manyPartitions measures new topics from their first record on.
func (b *volumesBench) manyPartitions(ctx context.Context, t targetTrial) ([]figures, error) {
	p99Of := func(w workload) (float64, error) {
		topic, err := b.createTopic(ctx, t.cluster, w.partitions, 3, w.topicSettings(t.subject)...)
		if err != nil {
			return 0, err
		}
		live, err := openStream(topic, kgo.NoCompression(), kgo.SeedBrokers(t.system.Seeds()...))
		if err != nil {
			return 0, err
		}
		defer live.close()
		if _, err := live.run(ctx, 1, time.Second); err != nil { // one record, for which the clients connect
			return 0, err
		}
		var latencies []time.Duration
		err = b.profile(ctx, t, b.fixedRate.duration, func() (err error) {
			latencies, err = live.run(ctx, durabilityRate, b.fixedRate.duration)
			return err
		})
		return quantileMillis(latencies, 0.99), errors.Join(err, live.verify(ctx))
	}
	var f figures
	var err error
	w := workload{partitions: b.scaled(4000)}
	if !t.subject.isKafka() {
		if f.baseline, err = p99Of(w); err != nil {
			return nil, err
		}
		if err := errors.Join(deleteTopics(ctx, t.system.Seeds(), t.dir), flushVolumes(ctx, t.cluster)); err != nil {
			return nil, err
		}
	}
	w.disk = true
	f.value, err = p99Of(w)
	return []figures{f}, err
}

// shutdown stops a node after a write to each of its logs.
func (b *volumesBench) shutdown(ctx context.Context, t targetTrial) ([]figures, error) {
	partitions := b.scaled(3000)
	topic, err := b.createTopic(ctx, t.cluster, partitions, 3)
	if err != nil {
		return nil, err
	}
	producer, err := newStreamProducer(topic, kgo.NoCompression(), kgo.SeedBrokers(t.system.Seeds()...),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return nil, err
	}
	_, err = produceRounds(ctx, producer, partitions)
	producer.Close()
	if err != nil {
		return nil, err
	}
	began := time.Now()
	if err := t.system.Terminate(ctx, thirdNode); err != nil {
		return nil, err
	}
	took := time.Since(began)
	return []figures{{value: took.Seconds(), baseline: shutdownLimitSeconds}}, t.system.Revive(ctx, thirdNode)
}

// compacting compacts a topic on all nodes at once.
func (b *volumesBench) compacting(ctx context.Context, t targetTrial) ([]figures, error) {
	const dirtyRatio = "min.cleanable.dirty.ratio"
	topic, err := b.createTopic(ctx, t.cluster, 1, 3, segmentsOf(compactedSegmentBytes),
		client.Setting{Name: "cleanup.policy", Value: "compact"}, client.Setting{Name: dirtyRatio, Value: "1"})
	if err != nil {
		return nil, err
	}
	compacted, err := openTierTopic(ctx, destination{t.system.Seeds(), topic}, 1)
	if err != nil {
		return nil, err
	}
	defer compacted.close()
	producer, err := newStreamProducer(topic, kgo.NoCompression(), kgo.SeedBrokers(t.system.Seeds()...))
	if err != nil {
		return nil, err
	}
	defer producer.Close()
	keys := b.bytes / 10 / (2 * compactedValueBytes)
	if err := writeKeysTwice(ctx, producer, keys); err != nil {
		return nil, err
	}
	return b.compareDuring(ctx, t, func(ctx context.Context) error {
		if err := compacted.configure(ctx, client.Setting{Name: dirtyRatio, Value: "0"}); err != nil {
			return err
		}
		return wait.Until(ctx, 500*time.Millisecond, func() error { return checkRemoved(ctx, t.system.Seeds(), topic, 2*keys-2) })
	})
}

// coldTopic returns a topic that is on the volumes, and not in the page cache. The caller closes it.
func (b *volumesBench) coldTopic(ctx context.Context, t targetTrial) (*tierTopic, error) {
	bytes := b.bytes / 3
	name, err := b.createTopic(ctx, t.cluster, backlogPartitions, 3, segmentsOf(max(1<<20, bytes/backlogPartitions/4)))
	if err != nil {
		return nil, err
	}
	to := destination{t.system.Seeds(), name}
	if _, err := largeBatches.fill(ctx, to, backlogPartitions, bytes); err != nil {
		return nil, err
	}
	if err := errors.Join(flushVolumes(ctx, t.cluster), eachSegment(t.cluster, name, evict)); err != nil {
		return nil, err
	}
	return openTierTopic(ctx, to, backlogPartitions)
}

func (b *volumesBench) scrubbing(ctx context.Context, t targetTrial) ([]figures, error) {
	topic, err := b.coldTopic(ctx, t)
	if err != nil {
		return nil, err
	}
	defer topic.close()
	return b.compareDuring(ctx, t, func(ctx context.Context) error {
		_, err := topic.admin.Scrub(ctx, topic.topic, func(int64, int64) {})
		return err
	})
}

func (b *volumesBench) uploading(ctx context.Context, t targetTrial) ([]figures, error) {
	topic, err := b.coldTopic(ctx, t)
	if err != nil {
		return nil, err
	}
	defer topic.close()
	ends, err := topic.offsets(ctx, client.End)
	if err != nil {
		return nil, err
	}
	return b.compareDuring(ctx, t, func(ctx context.Context) error {
		if err := topic.configure(ctx, tiered); err != nil {
			return err
		}
		return topic.awaitUploads(ctx, ends[0]/2) // all but the newest segments
	})
}

// limitedConnections writes as fast as it can to partitions that one node leads.
func (b *volumesBench) limitedConnections(ctx context.Context, t targetTrial) ([]figures, error) {
	const partitions = 8
	b.topics++
	topic := client.NewTopic{Name: fmt.Sprint(topicPrefix, b.topics), Partitions: -1, Replication: -1,
		Settings: []client.Setting{{Name: "commit.rule", Value: t.subject.rule}}}
	for range partitions {
		topic.Assignment = append(topic.Assignment, []int32{1, 2, 3})
	}
	admin, err := client.Connect(ctx, client.Options{Seeds: t.system.Seeds(), Timeout: timeout})
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	created, err := admin.CreateTopics(ctx, []client.NewTopic{topic}, client.ChangeOptions{})
	if err != nil {
		return nil, err
	}
	if err := errors.Join(created[0].Err, load.Settled(ctx, t.system.Seeds(), topic.Name, partitions, 3)); err != nil {
		return nil, err
	}
	b.link.SetRate(connectionRate)
	to := destination{t.system.Seeds(), topic.Name}
	bytes := int64(connectionRate * b.fixedRate.duration.Seconds())
	if _, err := largeBatches.fill(ctx, to, partitions, bytes/2); err != nil { // the followers adapt
		return nil, err
	}
	began := time.Now()
	_, err = largeBatches.fill(ctx, to, partitions, 2*bytes)
	return []figures{{value: float64(2*bytes) / 1e6 / time.Since(began).Seconds(), baseline: connectionRate / 1e6}}, err
}
