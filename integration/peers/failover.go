package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/internal/wait"
	"cordwood/integration/load"
	"cordwood/transport/client"
)

const (
	timeout = time.Minute // how long the writer may take in all
	settle  = time.Minute // how long the killed node's replicas may take to be in sync again
)

// failover kills the leader of a partition while a synchronous producer writes to it, and notes the longest time without an
// acknowledgement. controller decides whether the leader is also the active controller.
func (c *contender) failover(ctx context.Context, controller bool) error {
	victim, topic, partition, err := c.victim(ctx, controller)
	if err != nil {
		return err
	}
	w, err := newWriter(c.system.Seeds(), topic, partition)
	if err != nil {
		return err
	}
	defer w.close()
	gap, err := w.longestGap(ctx, func() error { return c.system.Kill(victim) })
	if err != nil {
		return err
	}
	what := mGap
	if controller {
		what = mGapController
	}
	c.note(what, gap.Seconds())
	if err := c.system.Revive(ctx, victim); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, settle)
	defer cancel()
	return load.Settled(ctx, c.system.Seeds(), topic, 6, 3)
}

// victim returns a partition whose leader is, or is not, the active controller.
func (c *contender) victim(ctx context.Context, controller bool) (node int32, topic string, partition int32, err error) {
	if topic, err = c.topic(ctx); err != nil {
		return 0, "", 0, err
	}
	requested, err := client.Connect(ctx, client.Options{Seeds: c.system.Seeds(), Timeout: settle})
	if err != nil {
		return 0, "", 0, err
	}
	defer requested.Close()
	quorum, err := requested.Quorum(ctx)
	if err != nil {
		return 0, "", 0, err
	}
	leaders, err := requested.Leaders(ctx, topic)
	if err != nil {
		return 0, "", 0, err
	}
	for p, id := range leaders.Nodes {
		if (id == quorum.Leader) == controller {
			return id, topic, int32(p), nil
		}
	}
	return 0, "", 0, fmt.Errorf("no partition of %s has a suitable leader: the controller is node %d", topic, quorum.Leader)
}

// writer writes one record after another to one partition.
type writer struct {
	client    *kgo.Client
	partition int32

	mu     sync.Mutex
	acked  int
	last   time.Time
	widest time.Duration // longest time between two acknowledgements
}

func newWriter(seeds []string, topic string, partition int32) (*writer, error) {
	client, err := load.Target{Seeds: seeds, Topic: topic, Acks: -1}.Impatient()
	if err != nil {
		return nil, err
	}
	w := &writer{client: client, partition: partition}
	if err := client.ProduceSync(context.Background(), &kgo.Record{Partition: partition, Value: []byte("first")}).FirstErr(); err != nil {
		client.Close()
		return nil, err
	}
	return w, nil
}

func (w *writer) close() { w.client.Close() }

// longestGap writes, calls kill, and goes on until records are acknowledged again for a while.
func (w *writer) longestGap(ctx context.Context, kill func() error) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- w.write(ctx) }()
	err := w.until(ctx, func() bool { return w.acked >= 500 })
	if err == nil {
		w.mu.Lock()
		w.widest = 0 // ignore the warm-up
		w.mu.Unlock()
		if err = kill(); err == nil {
			w.mu.Lock()
			before := w.acked
			w.mu.Unlock()
			err = w.until(ctx, func() bool { return w.acked >= before+500 }) // more than could be in flight
		}
	}
	cancel()
	werr := <-ended
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.widest, errors.Join(err, werr)
}

func (w *writer) until(ctx context.Context, cond func() bool) error {
	return wait.Until(ctx, 5*time.Millisecond, func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if !cond() {
			return errors.New("acknowledgements are missing")
		}
		return nil
	})
}

func (w *writer) write(ctx context.Context) error {
	for ctx.Err() == nil {
		err := w.client.ProduceSync(ctx, &kgo.Record{Partition: w.partition, Value: []byte("next")}).FirstErr()
		now := time.Now()
		switch {
		case ctx.Err() != nil:
			return nil //nolint:nilerr // cancelled on purpose
		case err != nil:
			return err
		}
		w.mu.Lock()
		if !w.last.IsZero() {
			w.widest = max(w.widest, now.Sub(w.last))
		}
		w.acked, w.last = w.acked+1, now
		w.mu.Unlock()
	}
	return nil
}
