package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
	"cordwood/transport/dialect"
)

// importedStart is the log start offset of an imported topic. It lies inside the first batch.
const importedStart = 102

// newImported imports and promotes a topic with gaps of more than 2^31 offsets between its batches and at its end.
func (opt options) newImported(ctx context.Context, client *kgo.Client, topic string) (*sparseTopic, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	c := &sparseTopic{topic: topic, newest: map[string]string{}, produced: map[int64]*kgo.Record{}, client: client}
	t := kmsg.CreateTopicsRequestTopic{Topic: topic, NumPartitions: 1, ReplicationFactor: 3}
	dialect.SetNewImport(&t.UnknownTags, metadata.Import{Owner: "clients"})
	created, err := (&kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{t}, TimeoutMillis: 30_000}).RequestWith(ctx, client)
	if err == nil {
		err = kerr.ErrorForCode(created.Topics[0].ErrorCode)
	}
	if err != nil {
		return nil, fmt.Errorf("create %s: %w", topic, err)
	}
	if err := opt.awaitTiered(ctx, topic); err != nil {
		return nil, err
	}
	ref := metadata.ImportRef{Topic: created.Topics[0].TopicID, Epoch: 1}
	if err := c.importBatches(ctx, ref, c.sourceBatches()); err != nil {
		return nil, fmt.Errorf("import into %s: %w", topic, err)
	}
	if err := c.promoteAndDelete(ctx, ref); err != nil {
		return nil, fmt.Errorf("promote %s: %w", topic, err)
	}
	return c, nil
}

// sourceBatches returns the log to import, and notes the records that consumers must get.
func (c *sparseTopic) sourceBatches() (batches []byte) {
	gap := func(offsets int64) {
		batches, c.end = append(batches, record.NewFiller(c.end, c.end+offsets-1, 0)...), c.end+offsets
	}
	gap(importedStart - 2)
	for range 2 {
		base, records := c.end, make([]record.NewRecord, 5)
		for i := range records {
			r := kgo.KeyStringRecord(fmt.Sprint("key-", c.end), fmt.Sprint("value-", c.end))
			records[i] = record.NewRecord{Key: r.Key, Value: r.Value, Timestamp: time.Now().UnixMilli()}
			if c.end >= importedStart {
				c.produced[c.end], c.newest[string(r.Key)] = r, string(r.Value)
			}
			c.end++
		}
		batches = append(batches, record.NewBatch(base, records...)...)
		gap(math.MaxInt32)
		gap(10)
	}
	return batches
}

// importBatches asks each node in turn, until the leader accepts the batches.
func (c *sparseTopic) importBatches(ctx context.Context, ref metadata.ImportRef, batches []byte) error {
	p := kmsg.ProduceRequestTopicPartition{Records: batches}
	dialect.SetImportWriter(&p.UnknownTags, partition.Import{Epoch: ref.Epoch})
	req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: c.topic, TopicID: ref.Topic, Partitions: []kmsg.ProduceRequestTopicPartition{p}}}}
	var rejected error
	for _, node := range c.client.SeedBrokers() {
		resp, err := req.RequestWith(ctx, node)
		if err != nil {
			return err
		}
		if rejected = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); !kerr.IsRetriable(rejected) {
			break
		}
	}
	return rejected
}

// promoteAndDelete makes the topic writable, and raises its log start offset to importedStart.
func (c *sparseTopic) promoteAndDelete(ctx context.Context, ref metadata.ImportRef) error {
	promote := kmsg.NewPtrIncrementalAlterConfigsRequest()
	dialect.SetImportChange(&promote.UnknownTags, dialect.ImportChange{Topics: []metadata.ImportRef{ref}, Promote: true})
	resp, err := c.client.SeedBrokers()[0].RetriableRequest(ctx, promote) // the connection may predate a restart of the node
	if err != nil {
		return err
	}
	result, err := dialect.ReadImportResult(&resp.(*kmsg.IncrementalAlterConfigsResponse).UnknownTags) //nolint:errcheck // by its key
	if result == nil || result.Code != 0 {
		return errors.Join(fmt.Errorf("the result is %+v", result), err)
	}
	deleted, err := kadm.NewClient(c.client).DeleteRecords(ctx, kadm.Offsets{c.topic: {0: {Topic: c.topic, At: importedStart}}})
	return errors.Join(err, deleted.Error())
}
