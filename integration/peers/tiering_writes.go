package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cordwood/integration/load"
	"cordwood/transport/client"
)

const producePartitions = 6

// produce measures the load of the main table's throughput on a tiered topic, and for Cordwood also on an untiered one.
func (b *tieringBench) produce(ctx context.Context, t targetTrial) (figures, error) {
	var f figures
	if !t.subject.isKafka() {
		var err error
		if f.baseline, err = b.produceUntiered(ctx, t); err != nil {
			return figures{}, fmt.Errorf("untiered: %w", err)
		}
	}
	topic, err := b.newTopic(ctx, t.cluster, producePartitions, 3, tiered)
	if err != nil {
		return figures{}, err
	}
	defer topic.close()
	// Kafka needs seconds until it can upload a new partition, so the first uploads precede the measurement.
	perSegment := b.segmentBytes() / load.RecordBytes
	if err := b.prime(ctx, topic); err != nil {
		return figures{}, err
	}
	if err := topic.awaitUploads(ctx, perSegment); err != nil {
		return figures{}, err
	}
	before, err := topic.progress(ctx)
	if err != nil {
		return figures{}, err
	}
	err = b.profile(ctx, t, b.fixedRate.duration, func() error {
		var used string
		var err error
		if f.value, used, err = b.flood(ctx, t, topic); err != nil {
			return err
		}
		ended := time.Now()
		after, err := topic.progress(ctx)
		if err != nil {
			return err
		}
		uploaded, written := sum(after.uploaded)-sum(before.uploaded), sum(after.written)-sum(before.written)
		if uploaded == 0 && !b.short { // a short load can end between two checks for uploads
			return errors.New("nothing was uploaded during the load")
		}
		if err := topic.awaitUploads(ctx, perSegment); err != nil {
			return err
		}
		f.note = fmt.Sprintf("%d %% uploaded during the load, all closed segments %.1f s after it; %s",
			100*uploaded/written, time.Since(ended).Seconds(), used)
		return nil
	})
	return f, err
}

func (b *tieringBench) produceUntiered(ctx context.Context, t targetTrial) (mbs float64, err error) {
	topic, err := b.newTopic(ctx, t.cluster, producePartitions, 3, untiered)
	if err != nil {
		return 0, err
	}
	defer topic.close()
	if err := b.prime(ctx, topic); err != nil {
		return 0, err
	}
	if mbs, _, err = b.flood(ctx, t, topic); err != nil {
		return 0, err
	}
	return mbs, deleteTopics(ctx, t.system.Seeds(), t.dir) // which also ends its write-back
}

// prime closes the first segment of each partition.
func (b *tieringBench) prime(ctx context.Context, topic *tierTopic) error {
	return topic.fill(ctx, producePartitions*(b.segmentBytes()+int64(largeBatches.batchBytes)))
}

// flood writes -mb as fast as it can, and checks that the topic has grown by these records.
func (b *tieringBench) flood(ctx context.Context, t targetTrial, topic *tierTopic) (mbs float64, used string, err error) {
	if err := b.warmMemory(ctx); err != nil {
		return 0, "", err
	}
	before, err := topic.offsets(ctx, client.End)
	if err != nil {
		return 0, "", err
	}
	var r load.Result
	used, err = usageDuring(t.cluster, func() (err error) {
		r, err = load.Produce(ctx, load.Target{Seeds: topic.seeds, Topic: topic.topic, Acks: -1}, b.bytes)
		return err
	})
	if err != nil {
		return 0, "", err
	}
	after, err := topic.offsets(ctx, client.End)
	if grown := sum(after) - sum(before); err == nil && grown < r.Bytes/load.RecordBytes {
		err = fmt.Errorf("%s grew by %d records, but %d were acknowledged", topic.topic, grown, r.Bytes/load.RecordBytes)
	}
	return r.MBs(), used, err
}

// move measures how long a new replica of a partition takes to join the ISR.
func (b *tieringBench) move(ctx context.Context, t targetTrial) (figures, error) {
	baseline, err := b.moveUntiered(ctx, t)
	if err != nil {
		return figures{}, fmt.Errorf("untiered: %w", err)
	}
	topic, err := b.newTopic(ctx, t.cluster, 1, 2, tiered)
	if err != nil {
		return figures{}, err
	}
	defer topic.close()
	if err := topic.fill(ctx, b.bytes*9/10); err != nil {
		return figures{}, err
	}
	if err := topic.offload(ctx); err != nil {
		return figures{}, err
	}
	// The rest stays in the active segment, which is not uploaded.
	if err := topic.configure(ctx, keepAll, segmentsOf(1<<30)); err != nil {
		return figures{}, err
	}
	if err := topic.fill(ctx, b.bytes/10); err != nil {
		return figures{}, err
	}
	if err := b.prepareMove(ctx, t, topic); err != nil {
		return figures{}, err
	}
	var took time.Duration
	err = b.profile(ctx, t, time.Second, func() (err error) {
		took, err = addReplica(ctx, topic.destination)
		return err
	})
	if err != nil {
		return figures{}, err
	}
	p, err := topic.progress(ctx)
	if err != nil {
		return figures{}, err
	}
	percent := 100 * float64(p.uploaded[0]) / float64(p.written[0])
	if percent < 88 || percent > 92 {
		return figures{}, fmt.Errorf("%.1f %% of the partition is uploaded, not 90 %%", percent)
	}
	note := fmt.Sprintf("%.1f %% of %s records uploaded", percent, thousands(int(p.written[0])))
	return figures{value: took.Seconds(), baseline: baseline.Seconds(), note: note}, nil
}

func (b *tieringBench) moveUntiered(ctx context.Context, t targetTrial) (time.Duration, error) {
	topic, err := b.newTopic(ctx, t.cluster, 1, 2, untiered)
	if err != nil {
		return 0, err
	}
	defer topic.close()
	if err := topic.fill(ctx, b.bytes); err != nil {
		return 0, err
	}
	if err := b.prepareMove(ctx, t, topic); err != nil {
		return 0, err
	}
	took, err := addReplica(ctx, topic.destination)
	if err != nil {
		return 0, err
	}
	return took, deleteTopics(ctx, t.system.Seeds(), t.dir)
}

// prepareMove keeps the write-back of the old replicas out of the measurement.
func (b *tieringBench) prepareMove(ctx context.Context, t targetTrial, topic *tierTopic) error {
	if err := eachSegment(t.cluster, topic.topic, flushFile); err != nil {
		return err
	}
	return b.warmMemory(ctx)
}
