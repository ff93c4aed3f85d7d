package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// fixedRate measures every scenario of the plan on every system, and prints the results.
func fixedRate(ctx context.Context, opt options, p plan) (err error) {
	b := &bench{options: opt}
	if b.keys, err = newKeyStore(opt.dir); err != nil {
		return err
	}
	var results []result
	jobOf := func(s scenario) job {
		return job{name: s.String(), run: func(ctx context.Context, t targetTrial) (string, error) {
			r, err := b.runTrial(ctx, t.cluster, trial{s, t.subject, t.round})
			if err == nil && t.round > 0 {
				results = append(results, r)
			}
			return fmt.Sprintf("p50 %s, p99 %s, p99.9 %s ms; broker CPU %.2f s", millis(r.p50), millis(r.p99), millis(r.p999), r.cpu.Seconds()), err
		}}
	}
	all := suite{warmJVM: func(c cluster) { // the JIT compiler must have seen the code paths of every workload
		distinct := slices.CompactFunc(slices.Clone(p.scenarios), func(a, b scenario) bool { return a.name == b.name })
		for _, s := range distinct {
			s.duration, s.replay = b.fixedRate.jvmWarmup/time.Duration(len(distinct)), false
			b.runJobs(ctx, c, 0, jobOf(s))
		}
	}}
	for _, s := range p.scenarios {
		all.jobs = append(all.jobs, jobOf(s))
	}
	err = b.runSuite(ctx, p, all)
	if err := errors.Join(err, printFixedRate(os.Stdout, p.scenarios, results)); err != nil || opt.fixedRate.svg == "" {
		return err
	}
	return os.WriteFile(opt.fixedRate.svg, plot(p.scenarios, results), 0o644)
}

// trial is one run of a scenario on one system.
type trial struct {
	scenario scenario
	subject  subject
	round    int // from 1; 0 only warms the JVM
}

func (b *bench) runTrial(ctx context.Context, c cluster, t trial) (result, error) {
	s := t.scenario
	topic, err := b.createTopic(ctx, c, s.partitions, 3, s.topicSettings(c.subject)...)
	if err != nil {
		return result{}, err
	}
	var backlog string
	if s.replay {
		if backlog, err = b.createTopic(ctx, c, s.partitions, 3); err != nil {
			return result{}, err
		}
		if err := writeBacklog(ctx, c, backlog, s); err != nil {
			return result{}, err
		}
	}
	if t.round > 0 {
		if err := b.warmMemory(ctx); err != nil {
			return result{}, err
		}
	}
	live, err := b.openWarmStream(ctx, c, topic, s)
	if err != nil {
		return result{}, err
	}
	defer live.close()
	r, err := b.observe(ctx, c, t, live, backlog)
	if err != nil {
		return result{}, err
	}
	return r, live.verify(ctx)
}

// openWarmStream returns a stream that has carried the scenario's load for a moment. The caller closes it.
func (b *bench) openWarmStream(ctx context.Context, c cluster, topic string, s scenario) (*stream, error) {
	codec, connect := kgo.NoCompression(), []kgo.Opt{kgo.SeedBrokers(c.system.Seeds()...)}
	if s.zstd {
		codec = kgo.ZstdCompression()
	}
	if s.tls {
		connect = []kgo.Opt{kgo.SeedBrokers(c.system.TLSSeeds()...), kgo.DialTLSConfig(b.keys.client)}
	}
	live, err := openStream(topic, codec, connect...)
	if err != nil {
		return nil, err
	}
	// The first append to a partition costs more than the others, so even at a low rate the warm-up should reach nearly every partition.
	const recordsPerPartition = 8
	warmupRate := max(s.rate, int(recordsPerPartition*float64(s.partitions)/b.fixedRate.warmup.Seconds()))
	if _, err := live.run(ctx, warmupRate, b.fixedRate.warmup); err != nil {
		live.close()
		return nil, err
	}
	return live, nil
}

// observe is the measured part of a trial. The replay of the backlog, if there is one, starts together with the live traffic.
func (b *bench) observe(ctx context.Context, c cluster, t trial, live *stream, backlog string) (result, error) {
	r, s := result{trial: t}, t.scenario
	before, err := readUsage(c.system.Pids())
	if err != nil {
		return result{}, err
	}
	profiled := b.startProfiles(ctx, c, fmt.Sprintf("%s-%d", s.name, s.rate), t.round, s.duration)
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
	r.records = len(latencies)
	r.achieved = float64(len(latencies)) / max(took, s.duration).Seconds()
	r.cpu, r.utilisation = after.brokers-before.brokers, after.utilisationSince(before)
	r.setLatencies(latencies)
	return r, nil
}
