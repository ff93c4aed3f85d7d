package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/load"
)

const (
	backlogFactor = 5   // size of the backlog as a multiple of the live traffic
	maxBacklog    = 1e9 // bytes
)

// writeBacklog fills a topic and evicts its segments from the page cache.
func writeBacklog(ctx context.Context, c cluster, topic string, s scenario) error {
	bytes := min(maxBacklog, backlogFactor*float64(s.rate)*s.duration.Seconds()*load.RecordBytes)
	if _, err := load.Produce(ctx, load.Target{Seeds: c.system.Seeds(), Topic: topic, Acks: -1}, int64(bytes)); err != nil {
		return err
	}
	return eachSegment(c, topic, evict)
}

// eachSegment calls f for the segment files of every replica of a topic.
func eachSegment(c cluster, topic string, f func(path string) error) error {
	return filepath.WalkDir(c.dir, func(path string, _ fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) { // the brokers are running, and rename temporary files
			return nil
		}
		if err != nil || filepath.Ext(path) != ".log" || !strings.HasPrefix(filepath.Base(filepath.Dir(path)), topic+"-") {
			return err
		}
		return f(path)
	})
}

// flushFile writes a file's dirty pages to the disk.
func flushFile(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// evict flushes a file first, because dirty pages stay in the page cache.
func evict(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	if err = f.Sync(); err == nil {
		err = dropPages(f)
	}
	return errors.Join(err, f.Close())
}

// replay consumes a whole topic as fast as it can. It fails if the brokers served most of it from memory.
func replay(ctx context.Context, c cluster, topic string) (load.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	before, err := diskReads(c.system.Pids())
	if err != nil {
		return load.Result{}, err
	}
	began := time.Now()
	bytes, err := consumeAll(ctx, c.system.Seeds(), topic)
	if err != nil {
		return load.Result{}, fmt.Errorf("replay %s: %w", topic, err)
	}
	r := load.Result{Bytes: bytes, Took: time.Since(began)}
	after, err := diskReads(c.system.Pids())
	if err == nil && after-before < bytes/2 {
		err = fmt.Errorf("the replay was not cold: the brokers read %d of its %d bytes from disk; -dir must be on a disk", after-before, bytes)
	}
	return r, err
}

// consumeAll reads every offset of a topic once, and returns the size of the values.
func consumeAll(ctx context.Context, seeds []string, topic string) (bytes int64, err error) {
	consumer, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.ConsumeTopics(topic))
	if err != nil {
		return 0, err
	}
	defer consumer.Close()
	left, err := countRecords(ctx, consumer, topic)
	if err != nil {
		return 0, err
	}
	next := map[int32]int64{}
	for left > 0 {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return 0, err
		}
		for r := range fetches.RecordsAll() {
			if r.Offset != next[r.Partition] {
				return 0, fmt.Errorf("partition %d returned offset %d, want %d", r.Partition, r.Offset, next[r.Partition])
			}
			next[r.Partition]++
			bytes += int64(len(r.Value))
			left--
		}
	}
	return bytes, nil
}
