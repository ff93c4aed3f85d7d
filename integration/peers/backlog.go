package main

import (
	"context"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/load"
	"cordwood/transport/client"
)

// backlog is a topic that is no longer written to.
type backlog struct {
	topic string
	ends  []int64 // high watermarks, by partition
}

func (b backlog) records() int64 { return sum(b.ends) }

func sum(values []int64) (total int64) {
	for _, v := range values {
		total += v
	}
	return total
}

// fill is write for several partitions, which get a batch in turn.
func (l bulkLoad) fill(ctx context.Context, to destination, partitions int, bytes int64) (backlog, error) {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	const overhead = 16 // bytes per record, at most
	perBatch := min(int64(l.batchBytes)/(load.RecordBytes+overhead), max(1, bytes/load.RecordBytes/int64(partitions)))
	batches := bytes / load.RecordBytes / perBatch
	var taken atomic.Int64
	opts := append(l.options(), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MaxBufferedRecords((8+partitions)*int(perBatch)))
	_, err := withProducers(ctx, to, l.producers, opts, func(ctx context.Context, p *producers) error {
		return parallel(len(p.clients), func(i int) error {
			for batch := taken.Add(1); batch <= batches && ctx.Err() == nil; batch = taken.Add(1) {
				for range perBatch {
					p.clients[i].Produce(ctx, &kgo.Record{Partition: int32(batch % int64(partitions)), Value: recordValue}, p.done)
				}
			}
			return ctx.Err()
		})
	})
	if err != nil {
		return backlog{}, err
	}
	admin, err := client.Connect(ctx, client.Options{Seeds: to.seeds, Timeout: timeout})
	if err != nil {
		return backlog{}, err
	}
	defer admin.Close()
	ends, err := listOffsets(ctx, admin, to.topic, partitions, client.End)
	return backlog{topic: to.topic, ends: ends}, err
}

// listOffsets returns the offset of each partition for a timestamp of ListOffsets.
func listOffsets(ctx context.Context, admin *client.Client, topic string, partitions int, timestamp int64) ([]int64, error) {
	numbers := make([]int32, partitions)
	for i := range numbers {
		numbers[i] = int32(i)
	}
	found, err := admin.AllOffsets(ctx, topic, numbers, timestamp)
	if err != nil {
		return nil, err
	}
	offsets := make([]int64, partitions)
	for i, number := range numbers {
		offsets[i] = found[number]
	}
	return offsets, nil
}
