package scenarios

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// franzPair is a producer and a consumer. Each has a client of its own, because they would otherwise refresh each other's metadata.
type franzPair struct {
	*kgo.Client
	consumer *kgo.Client
}

func (r *pauseRun) connectFranz(seeds []string, topic string, seen *consumption) (produceClient, error) {
	return r.newFranzPair(seeds, topic, seen, nil, nil)
}

func (r *pauseRun) newFranzPair(seeds []string, topic string, seen *consumption, producerOpts, consumerOpts []kgo.Opt) (*franzPair, error) {
	producer, err := kgo.NewClient(append(producerOpts, kgo.SeedBrokers(seeds...), kgo.DefaultProduceTopic(topic))...)
	if err != nil {
		return nil, err
	}
	consumer, err := kgo.NewClient(append(consumerOpts, kgo.SeedBrokers(seeds...), kgo.ConsumeTopics(topic))...)
	if err != nil {
		producer.Close()
		return nil, err
	}
	r.franzClients = append(r.franzClients, producer, consumer)
	go consume(consumer, seen)
	return &franzPair{Client: producer, consumer: consumer}, nil
}

// consume runs until the client is closed.
func consume(c *kgo.Client, seen *consumption) {
	for {
		fetches := c.PollFetches(context.Background())
		if fetches.IsClientClosed() {
			return
		}
		fetches.EachError(func(_ string, _ int32, err error) { seen.fail(err) })
		fetches.EachRecord(func(r *kgo.Record) { seen.deliver(r.Key) })
	}
}

func (p *franzPair) Close() {
	p.Client.Close()
	p.consumer.Close()
}

// connectTransactions returns a client that acknowledges a record when its transaction has committed. An event can hold it before a
// request.
func (r *pauseRun) connectTransactions(seeds []string, topic string, seen *consumption, heldBefore kmsg.Key) (produceClient, error) {
	id := r.transactionalIDs[len(r.holds)]
	pair, err := r.newFranzPair(seeds, topic, seen,
		[]kgo.Opt{kgo.TransactionalID(id)}, []kgo.Opt{kgo.FetchIsolationLevel(kgo.ReadCommitted())})
	if err != nil {
		return nil, err
	}
	hold := newTransactionHold(heldBefore)
	r.holds = append(r.holds, hold)
	transact := func(ctx context.Context, records []*kgo.Record) error { return pair.transact(ctx, records, hold) }
	return startCommitter(transact, pair.Close, seen), nil
}

func (p *franzPair) transact(ctx context.Context, records []*kgo.Record, hold *transactionHold) error {
	if err := p.BeginTransaction(); err != nil {
		return err
	}
	hold.pass(ctx, kmsg.Produce)
	err := p.ProduceSync(ctx, records...).FirstErr()
	if err == nil {
		hold.pass(ctx, kmsg.EndTxn)
		err = p.endTransaction(ctx, kgo.TryCommit)
	}
	if err != nil {
		return errors.Join(err, p.endTransaction(ctx, kgo.TryAbort))
	}
	return nil
}

// overdueEndTxn is longer than the cluster needs to replace a frozen coordinator. It must be far below franz-go's transaction timeout of
// 40 s, after which the new coordinator aborts the transaction and fences the client.
const overdueEndTxn = 5 * time.Second

// endTransaction refreshes the metadata if EndTxn is overdue, as docs/start/clients.md advises. franz-go would resend the request to a
// frozen coordinator until its next periodic refresh, whatever the cluster does.
func (p *franzPair) endTransaction(ctx context.Context, how kgo.TransactionEndTry) error {
	refresh := time.AfterFunc(overdueEndTxn, p.ForceMetadataRefresh)
	defer refresh.Stop()
	return p.EndTransaction(ctx, how)
}

// connectCommits returns a client that commits the sequence number of each record as an offset of the group.
func (r *pauseRun) connectCommits(seen *consumption) (produceClient, error) {
	c, err := kgo.NewClient(kgo.SeedBrokers(r.nodes.Seeds()...))
	if err != nil {
		return nil, err
	}
	commit := func(ctx context.Context, records []*kgo.Record) error {
		sequence, _ := sequenceOf(records[len(records)-1].Key)
		var offsets kadm.Offsets
		offsets.AddOffset(r.topics[0].name, 0, int64(sequence), -1)
		return kadm.NewClient(c).CommitAllOffsets(ctx, r.group, offsets)
	}
	return startCommitter(commit, c.Close, seen), nil
}

// countLostCommits returns how many acknowledged commits are beyond the group's offset.
func (r *pauseRun) countLostCommits(ctx context.Context, writes []write) (lost int, err error) {
	var offsets kadm.OffsetResponses
	err = poll(ctx, recoveryTimeout, func(ctx context.Context) (err error) {
		offsets, err = kadm.NewClient(r.admin.Client).FetchOffsets(ctx, r.group)
		return errors.Join(err, offsets.Error())
	})
	if err != nil {
		return 0, fmt.Errorf("fetch the offset of group %s: %w", r.group, err)
	}
	offset, committed := offsets.Lookup(r.topics[0].name, 0)
	for sequence, w := range writes {
		kept := committed && int64(sequence) <= offset.At
		if w.acked && !kept {
			lost++
		}
	}
	return lost, nil
}
