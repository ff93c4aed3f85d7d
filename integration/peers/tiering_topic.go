package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"cordwood/fsm/partition"
	"cordwood/integration/internal/wait"
	"cordwood/transport/client"
)

const (
	// uploadTimeout is how long a topic may take to reach the store.
	uploadTimeout = 5 * time.Minute
	uploadPoll    = 250 * time.Millisecond
)

var (
	tiered   = client.Setting{Name: "remote.storage.enable", Value: "true"}
	untiered = client.Setting{Name: "remote.storage.enable", Value: "false"}

	// Under keepNothing, both systems also close and upload the active segment.
	keepNothing = client.Setting{Name: "local.retention.ms", Value: "1"}
	keepAll     = client.Setting{Name: "local.retention.ms", Value: "-2"}
)

func segmentsOf(bytes int64) client.Setting {
	return client.Setting{Name: "segment.bytes", Value: strconv.FormatInt(bytes, 10)}
}

// tierTopic moves a topic to the store, and checks where its records are. It uses only requests that Kafka has too.
type tierTopic struct {
	destination
	partitions int
	admin      *client.Client
}

// segmentBytes closes ten segments in each partition of the row produce, whatever -mb is.
func (b *tieringBench) segmentBytes() int64 { return max(1<<20, b.bytes/(10*producePartitions)) }

// newTopic creates a topic with small segments. The caller closes it.
func (b *tieringBench) newTopic(ctx context.Context, c cluster, partitions, replicas int, storage client.Setting) (*tierTopic, error) {
	name, err := b.createTopic(ctx, c, partitions, replicas, storage, segmentsOf(b.segmentBytes()))
	if err != nil {
		return nil, err
	}
	return openTierTopic(ctx, destination{c.system.Seeds(), name}, partitions)
}

func openTierTopic(ctx context.Context, to destination, partitions int) (*tierTopic, error) {
	admin, err := client.Connect(ctx, client.Options{Seeds: to.seeds, Timeout: drainTimeout})
	if err != nil {
		return nil, err
	}
	return &tierTopic{destination: to, partitions: partitions, admin: admin}, nil
}

func (t *tierTopic) close() { t.admin.Close() }

func (t *tierTopic) fill(ctx context.Context, bytes int64) error {
	_, err := largeBatches.fill(ctx, t.destination, t.partitions, bytes)
	return err
}

func (t *tierTopic) configure(ctx context.Context, settings ...client.Setting) error {
	altered, err := t.admin.AlterTopics(ctx, []string{t.topic}, settings, nil, client.ChangeOptions{})
	if err == nil {
		err = altered[0].Err
	}
	if err != nil {
		return fmt.Errorf("configure %s: %w", t.topic, err)
	}
	return nil
}

func (t *tierTopic) offsets(ctx context.Context, timestamp int64) ([]int64, error) {
	return listOffsets(ctx, t.admin, t.topic, t.partitions, timestamp)
}

// uploadProgress is a count of records for each partition.
type uploadProgress struct{ uploaded, written []int64 }

func (t *tierTopic) progress(ctx context.Context) (uploadProgress, error) {
	uploaded, err := t.offsets(ctx, partition.LatestTieredTimestamp)
	if err != nil {
		return uploadProgress{}, err
	}
	for i := range uploaded {
		uploaded[i]++ // it was the last offset, or -1
	}
	written, err := t.offsets(ctx, client.End)
	return uploadProgress{uploaded: uploaded, written: written}, err
}

// awaitUploads waits until no partition has more than a number of records outside the store.
func (t *tierTopic) awaitUploads(ctx context.Context, records int64) error {
	return wait.For(ctx, uploadTimeout, uploadPoll, func() error {
		p, err := t.progress(ctx)
		if err != nil {
			return err
		}
		for i, written := range p.written {
			if written-p.uploaded[i] > records {
				return fmt.Errorf("partition %d of %s has uploaded %d of %d records", i, t.topic, p.uploaded[i], written)
			}
		}
		return nil
	})
}

// offload waits until only the store has the records: each leader's local log starts at its end, and no record is deleted.
func (t *tierTopic) offload(ctx context.Context) error {
	if err := t.configure(ctx, keepNothing); err != nil {
		return err
	}
	ends, err := t.offsets(ctx, client.End)
	if err != nil {
		return err
	}
	err = wait.For(ctx, uploadTimeout, uploadPoll, func() error {
		local, err := t.offsets(ctx, partition.EarliestLocalTimestamp)
		if err == nil && !slices.Equal(local, ends) {
			return fmt.Errorf("the leaders of %s still have %d of %d records", t.topic, sum(ends)-sum(local), sum(ends))
		}
		return err
	})
	if err != nil {
		return err
	}
	starts, err := t.offsets(ctx, client.First)
	if err == nil && sum(starts) != 0 {
		return fmt.Errorf("%d records of %s were deleted instead of tiered", sum(starts), t.topic)
	}
	return err
}
