package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The members of the libraries in Go run in this program too: clients member LIBRARY SEEDS TOPIC GROUP. They miss a member
// after sessionTimeout, the shortest time that nodes allow by default.
const (
	sessionTimeout = 6 * time.Second
	heartbeats     = time.Second
	commitInterval = 200 * time.Millisecond
	fetchWait      = 500 * time.Millisecond
)

// goMembers are the libraries, by the name that the command line has for them.
var goMembers = map[string]func(context.Context, Membership, *report) error{
	"franz-go-range":       franzMember(kgo.RangeBalancer()),
	"franz-go-cooperative": franzMember(kgo.CooperativeStickyBalancer()),
	"franz-go-uniform":     franzMember(kgo.StickyBalancer(), kgo.ServerSideBalancer()),
	"sarama":               saramaMember(sarama.DefaultVersion),
	"sarama-newest":        saramaMember(sarama.MaxVersion),
	"kafka-go":             kafkaGoMember,
	"kafka-go-conn":        kafkaGoConnMember,
	"kafka-go-lag":         kafkaGoLagMember,
	"sarama-2.1":           saramaMember(sarama.V2_1_0_0),
}

func runMember(ctx context.Context, args []string) error {
	if len(args) != 4 || goMembers[args[0]] == nil {
		return errors.New("usage: clients member LIBRARY SEEDS TOPIC GROUP")
	}
	m := Membership{Seeds: args[1], Topic: args[2], Group: args[3]}
	err := goMembers[args[0]](ctx, m, &report{out: bufio.NewWriter(os.Stdout)})
	if ctx.Err() != nil {
		return nil // told to end
	}
	return err
}

// report prints events as parseEvent reads them.
type report struct {
	mu  sync.Mutex
	out *bufio.Writer
}

func (r *report) read(partition int32, offset int64, key, value []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fmt.Fprintf(r.out, "read\t%d\t%d\t%s\t%s\n", partition, offset, key, value)
}

func (r *report) committed(partition int32, offset int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fmt.Fprintf(r.out, "commit\t%d\t%d\n", partition, offset)
}

// flush must come before a commit: what is committed must have been reported.
func (r *report) flush() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.out.Flush()
}

// isInterruptedJoin reports whether a classic group changed to the consumer protocol while this member's JoinGroup was waiting. Kafka
// responds with the same error. franz-go reports it to the application, and joins again.
func isInterruptedJoin(err error) bool {
	session, ok := errors.AsType[*kgo.ErrGroupSession](err)
	return ok && errors.Is(session, kerr.RebalanceInProgress)
}

// franzMember commits after each poll, before the partitions can go to another member.
func franzMember(balancer kgo.GroupBalancer, also ...kgo.Opt) func(context.Context, Membership, *report) error {
	return func(ctx context.Context, m Membership, out *report) error {
		client, err := kgo.NewClient(append(also, kgo.SeedBrokers(strings.Split(m.Seeds, ",")...), kgo.ConsumerGroup(m.Group),
			kgo.ConsumeTopics(m.Topic), kgo.Balancers(balancer), kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(),
			kgo.SessionTimeout(sessionTimeout), kgo.HeartbeatInterval(heartbeats), kgo.FetchMaxWait(fetchWait))...)
		if err != nil {
			return err
		}
		defer client.CloseAllowingRebalance()
		for {
			fetches := client.PollRecords(ctx, 100)
			for _, failed := range fetches.Errors() {
				if !isInterruptedJoin(failed.Err) {
					return failed.Err
				}
			}
			fetches.EachRecord(func(r *kgo.Record) { out.read(r.Partition, r.Offset, r.Key, r.Value) })
			if err := out.flush(); err != nil {
				return err
			}
			if err := client.CommitRecords(context.WithoutCancel(ctx), fetches.Records()...); err != nil {
				return err
			}
			fetches.EachPartition(func(p kgo.FetchTopicPartition) {
				if n := len(p.Records); n > 0 {
					out.committed(p.Partition, p.Records[n-1].Offset+1)
				}
			})
			if err := out.flush(); err != nil {
				return err
			}
			client.AllowRebalance()
		}
	}
}

// saramaMember commits at intervals, and when its partitions go to another member.
func saramaMember(version sarama.KafkaVersion) func(context.Context, Membership, *report) error {
	return func(ctx context.Context, m Membership, out *report) (err error) {
		cfg := sarama.NewConfig()
		cfg.Version = version
		cfg.Consumer.Offsets.Initial = sarama.OffsetOldest
		cfg.Consumer.Offsets.AutoCommit.Interval = commitInterval
		cfg.Consumer.Group.Session.Timeout = sessionTimeout
		cfg.Consumer.Group.Heartbeat.Interval = heartbeats
		cfg.Consumer.MaxWaitTime = fetchWait
		group, err := sarama.NewConsumerGroup(strings.Split(m.Seeds, ","), m.Group, cfg)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, group.Close()) }()
		for ctx.Err() == nil {
			if err := group.Consume(ctx, []string{m.Topic}, saramaHandler{out}); err != nil {
				return err
			}
		}
		return nil
	}
}

type saramaHandler struct{ out *report }

func (saramaHandler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (saramaHandler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h saramaHandler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for r := range claim.Messages() {
		h.out.read(r.Partition, r.Offset, r.Key, r.Value)
		if err := h.out.flush(); err != nil {
			return err
		}
		session.MarkMessage(r, "")
	}
	return nil
}

// kafkaGoMember commits at intervals.
func kafkaGoMember(ctx context.Context, m Membership, out *report) (err error) {
	r := kafka.NewReader(kafka.ReaderConfig{Brokers: strings.Split(m.Seeds, ","), GroupID: m.Group, Topic: m.Topic,
		StartOffset: kafka.FirstOffset, SessionTimeout: sessionTimeout, HeartbeatInterval: heartbeats, CommitInterval: commitInterval,
		MaxWait:     fetchWait,
		ErrorLogger: kafka.LoggerFunc(func(format string, args ...any) { progress(format, args...) })})
	defer func() { err = errors.Join(err, r.Close()) }()
	for {
		message, err := r.FetchMessage(ctx)
		if err != nil {
			return err
		}
		out.read(int32(message.Partition), message.Offset, message.Key, message.Value)
		if err := out.flush(); err != nil {
			return err
		}
		if err := r.CommitMessages(ctx, message); err != nil && !errors.Is(err, io.ErrClosedPipe) {
			return err
		}
	}
}

// kafkaGoConnMember reads with the low-level Conn, and reports its position after each fetch.
func kafkaGoConnMember(ctx context.Context, m Membership, out *report) (err error) {
	conn, err := kafkaGoConn{}.dial(ctx, Job{Seeds: strings.Split(m.Seeds, ","), Topic: m.Topic}, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, conn.Close()) }()
	for {
		records, err := kafkaGoBatch(conn, 0)
		if err != nil && !errors.Is(err, kafka.RequestTimedOut) {
			return err
		}
		for _, r := range records {
			out.read(0, r.Offset, []byte(r.Key), []byte(r.Value))
		}
		position, _ := conn.Offset()
		out.committed(0, position)
		if err := out.flush(); err != nil {
			return err
		}
	}
}

// kafkaGoLagMember reads with a Reader without a group, and reports that it has read everything when its lag is 0.
func kafkaGoLagMember(ctx context.Context, m Membership, out *report) (err error) {
	r := kafka.NewReader(kafka.ReaderConfig{Brokers: strings.Split(m.Seeds, ","), Topic: m.Topic, MaxWait: fetchWait,
		MinBytes: 10 << 10, MaxBytes: 1 << 20})
	defer func() { err = errors.Join(err, r.Close()) }()
	for {
		message, err := r.ReadMessage(ctx)
		if err != nil {
			return err
		}
		out.read(0, message.Offset, message.Key, message.Value)
		if r.Lag() == 0 {
			out.committed(0, math.MaxInt64)
		}
		if err := out.flush(); err != nil {
			return err
		}
	}
}
