package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/send"
	"cordwood/integration/load"
)

const (
	failoverChanges = 21 // metadata changes per baseline, which is their median
	failoverWait    = time.Minute
)

// failover measures how long a producer gets no acknowledgement: after its leader was killed, under each commit rule, and after a
// paused leader resumes that is the only replica allowed to lead. The baseline is a metadata change on the same nodes, because an
// election consists of one or two of them and little else.
func (b *bench) failover(ctx context.Context) error {
	c, _, err := b.start(ctx, "failover", 3, "session_timeout: 2s") // so that a paused leader is fenced soon
	if err != nil {
		return err
	}
	defer b.end(c)
	f := failovers{c: c}
	for _, r := range [...]string{"isr", "quorum"} {
		limited, cancel := context.WithTimeout(ctx, failoverWait)
		err := load.CreateTopic(limited, c.Bootstrap(), failoverTopic(r), 3, 3, map[string]string{"commit.rule": r})
		cancel()
		if err != nil {
			return err
		}
	}
	for _, x := range [...]struct {
		what, rule string
		round      func(context.Context, string) (time.Duration, error)
	}{
		{"kill -9 of the leader until a record is acknowledged, isr", "isr", f.killed},
		{"  quorum, another leader", "quorum", f.killed},
		{"  quorum, a fenced leader goes on, the last leader again", "quorum", f.reelect},
	} {
		var pairs []pair
		for range b.rounds {
			change, err := f.change(ctx, failoverTopic(x.rule))
			if err != nil {
				return fmt.Errorf("change metadata: %w", err)
			}
			took, err := x.round(ctx, failoverTopic(x.rule))
			if err != nil {
				return fmt.Errorf("%s: %w", x.what, err)
			}
			pairs = append(pairs, pair{milliseconds(took), milliseconds(change)})
		}
		b.table.multiple(x.what+" / a change of metadata", median(pairs), "ms", 0)
	}
	return nil
}

func failoverTopic(rule string) string { return "failover-" + rule }

// failovers lets leaders fail.
type failovers struct{ c *harness.Cluster }

// change returns the median time of a change to a topic's settings.
func (f failovers) change(ctx context.Context, topic string) (time.Duration, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(f.c.Bootstrap()...))
	if err != nil {
		return 0, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, failoverWait)
	defer cancel()
	adm := kadm.NewClient(client)
	took := make([]time.Duration, 0, failoverChanges)
	for i := range failoverChanges {
		value := fmt.Sprint(100_000_000 + i)
		start := time.Now()
		responses, err := adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: &value}}, topic)
		if err == nil {
			_, err = responses.On(topic, func(r *kadm.AlterConfigsResponse) error { return r.Err })
		}
		if err != nil {
			return 0, err
		}
		took = append(took, time.Since(start))
	}
	slices.Sort(took)
	return load.Quantile(took, 0.5), nil
}

// killed kills a leader and starts it again. The leader is not the controller, because that would be two failures at once.
func (f failovers) killed(ctx context.Context, topic string) (took time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, failoverWait)
	defer cancel()
	victim, partition, err := f.victim(ctx, topic)
	if err != nil {
		return 0, err
	}
	w, err := newWriter(ctx, f.c.Bootstrap(), topic, partition)
	if err != nil {
		return 0, err
	}
	defer w.Close()
	began := time.Now()
	if err := victim.Kill(); err != nil {
		return 0, err
	}
	if err := w.Write(ctx, 1); err != nil {
		return 0, err
	}
	took = time.Since(began)
	if err := restarted(ctx, victim); err != nil {
		return 0, err
	}
	return took, load.Settled(ctx, f.c.Bootstrap(), topic, 3, 3)
}

// reelect cuts the power of both followers, so that they may have lost records, and pauses the leader until it is fenced. Only the old
// leader may lead then, which it does after it resumes.
func (f failovers) reelect(ctx context.Context, topic string) (took time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, failoverWait)
	defer cancel()
	leader, partition, err := f.victim(ctx, topic)
	if err != nil {
		return 0, err
	}
	w, err := newWriter(ctx, f.c.Bootstrap(), topic, partition)
	if err != nil {
		return 0, err
	}
	defer w.Close()
	followers := slices.DeleteFunc(slices.Clone(f.c.Nodes), func(n *harness.Node) bool { return n == leader })
	if err := f.c.Kill(followers...); err != nil {
		return 0, err
	}
	if err := leader.Pause(); err != nil { // before the followers are back, or it would certify them within milliseconds
		return 0, err
	}
	for _, n := range followers {
		if err := errors.Join(n.Reboot(), n.Start()); err != nil {
			return 0, err
		}
	}
	for _, n := range followers {
		if err := n.WaitReady(ctx); err != nil {
			return 0, err
		}
		if err := leaderAt(ctx, n, topic, partition, -1); err != nil {
			return 0, err
		}
	}
	began := time.Now()
	if err := leader.Resume(); err != nil {
		return 0, err
	}
	if err := w.Write(ctx, 1); err != nil {
		return 0, err
	}
	took = time.Since(began)
	if err := leaderAt(ctx, followers[0], topic, partition, int32(leader.ID)); err != nil {
		return 0, fmt.Errorf("the last leader does not lead again: %w", err)
	}
	return took, load.Settled(ctx, f.c.Bootstrap(), topic, 3, 3)
}

func restarted(ctx context.Context, n *harness.Node) error {
	if err := n.Start(); err != nil {
		return err
	}
	return n.WaitReady(ctx)
}

// newWriter returns a writer with open connections and acknowledged records.
func newWriter(ctx context.Context, seeds []string, topic string, partition int32) (w send.Writer, err error) {
	w.Partition = partition
	w.Client, err = load.Target{Seeds: seeds, Topic: topic, Acks: -1}.Impatient()
	if err != nil {
		return w, err
	}
	if err = w.Write(ctx, 20); err != nil {
		w.Close()
	}
	return w, err
}
