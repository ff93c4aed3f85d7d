package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"time"
)

// job measures one row of a table. It keeps its own figures, and returns a summary for the progress report.
type job struct {
	name       string
	notOnKafka bool
	run        func(context.Context, targetTrial) (summary string, err error)
}

// targetTrial is one run of a row on a cluster.
type targetTrial struct {
	cluster
	row   string
	round int // from 1; 0 only warms the JVM
}

func (t targetTrial) String() string {
	if t.round == 0 {
		return fmt.Sprintf("%s: %s, warm-up", t.row, t.subject)
	}
	return fmt.Sprintf("%s: %s, run %d", t.row, t.subject, t.round)
}

// suite is the jobs of a mode.
type suite struct {
	jobs       []job
	oneCluster bool          // all jobs of a round share a Cordwood cluster
	keepTopics bool          // later jobs use the topics of earlier ones
	warmJVM    func(cluster) // may be nil
	// onCluster replaces bench.onCluster for the cluster that begins with a row. May be nil.
	onCluster func(who subject, row string, f func(cluster) error) error
}

// runSuite runs every job on every system of the plan, and returns all failures. A failure does not stop the other jobs.
//
// Only one cluster runs at a time, because an idle Kafka uses a noticeable share of two cores. Kafka comes first and keeps its warm JVMs
// for all jobs. Cordwood gets a new cluster for each run.
func (b *bench) runSuite(ctx context.Context, p plan, s suite) error {
	// With its small heap the client would collect garbage many times a second, on the cores that it shares with the brokers.
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	if s.onCluster == nil {
		s.onCluster = func(who subject, _ string, f func(cluster) error) error { return b.onCluster(ctx, who, f) }
	}
	perCluster := 1
	if s.oneCluster {
		perCluster = len(s.jobs)
	}
	kafkaJobs := slices.DeleteFunc(slices.Clone(s.jobs), func(j job) bool { return j.notOnKafka })
	if p.kafka && len(kafkaJobs) > 0 {
		b.fail("Kafka", s.onCluster(subject{}, kafkaJobs[0].name, func(c cluster) error {
			c.reclaims = !s.keepTopics
			if s.warmJVM != nil && b.fixedRate.jvmWarmup > 0 {
				s.warmJVM(c)
			}
			for jobs := range slices.Chunk(kafkaJobs, perCluster) {
				for round := range b.fixedRate.repeat {
					b.runJobs(ctx, c, round+1, jobs...)
				}
			}
			return nil
		}))
	}
	for jobs := range slices.Chunk(s.jobs, perCluster) {
		order := slices.Clone(p.cordwood)
		for round := 1; round <= b.fixedRate.repeat && ctx.Err() == nil; round++ {
			for _, who := range order {
				b.fail(who.String(), s.onCluster(who, jobs[0].name, func(c cluster) error {
					c.reclaims = s.oneCluster && !s.keepTopics
					b.runJobs(ctx, c, round, jobs...)
					return nil
				}))
			}
			slices.Reverse(order) // so that a drift of the machine favours nobody
		}
	}
	return errors.Join(errors.Join(b.failures...), ctx.Err())
}

// runJobs reports the outcome of each job at once. After an interrupt it does nothing.
func (b *bench) runJobs(ctx context.Context, c cluster, round int, jobs ...job) {
	for _, j := range jobs {
		if ctx.Err() != nil {
			return
		}
		t, began := targetTrial{cluster: c, row: j.name, round: round}, time.Now()
		summary, err := j.run(ctx, t)
		b.fail(t.String(), err)
		if err == nil {
			fmt.Fprintf(os.Stderr, "%s: %s [took %s]\n", t, summary, time.Since(began).Round(time.Second))
		}
		if c.reclaims {
			b.fail("after "+t.String(), deleteTopics(ctx, c.system.Seeds(), c.dir))
		}
	}
}

// fail reports an error at once, and keeps it for the end. err may be nil.
func (b *bench) fail(what string, err error) {
	if err == nil {
		return
	}
	fmt.Fprintf(os.Stderr, "%s: failed: %v\n", what, err)
	b.failures = append(b.failures, fmt.Errorf("%s: %w", what, err))
}
