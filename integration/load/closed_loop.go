package load

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/logstore/record"
	"cordwood/transport/client"
	"cordwood/transport/rpc"
)

// Commits runs one closed-loop offset committer per group and returns the commits per second.
func Commits(ctx context.Context, seeds []string, topic string, groups int, during time.Duration) (float64, error) {
	return closedLoop(ctx, groups, during, func(ctx context.Context, i int) (*requester, error) {
		return newCommitter(ctx, seeds, fmt.Sprintf("commits-%d", i), topic)
	})
}

func newCommitter(ctx context.Context, seeds []string, group, topic string) (*requester, error) {
	conn, err := dialCoordinator(ctx, seeds, group)
	offset := int64(0)
	return &requester{conn, func() kmsg.Request {
		offset++
		return CommitRequest(group, topic, offset)
	}}, err
}

// CommitLatencies commits one offset after another, with a pause between them, until ctx ends, and at least one. It waits for the last
// commit, so that a slow one is not left out.
func CommitLatencies(ctx context.Context, seeds []string, group, topic string, pause time.Duration) ([]time.Duration, error) {
	setup, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	committer, err := newCommitter(setup, seeds, group, topic)
	if err != nil {
		return nil, err
	}
	defer committer.conn.Close() //nolint:errcheck // the latencies are known by then
	if err := committer.warm(setup); err != nil {
		return nil, err
	}
	var took []time.Duration
	for len(took) == 0 || client.Pause(ctx, pause) {
		request, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		began := time.Now()
		err := committer.roundTrip(request)
		took = append(took, time.Since(began))
		cancel()
		if err != nil {
			return nil, fmt.Errorf("commit an offset of %s: %w", group, err)
		}
	}
	return took, nil
}

// Appends is Commits for producers that each write a record to their own partition, with acks=all. The record is as large as that of a
// committed offset.
func Appends(ctx context.Context, seeds []string, topic string, producers int, during time.Duration) (float64, error) {
	return closedLoop(ctx, producers, during, func(ctx context.Context, i int) (*requester, error) {
		partition, address, err := leaderOf(ctx, seeds, topic, i)
		if err != nil {
			return nil, err
		}
		conn, err := rpc.Dial(ctx, address, rpc.Options{})
		return &requester{conn, func() kmsg.Request {
			req := kmsg.NewPtrProduceRequest()
			req.Version, req.Acks, req.TimeoutMillis = 9, -1, 10_000
			p := kmsg.NewProduceRequestTopicPartition()
			p.Partition = partition
			p.Records = record.NewBatch(0, record.NewRecord{Key: make([]byte, 32), Value: make([]byte, 40), Timestamp: time.Now().UnixMilli()})
			req.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{p}}}
			return req
		}}, err
	})
}

// CommitRequest commits an offset for a group without members.
func CommitRequest(group, topic string, offset int64) *kmsg.OffsetCommitRequest {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Version, req.Group, req.Generation = 8, group, -1
	p := kmsg.NewOffsetCommitRequestTopicPartition()
	p.Offset, p.Metadata = offset, new(string)
	req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{p}}}
	return req
}

// requester sends one request at a time over its connection.
type requester struct {
	conn *rpc.Conn
	next func() kmsg.Request
}

// roundTrip sends the next request. An error code in the response is returned as an error.
func (a *requester) roundTrip(ctx context.Context) error {
	resp, err := a.conn.Do(ctx, a.next())
	if err != nil {
		return err
	}
	switch r := resp.(type) {
	case *kmsg.OffsetCommitResponse:
		return kerr.ErrorForCode(r.Topics[0].Partitions[0].ErrorCode)
	case *kmsg.ProduceResponse:
		return kerr.ErrorForCode(r.Topics[0].Partitions[0].ErrorCode)
	}
	return fmt.Errorf("an answer of type %T", resp)
}

// warm retries until a request succeeds: a coordinator may have to load its groups first.
func (a *requester) warm(ctx context.Context) error {
	for {
		err := a.roundTrip(ctx)
		if !kerr.IsRetriable(err) {
			return err
		}
		if !client.Pause(ctx, 20*time.Millisecond) {
			return errors.Join(ctx.Err(), err)
		}
	}
}

// closedLoop runs the requesters for a while and returns their responses per second. It starts counting once each has had a response.
func closedLoop(ctx context.Context, requesters int, during time.Duration,
	open func(context.Context, int) (*requester, error)) (float64, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute+during)
	defer cancel()
	all, errs := make([]*requester, requesters), make([]error, requesters)
	each := func(f func(i int) error) error {
		var wg sync.WaitGroup
		for i := range all {
			wg.Go(func() { errs[i] = f(i) })
		}
		wg.Wait()
		return errors.Join(errs...)
	}
	defer func() {
		for _, a := range all {
			if a != nil && a.conn != nil {
				_ = a.conn.Close()
			}
		}
	}()
	err := each(func(i int) (err error) {
		if all[i], err = open(ctx, i); err == nil {
			err = all[i].warm(ctx)
		}
		return err
	})
	if err != nil {
		return 0, err
	}
	var responses atomic.Int64
	start := time.Now()
	err = each(func(i int) error {
		for time.Since(start) < during {
			if err := all[i].roundTrip(ctx); err != nil {
				return err
			}
			responses.Add(1)
		}
		return nil
	})
	return float64(responses.Load()) / time.Since(start).Seconds(), err
}

// dialCoordinator connects to the coordinator of a group, once there is one.
func dialCoordinator(ctx context.Context, seeds []string, group string) (*rpc.Conn, error) {
	for {
		address, err := coordinatorOf(ctx, seeds, group)
		if err == nil {
			return rpc.Dial(ctx, address, rpc.Options{})
		}
		if !client.Pause(ctx, 50*time.Millisecond) {
			return nil, fmt.Errorf("find the coordinator of %s: %w", group, errors.Join(ctx.Err(), err))
		}
	}
}

// coordinatorOf queries one of the seeds and returns the coordinator's address.
func coordinatorOf(ctx context.Context, seeds []string, group string) (string, error) {
	conn, err := rpc.Dial(ctx, seeds[rand.IntN(len(seeds))], rpc.Options{})
	if err != nil {
		return "", err
	}
	defer conn.Close()
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.Version, req.CoordinatorKeys = 4, []string{group}
	resp, err := conn.Do(ctx, req)
	if err != nil {
		return "", err
	}
	c := &resp.(*kmsg.FindCoordinatorResponse).Coordinators[0]
	return fmt.Sprintf("%s:%d", c.Host, c.Port), kerr.ErrorForCode(c.ErrorCode)
}

// leaderOf returns the i-th partition of a topic, counted around, and the address of its leader.
func leaderOf(ctx context.Context, seeds []string, topic string, i int) (partition int32, address string, err error) {
	conn, err := rpc.Dial(ctx, seeds[0], rpc.Options{})
	if err != nil {
		return 0, "", err
	}
	defer conn.Close()
	req := kmsg.NewPtrMetadataRequest()
	req.Version, req.Topics = 9, []kmsg.MetadataRequestTopic{{Topic: &topic}}
	resp, err := conn.Do(ctx, req)
	if err != nil {
		return 0, "", err
	}
	m := resp.(*kmsg.MetadataResponse)
	if len(m.Topics[0].Partitions) == 0 {
		return 0, "", fmt.Errorf("topic %s: %w", topic, kerr.ErrorForCode(m.Topics[0].ErrorCode))
	}
	p := &m.Topics[0].Partitions[i%len(m.Topics[0].Partitions)]
	for _, b := range m.Brokers {
		if b.NodeID == p.Leader {
			return p.Partition, fmt.Sprintf("%s:%d", b.Host, b.Port), nil
		}
	}
	return 0, "", fmt.Errorf("partition %d of %s has no leader", p.Partition, topic)
}
