package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/wait"
	"cordwood/integration/load"
	"cordwood/integration/systems"
)

// fixedRate measures every scenario of the plan on every system, and prints the results, also those before an error.
//
// Only one cluster runs at a time, because an idle Kafka uses a noticeable share of two cores. Kafka comes first and keeps its warm JVMs
// for all scenarios. Cordwood gets a new cluster for each run. The data of a run is deleted before the next, which also ends its
// write-back.
func fixedRate(ctx context.Context, opt options, p plan) error {
	// With its small heap the client would collect garbage many times a second, on the cores that it shares with the brokers.
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	b := &fixedRateBench{options: opt}
	var err error
	if b.keys, err = newKeyStore(opt.dir); err != nil {
		return err
	}
	if p.kafka {
		err = b.runKafka(ctx, p.scenarios)
	}
	if err == nil {
		err = b.runCordwood(ctx, p)
	}
	if err := errors.Join(err, printFixedRate(os.Stdout, p.scenarios, b.results)); err != nil || opt.fixedRate.svg == "" {
		return err
	}
	return os.WriteFile(opt.fixedRate.svg, plot(p.scenarios, b.results), 0o644)
}

type fixedRateBench struct {
	options
	keys    keyStore
	topics  int
	results []result
}

// cluster is a started system.
type cluster struct {
	system interface {
		systems.System
		TLSSeeds() []string
	}
	dir      string
	profiled []*harness.Node
}

func (b *fixedRateBench) runKafka(ctx context.Context, scenarios []scenario) (err error) {
	kafka := &systems.Kafka{Script: b.kafka, Dir: filepath.Join(b.dir, "kafka"), KeyStore: b.keys.file,
		Properties: "log.segment.delete.delay.ms=500\nlog.initial.task.delay.ms=500"} // deleted topics leave the disk promptly
	defer func() { err = errors.Join(err, kafka.Stop(), os.RemoveAll(kafka.Dir)) }()
	if _, err := kafka.Start(ctx); err != nil {
		return err
	}
	c := cluster{system: kafka, dir: kafka.Dir}
	run := func(t trial) error {
		if err := b.measure(ctx, c, t); err != nil {
			return err
		}
		return deleteTopics(ctx, c)
	}
	// The JIT compiler must have seen the code paths of every workload.
	distinct := slices.CompactFunc(slices.Clone(scenarios), func(a, b scenario) bool { return a.name == b.name })
	for _, s := range distinct {
		s.duration, s.replay = b.fixedRate.jvmWarmup/time.Duration(len(distinct)), false
		if s.duration == 0 {
			break
		}
		if err := run(trial{scenario: s}); err != nil {
			return err
		}
	}
	for _, s := range scenarios {
		for round := range b.fixedRate.repeat {
			if err := run(trial{scenario: s, round: round + 1}); err != nil {
				return err
			}
		}
	}
	return nil
}

func (b *fixedRateBench) runCordwood(ctx context.Context, p plan) error {
	for _, s := range p.scenarios {
		order := slices.Clone(p.cordwood)
		for round := range b.fixedRate.repeat {
			for _, who := range order {
				if err := b.onNewCluster(ctx, trial{s, who, round + 1}); err != nil {
					return err
				}
			}
			slices.Reverse(order) // so that a drift of the machine favours nobody
		}
	}
	return nil
}

func (b *fixedRateBench) onNewCluster(ctx context.Context, t trial) (err error) {
	ours := &systems.Cordwood{Binary: t.subject.binary, Dir: filepath.Join(b.dir, "cordwood"), KeyStore: b.keys.file,
		Pprof: b.fixedRate.profiles != ""}
	defer func() { err = errors.Join(err, ours.Stop(), os.RemoveAll(ours.Dir)) }()
	if _, err := ours.Start(ctx); err != nil {
		return fmt.Errorf("%s: %w", t, err)
	}
	c := cluster{system: ours, dir: ours.Dir}
	if ours.Pprof {
		c.profiled = ours.Nodes()
	}
	return b.measure(ctx, c, t)
}

// trial is one run of a scenario on one system.
type trial struct {
	scenario scenario
	subject  subject
	round    int // from 1; 0 only warms the JVM
}

func (t trial) String() string {
	if t.round == 0 {
		return fmt.Sprintf("%s: %s, warm-up", t.scenario, t.subject)
	}
	return fmt.Sprintf("%s: %s, run %d", t.scenario, t.subject, t.round)
}

// measure runs a trial on new topics and keeps its result.
func (b *fixedRateBench) measure(ctx context.Context, c cluster, t trial) error {
	fmt.Fprintln(os.Stderr, t)
	r, err := b.runTrial(ctx, c, t)
	if err != nil {
		return fmt.Errorf("%s: %w", t, err)
	}
	if t.round > 0 {
		fmt.Fprintf(os.Stderr, "  p50 %s, p99 %s, p99.9 %s ms; broker CPU %.2f s\n",
			millis(r.p50), millis(r.p99), millis(r.p999), r.cpu.Seconds())
		b.results = append(b.results, r)
	}
	return nil
}

func (b *fixedRateBench) runTrial(ctx context.Context, c cluster, t trial) (result, error) {
	s := t.scenario
	topic, err := b.createTopic(ctx, c, t)
	if err != nil {
		return result{}, err
	}
	var backlog string
	if s.replay {
		if backlog, err = b.createTopic(ctx, c, t); err != nil {
			return result{}, err
		}
		if err := writeBacklog(ctx, c, backlog, s); err != nil {
			return result{}, err
		}
	}
	if !b.cold && t.round > 0 {
		if err := load.FillFreeMemory(ctx, b.dir); err != nil {
			return result{}, err
		}
	}
	codec, connect := kgo.NoCompression(), []kgo.Opt{kgo.SeedBrokers(c.system.Seeds()...)}
	if s.zstd {
		codec = kgo.ZstdCompression()
	}
	if s.tls {
		connect = []kgo.Opt{kgo.SeedBrokers(c.system.TLSSeeds()...), kgo.DialTLSConfig(b.keys.client)}
	}
	live, err := openStream(topic, codec, connect...)
	if err != nil {
		return result{}, err
	}
	defer live.close()
	// The first append to a partition costs more than the others, so even at a low rate the warm-up should reach nearly every partition.
	const recordsPerPartition = 8
	warmupRate := max(s.rate, int(recordsPerPartition*float64(s.partitions)/b.fixedRate.warmup.Seconds()))
	if _, err := live.run(ctx, warmupRate, b.fixedRate.warmup); err != nil {
		return result{}, err
	}
	r, err := b.observe(ctx, c, t, live, backlog)
	if err != nil {
		return result{}, err
	}
	return r, live.verify(ctx)
}

// observe is the measured part of a trial. The replay of the backlog, if there is one, starts together with the live traffic.
func (b *fixedRateBench) observe(ctx context.Context, c cluster, t trial, live *stream, backlog string) (result, error) {
	r, s := result{trial: t}, t.scenario
	before, err := readUsage(c.system.Pids())
	if err != nil {
		return result{}, err
	}
	profiled := make(chan error, 1)
	go func() { profiled <- saveProfiles(ctx, b.fixedRate.profiles, t, c.profiled) }()
	replayed := make(chan error, 1)
	go func() {
		var err error
		if backlog != "" {
			r.replay, err = replay(ctx, c, backlog)
		}
		replayed <- err
	}()
	began := time.Now()
	latencies, err := live.run(ctx, s.rate, s.duration)
	took := time.Since(began)
	err = errors.Join(err, <-replayed)
	after, usageErr := readUsage(c.system.Pids())
	if err := errors.Join(err, usageErr, <-profiled); err != nil {
		return result{}, err
	}
	r.achieved = float64(len(latencies)) / max(took, s.duration).Seconds()
	r.cpu, r.utilisation = after.brokers-before.brokers, after.utilisationSince(before)
	r.setLatencies(latencies)
	return r, nil
}

func (b *fixedRateBench) createTopic(ctx context.Context, c cluster, t trial) (string, error) {
	b.topics++
	name := fmt.Sprintf("%s%d", topicPrefix, b.topics)
	configs := map[string]string{"min.insync.replicas": "2"}
	if !t.subject.isKafka() {
		configs["commit.rule"] = t.subject.rule
	}
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	return name, load.CreateTopic(ctx, c.system.Seeds(), name, t.scenario.partitions, 3, configs)
}

const topicPrefix = "fixed-rate-"

// deleteTopics deletes Kafka's topics and waits until their files are gone.
func deleteTopics(ctx context.Context, c cluster) error {
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(c.system.Seeds()...))
	if err != nil {
		return err
	}
	defer admin.Close()
	topics, err := admin.ListTopics(ctx)
	if err != nil {
		return fmt.Errorf("list topics: %w", err)
	}
	deleted, err := admin.DeleteTopics(ctx, topics.Names()...)
	if err := errors.Join(err, deleted.Error()); err != nil {
		return fmt.Errorf("delete topics: %w", err)
	}
	return wait.Until(ctx, 200*time.Millisecond, func() error {
		left, err := filepath.Glob(filepath.Join(c.dir, "*", "data", topicPrefix+"*"))
		if len(left) > 0 {
			return fmt.Errorf("%s is not deleted", left[0])
		}
		return wait.Final(err)
	})
}
