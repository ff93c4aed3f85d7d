package logcopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
	"cordwood/transport/client"
)

const (
	namesPerRequest    = 500
	concurrentRequests = 8
)

// Topic describes a topic of the source.
type Topic struct {
	Name        string
	ID          record.TopicID
	Partitions  int32
	Replication int16
}

// Partition returns one of the topic's partitions.
func (t *Topic) Partition(n int) Partition { return Partition{t.Name, t.ID, int32(n)} }

// BrokerTopic reports whether a topic belongs to the broker itself, in Kafka too.
func BrokerTopic(name string) bool {
	return metadata.InternalTopic(name) && name != metadata.AuditTopic || name == "__remote_log_metadata"
}

// Topics returns the cluster id and the selected topics, by name. The broker's own topics are never selected.
func (c *Conn) Topics(ctx context.Context, selects func(name string) bool) (clusterID string, topics []Topic, err error) {
	err = retry(ctx, c.timeout, func(ctx context.Context) error {
		resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, c)
		if err != nil {
			return err
		}
		if topics = nil; resp.ClusterID != nil {
			clusterID = *resp.ClusterID
			c.redpanda.Store(IsRedpanda(clusterID))
		}
		for _, t := range resp.Topics {
			if t.Topic == nil || t.IsInternal || BrokerTopic(*t.Topic) || !selects(*t.Topic) {
				continue
			}
			if err := client.Refused(*t.Topic, t.ErrorCode, nil); err != nil {
				return err
			}
			c.cacheLeaders(&t)
			topic := Topic{Name: *t.Topic, ID: t.TopicID, Partitions: int32(len(t.Partitions))}
			for i, p := range t.Partitions { // one that is being reassigned has more replicas
				if n := int16(len(p.Replicas)); i == 0 || n < topic.Replication {
					topic.Replication = n
				}
			}
			topics = append(topics, topic)
		}
		return nil
	})
	slices.SortFunc(topics, func(a, b Topic) int { return strings.Compare(a.Name, b.Name) })
	return clusterID, topics, err
}

// ClusterID returns the cluster's id; empty if it has none.
func (c *Conn) ClusterID(ctx context.Context) (id string, err error) {
	err = retry(ctx, c.timeout, func(ctx context.Context) error {
		resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, c)
		if err == nil && resp.ClusterID != nil {
			id = *resp.ClusterID
		}
		return err
	})
	return id, err
}

// Deleted reports whether a topic certainly does not exist. A list of all topics also omits those that ACLs hide.
func (c *Conn) Deleted(ctx context.Context, name string) bool {
	ctx, cancel := context.WithTimeout(ctx, goneAfter)
	defer cancel()
	_, err := c.topicMetadata(ctx, name)
	return errors.Is(err, kerr.UnknownTopicOrPartition)
}

// Hidden returns those names that ACLs keep this user from describing. Kafka does not reveal whether such a topic exists.
func (c *Conn) Hidden(ctx context.Context, names []string) (hidden []string, err error) {
	for names := range slices.Chunk(names, namesPerRequest) {
		req := kmsg.NewPtrMetadataRequest()
		req.AllowAutoTopicCreation = false
		for _, name := range names {
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
		}
		var resp *kmsg.MetadataResponse
		err := c.Retry(ctx, func(ctx context.Context) (err error) {
			resp, err = req.RequestWith(ctx, c)
			return err
		})
		if err != nil {
			return nil, err
		}
		for _, t := range resp.Topics {
			if t.Topic != nil && t.ErrorCode == kerr.TopicAuthorizationFailed.Code {
				hidden = append(hidden, *t.Topic)
			}
		}
	}
	slices.Sort(hidden)
	return hidden, nil
}

// describeTopics calls each with the DescribeConfigs result of every topic; again after a retriable error.
func (c *Conn) describeTopics(
	ctx context.Context, options kmsg.DescribeConfigsRequest, names []string, each func(*kmsg.DescribeConfigsResponseResource) error,
) error {
	for names := range slices.Chunk(names, namesPerRequest) {
		req := options
		for _, name := range names {
			req.Resources = append(req.Resources,
				kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name})
		}
		err := retry(ctx, c.timeout, func(ctx context.Context) error {
			resp, err := req.RequestWith(ctx, c)
			for i := 0; err == nil && i < len(resp.Resources); i++ {
				err = each(&resp.Resources[i])
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Offsets holds an offset for each partition of some topics, indexed like them.
type Offsets [][]int64

// LogStarts returns the log start offsets of topics.
func (c *Conn) LogStarts(ctx context.Context, topics []Topic) (Offsets, error) {
	return c.allOffsets(ctx, c.Client, topics, client.First)
}

// StableEnds returns high watermarks below which every transaction that committed before the call is complete. A transaction's markers
// follow its commit, so it first waits until the last stable offsets have reached the high watermarks of now. It passes the
// description of each transaction that it waits for to waiting.
func (c *Conn) StableEnds(ctx context.Context, topics []Topic, wait time.Duration, waiting func(txn string)) (Offsets, error) {
	ends, err := c.allOffsets(ctx, c.Client, topics, client.End)
	if err != nil {
		return nil, err
	}
	var named openTxn
	var description string
	for deadline := time.Now().Add(wait); ; {
		stable, err := c.allOffsets(ctx, c.WithStableOffsets(), topics, client.End)
		if err != nil {
			return nil, err
		}
		txn, blocked := firstBelow(topics, stable, ends)
		if !blocked {
			return c.allOffsets(ctx, c.Client, topics, client.End)
		}
		if txn != named {
			named, description = txn, c.describeTxn(ctx, txn)
			waiting(description)
		}
		switch {
		case time.Now().After(deadline):
			return nil, fmt.Errorf("%s is still open after %s", description, wait)
		case !client.Pause(ctx, retryInterval):
			return nil, ctx.Err()
		}
	}
}

// openTxn is where an open transaction begins.
type openTxn struct {
	partition Partition
	offset    int64
}

// describeTxn names a transaction as closely as the source allows. Only Kafka 3.0 and later can tell its transactional id.
func (c *Conn) describeTxn(ctx context.Context, txn openTxn) string {
	ctx, cancel := context.WithTimeout(ctx, goneAfter)
	defer cancel()
	text := fmt.Sprintf("the transaction that began at offset %d of %s", txn.offset, txn.partition)
	chunk, err := c.Read(ctx, txn.partition, txn.offset, false)
	if err != nil {
		return text
	}
	first, err := record.ParseHeader(chunk.Batches)
	if err != nil || !first.IsTransactional() {
		return text
	}
	req := kmsg.NewPtrListTransactionsRequest()
	req.ProducerIDFilters = []int64{first.ProducerID}
	if resp, err := req.RequestWith(ctx, c); err == nil && len(resp.TransactionStates) == 1 {
		return fmt.Sprintf("%s (transactional id %q)", text, resp.TransactionStates[0].TransactionalID)
	}
	return fmt.Sprintf("%s (producer id %d)", text, first.ProducerID)
}

func firstBelow(topics []Topic, offsets, bounds Offsets) (txn openTxn, found bool) {
	for i := range topics {
		for n, offset := range offsets[i] {
			if offset < bounds[i][n] {
				return openTxn{topics[i].Partition(n), offset}, true
			}
		}
	}
	return txn, false
}

// allOffsets lists offsets through a client that has the wanted isolation level.
func (c *Conn) allOffsets(ctx context.Context, through *client.Client, topics []Topic, at int64) (Offsets, error) {
	all := make(Offsets, len(topics))
	requests, ctx := errgroup.WithContext(ctx)
	requests.SetLimit(concurrentRequests)
	for i, t := range topics {
		requests.Go(func() error {
			numbers := make([]int32, t.Partitions)
			for n := range numbers {
				numbers[n] = int32(n)
			}
			var offsets map[int32]int64
			var gone error
			err := c.Retry(ctx, func(ctx context.Context) (err error) {
				if offsets, err = through.AllOffsets(ctx, t.Name, numbers, at); errors.Is(err, kerr.UnknownTopicOrPartition) {
					gone, err = err, nil // AllOffsets has waited long enough for that
				}
				return err
			})
			for _, n := range numbers {
				all[i] = append(all[i], offsets[n])
			}
			return cmp.Or(err, gone)
		})
	}
	return all, requests.Wait()
}
