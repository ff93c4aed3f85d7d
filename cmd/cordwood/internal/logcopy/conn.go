// Package logcopy moves record batches between clusters at their offsets. The source may be Kafka, Redpanda (redpanda.go) or Cordwood:
//
//   - Conn.Topics and Conn.GroupOffsets describe it (source.go, groups.go), and a Cursor reads one partition as Chunks (cursor.go).
//   - Conn.CreateImport, Claim and Promote manage read-only topics on Cordwood (import.go), and a Writer appends Chunks (writer.go).
//   - A mirror tails many partitions at once, so it uses the batched calls instead (batch.go).
//
// It keeps no state between runs, and never writes to a source.
package logcopy

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/logstore/record"
	"cordwood/transport/client"
)

const (
	retryInterval  = 100 * time.Millisecond
	attemptTimeout = 30 * time.Second
	// goneAfter is how long a topic must be missing, since one node's metadata may be stale.
	goneAfter = 3 * time.Second
)

// ErrRefused means that a check has failed before anything was changed.
var ErrRefused = errors.New("refused")

// ErrTopicGone means that a topic was deleted or re-created.
var ErrTopicGone = errors.New("the topic was deleted or re-created")

// Partition names a partition of one incarnation of a topic. TopicID is zero before Kafka 2.8.
type Partition struct {
	Topic   string
	TopicID record.TopicID
	Number  int32
}

func (p Partition) String() string { return fmt.Sprintf("%s/%d", p.Topic, p.Number) }

// leader is a partition's leader, as the metadata last showed it.
type leader struct{ node, epoch int32 }

// Conn is a connection to a cluster that follows leader changes. It is safe for concurrent use.
type Conn struct {
	*client.Client
	timeout  time.Duration
	redpanda atomic.Bool // by the cluster id that Topics has seen

	mu      sync.Mutex
	leaders map[Partition]leader
}

// NewConn returns a Conn that retries each request for timeout.
func NewConn(c *client.Client, timeout time.Duration) *Conn {
	return &Conn{Client: c, timeout: timeout, leaders: map[Partition]leader{}}
}

// retry repeats a request until it succeeds, Kafka's error is final or the time is over. Other errors are those of the network.
func retry(ctx context.Context, timeout time.Duration, request func(context.Context) error) error {
	for began, lastSeen := time.Now(), time.Now(); ; {
		attempt, cancel := context.WithTimeout(ctx, min(timeout, attemptTimeout))
		err := request(attempt)
		cancel()
		var kafka *kerr.Error
		switch {
		case client.ConnectsTooOften(err):
		case err == nil, errors.As(err, &kafka) && (!kafka.Retriable || kafka == kerr.CorruptMessage):
			return err
		case !errors.Is(err, ErrTopicGone):
			lastSeen = time.Now()
		case time.Since(lastSeen) > goneAfter:
			return err
		}
		if time.Since(began) > timeout {
			return fmt.Errorf("still failing after %s: %w", timeout, err)
		}
		if !client.Pause(ctx, retryInterval) {
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				return err // it names the cause
			}
			return ctx.Err()
		}
	}
}

// Retry repeats a request until it succeeds, Kafka's error is final or the connection's timeout is over.
func (c *Conn) Retry(ctx context.Context, request func(context.Context) error) error {
	return retry(ctx, c.timeout, request)
}

// retryThrottled repeats a request only while its connection is throttled.
func (c *Conn) retryThrottled(ctx context.Context, request func() error) error {
	for began := time.Now(); ; {
		err := request()
		if !client.ConnectsTooOften(err) || time.Since(began) > c.timeout || !client.Pause(ctx, retryInterval) {
			return err
		}
	}
}

// atLeader retries a request at the leader of p. The request may move megabytes over a slow link, so it has no time limit of its own: it
// fails when its connection makes no progress.
func (c *Conn) atLeader(ctx context.Context, p Partition, request func(context.Context, kmsg.Requestor, leader) error) error {
	return retry(ctx, c.timeout, func(attempt context.Context) error {
		l, err := c.leaderOf(attempt, p)
		if err == nil {
			err = request(ctx, c.Broker(int(l.node)), l)
		}
		if err != nil {
			c.mu.Lock()
			delete(c.leaders, p)
			c.mu.Unlock()
		}
		return err
	})
}

func (c *Conn) leaderOf(ctx context.Context, p Partition) (leader, error) {
	c.mu.Lock()
	l, ok := c.leaders[p]
	c.mu.Unlock()
	if ok {
		return l, nil
	}
	t, err := c.topicMetadata(ctx, p.Topic)
	if errors.Is(err, kerr.UnknownTopicOrPartition) || err == nil && t.TopicID != p.TopicID {
		err = ErrTopicGone
	}
	if err != nil {
		return l, err
	}
	c.cacheLeaders(t)
	c.mu.Lock()
	defer c.mu.Unlock()
	if l, ok = c.leaders[p]; !ok {
		return l, kerr.LeaderNotAvailable
	}
	return l, nil
}

func (c *Conn) topicMetadata(ctx context.Context, name string) (*kmsg.MetadataResponseTopic, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics, req.AllowAutoTopicCreation = []kmsg.MetadataRequestTopic{{Topic: &name}}, false
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return nil, err
	}
	t, err := only(resp.Topics)
	if err != nil {
		return nil, err
	}
	return t, kerr.ErrorForCode(t.ErrorCode)
}

// only returns the one entry of a response. A throttled one may have none.
func only[T any](entries []T) (*T, error) {
	if len(entries) != 1 {
		return nil, fmt.Errorf("the response has %d entries instead of one", len(entries))
	}
	return &entries[0], nil
}
