package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
)

// sparseTopic is a topic of one partition with offsets that hold no record, also at its end: see compacted.go, markers.go and
// imported.go. Each client reads its own, because the check appends to it.
type sparseTopic struct {
	topic     string
	compacted bool
	newest    map[string]string     // value by key
	produced  map[int64]*kgo.Record // by offset
	end       int64
	client    *kgo.Client
}

func newSparseTopic(ctx context.Context, client *kgo.Client, topic string, settings map[string]string) (*sparseTopic, error) {
	configs := map[string]*string{}
	for name, value := range settings {
		configs[name] = &value
	}
	_, err := kadm.NewClient(client).CreateTopic(ctx, 1, 3, configs, topic)
	return &sparseTopic{topic: topic, compacted: settings["cleanup.policy"] == "compact", newest: map[string]string{},
		produced: map[int64]*kgo.Record{}, client: client}, err
}

func (c *sparseTopic) put(ctx context.Context, records ...*kgo.Record) error {
	for _, r := range records {
		r.Topic = c.topic
		if r.Value == nil {
			delete(c.newest, string(r.Key))
		} else {
			c.newest[string(r.Key)] = string(r.Value)
		}
	}
	results := c.client.ProduceSync(ctx, records...)
	if err := results.FirstErr(); err != nil {
		return err
	}
	for _, r := range records {
		c.produced[r.Offset] = r
	}
	c.end = results[len(results)-1].Record.Offset + 1
	return nil
}

// read lets one client read the topic as the only member of a group.
func (c *sparseTopic) read(ctx context.Context, client GroupClient, cluster *harness.Cluster) (err error) {
	a := newAccount()
	before, err := fetches(ctx, cluster)
	if err != nil {
		return err
	}
	m := Membership{Seeds: strings.Join(cluster.Bootstrap(), ","), Topic: c.topic, Group: c.topic}
	if client.Static {
		m.Instance = "instance"
	}
	p, err := client.startMember(client.Name, m, a.addEvents)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.end(syscall.SIGKILL, time.Minute)) }()
	if err := a.wait(ctx, func() bool { return c.differs(a) == nil }); err != nil {
		return fmt.Errorf("%w: %w", c.differs(a), err)
	}
	if client.NoGroup {
		if err := a.wait(ctx, func() bool { return a.committed[client.Name][0] >= c.end }); err != nil {
			return fmt.Errorf("it does not reach the end of the log at offset %d: %w", c.end, err)
		}
	}
	rest := time.NewTimer(restTime)
	defer rest.Stop()
	select {
	case <-rest.C:
	case <-ctx.Done():
	}
	after, err := fetches(ctx, cluster)
	if err != nil {
		return err
	}
	if n := after - before; n > deletedKeys/4 {
		return fmt.Errorf("%d fetches: it steps through the offsets of removed records", n)
	}
	if err := c.put(ctx, kgo.KeyStringRecord("last", "record")); err != nil {
		return err
	}
	if err := a.wait(ctx, func() bool { return c.differs(a) == nil }); err != nil {
		return fmt.Errorf("behind the removed records: %w: %w", c.differs(a), err)
	}
	return c.onlyProduced(a)
}

// onlyProduced returns an error if a record was delivered that was never produced, or twice, or out of order.
func (c *sparseTopic) onlyProduced(a *Account) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	previous := int64(-1)
	for _, got := range a.delivered {
		want := c.produced[got.Offset]
		if want == nil || got.Key != string(want.Key) || got.Value != string(want.Value) {
			return fmt.Errorf("delivered key %q with value %.40q at offset %d, which was never produced", got.Key, got.Value, got.Offset)
		}
		if got.Offset <= previous {
			return fmt.Errorf("delivered offset %d after offset %d", got.Offset, previous)
		}
		previous = got.Offset
	}
	return nil
}

// differs returns an error if a key's newest value was not read last.
func (c *sparseTopic) differs(a *Account) error {
	for _, key := range slices.Sorted(maps.Keys(c.newest)) {
		if got, want := a.values[key].Value, c.newest[key]; got != want {
			return fmt.Errorf("the value of %s is %.120q, not %.120q", key, got, want)
		}
	}
	return nil
}

// fetches returns how many Fetch requests the nodes have served, also to each other.
func fetches(ctx context.Context, cluster *harness.Cluster) (sum int, err error) {
	for _, n := range cluster.Nodes {
		v, _, err := n.Metric(ctx, `cordwood_request_seconds_count{api="Fetch"}`)
		if err != nil {
			return 0, err
		}
		sum += int(v)
	}
	return sum, nil
}
