package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/internal/send"
	"cordwood/integration/internal/wait"
	"cordwood/integration/load"
	"cordwood/transport/client"
)

const (
	fullPartitions = 20       // so that 10 GB leaves each active segment half full
	fullBatchBytes = 16 << 10 // the default of Kafka's Java producer
	successorPause = 50 * time.Millisecond
	fullRounds     = 3
	fullTimeout    = 10 * time.Minute // of one round
)

// The measures of -full-segments.
const (
	fullFailover  = "failover, s"
	fullBystander = "failover of an empty topic meanwhile, s"
	fullCrash     = "start after kill -9, s"
	fullCrashRead = "start after kill -9, MB read from disk"
	fullClean     = "clean start, s"
	fullCleanRead = "clean start, MB read from disk"
	fullMemory    = "idle memory after it, MiB"
)

type fullCell struct {
	measure string
	bytes   int64 // on each node
	subject subject
}

// fullSegments measures failovers and restarts with a cold page cache, while one topic grows from nothing to -mb on each node.
func fullSegments(ctx context.Context, opt options, p plan) error {
	b := &bench{options: opt}
	sizes := []int64{0, opt.bytes / 10, opt.bytes}
	results := map[fullCell][]float64{}
	err := b.runSuite(ctx, p, suite{keepTopics: true, jobs: []job{{name: "full segments",
		run: func(ctx context.Context, t targetTrial) (string, error) {
			return "done", (&fullRun{cluster: t.cluster, results: results}).run(ctx, b, sizes)
		}}}})
	table := [][]string{tableRow("measure", p.subjects(), subject.String)}
	for _, measure := range []string{fullFailover, fullBystander, fullCrash, fullCrashRead, fullClean, fullCleanRead, fullMemory} {
		for _, bytes := range sizes {
			table = append(table, tableRow(fmt.Sprintf("%s: %g GB", measure, float64(bytes)/1e9), p.subjects(), func(who subject) string {
				return medianAndRange(results[fullCell{measure, bytes, who}])
			}))
		}
	}
	return errors.Join(err, printMarkdown(os.Stdout, table))
}

func medianAndRange(values []float64) string {
	switch len(values) {
	case 0:
		return notMeasured
	case 1:
		return fmt.Sprintf("%.2f", values[0])
	}
	return fmt.Sprintf("%.2f (%.2f to %.2f)", median(values), slices.Min(values), slices.Max(values))
}

// fullRun is the measurement of one system.
type fullRun struct {
	cluster
	topic, bystander string
	bytes            int64
	results          map[fullCell][]float64
}

func (r *fullRun) note(measure string, value float64) {
	cell := fullCell{measure, r.bytes, r.subject}
	r.results[cell] = append(r.results[cell], value)
	fmt.Fprintf(os.Stderr, "%s with %d MB, %s: %.2f\n", r.subject, r.bytes/1e6, measure, value)
}

func (r *fullRun) run(ctx context.Context, b *bench, sizes []int64) (err error) {
	if r.topic, err = b.createTopic(ctx, r.cluster, fullPartitions, 3); err != nil {
		return err
	}
	if r.bystander, err = b.createTopic(ctx, r.cluster, 3, 3); err != nil {
		return err
	}
	rounds := fullRounds
	if b.short || r.subject.isKafka() { // whose rounds take a minute
		rounds = 1
	}
	target := load.Target{Seeds: r.system.Seeds(), Topic: r.topic, Acks: -1, Buffered: 8192,
		Login: []kgo.Opt{kgo.ProducerBatchMaxBytes(fullBatchBytes), kgo.RecordPartitioner(kgo.RoundRobinPartitioner())}}
	for _, size := range sizes {
		if _, err := load.Produce(ctx, target, size-r.bytes); err != nil {
			return err
		}
		r.bytes = size
		for round := range rounds {
			if err := r.round(ctx, round); err != nil {
				return err
			}
		}
	}
	return nil
}

// round kills a node, starts it, and restarts it cleanly.
func (r *fullRun) round(ctx context.Context, round int) error {
	ctx, cancel := context.WithTimeout(ctx, fullTimeout)
	defer cancel()
	victim, err := r.failover(ctx)
	if err != nil {
		return err
	}
	seconds, mb, err := r.startCold(ctx, victim)
	if err != nil {
		return err
	}
	if round == 0 { // the clean shutdown moves the recovery point to the log end
		r.note(fullCrash, seconds)
		r.note(fullCrashRead, mb)
	}
	if err := r.system.Terminate(ctx, victim); err != nil {
		return err
	}
	if seconds, mb, err = r.startCold(ctx, victim); err != nil {
		return err
	}
	r.note(fullClean, seconds)
	r.note(fullCleanRead, mb)
	memory, err := load.Anonymous(r.pid(victim))
	if err == nil {
		r.note(fullMemory, float64(memory)/(1<<20))
	}
	return err
}

// pid returns the process of a node while all of them run.
func (r *fullRun) pid(node int32) int { return r.system.Pids()[node-1] }

// startCold returns how long a node takes to be ready, and what it reads from the disk until then. It waits until the node is in sync.
func (r *fullRun) startCold(ctx context.Context, node int32) (seconds, mb float64, err error) {
	if err := r.evictLogs(); err != nil {
		return 0, 0, err
	}
	began := time.Now()
	if err := r.system.Revive(ctx, node); err != nil {
		return 0, 0, err
	}
	seconds = time.Since(began).Seconds()
	read, err := diskReads([]int{r.pid(node)})
	seeds := r.system.Seeds()
	err = errors.Join(err, load.Settled(ctx, seeds, r.topic, fullPartitions, 3), load.Settled(ctx, seeds, r.bystander, 3, 3))
	return seconds, float64(read) / 1e6, err
}

// evictLogs removes the topic's segments and indexes from the page cache.
func (r *fullRun) evictLogs() error {
	files, err := filepath.Glob(filepath.Join(r.dir, "*", "data", r.topic+"-*", "*"))
	if err != nil || len(files) == 0 {
		return errors.Join(err, fmt.Errorf("%s has no files of %s", r.dir, r.topic))
	}
	for _, file := range files {
		if err := evict(file); err != nil && !errors.Is(err, fs.ErrNotExist) { // a temporary file
			return err
		}
	}
	return nil
}

// failover pauses the successor of a leader and then kills that leader, so that the third replica has to truncate. Every partition of the
// leader is written to meanwhile. It notes the longest wait in each topic.
func (r *fullRun) failover(ctx context.Context) (victim int32, err error) {
	led, err := r.victimsPartitions(ctx)
	if err != nil {
		return 0, err
	}
	if err := r.evictLogs(); err != nil {
		return 0, err
	}
	victim = led[0].Leader
	successor := r.pid(led[0].Replicas[1])
	var writing sync.WaitGroup
	writing.Add(len(led))
	fault := sync.OnceValue(func() error {
		writing.Wait()
		paused := syscall.Kill(successor, syscall.SIGSTOP)
		time.Sleep(successorPause)
		return errors.Join(paused, r.system.Kill(victim), syscall.Kill(successor, syscall.SIGCONT))
	})
	gaps := make([]time.Duration, len(led))
	err = parallel(len(led), func(i int) error {
		ready := sync.OnceFunc(writing.Done)
		defer ready()
		producer, err := load.Target{Seeds: r.system.Seeds(), Topic: led[i].Topic}.Impatient()
		if err != nil {
			return err
		}
		defer producer.Close()
		gaps[i], err = send.Writer{Client: producer, Partition: led[i].Partition}.LongestGap(ctx, func() error {
			ready()
			return fault()
		})
		return err
	})
	if err == nil {
		r.note(fullFailover, slices.Max(gaps[:len(led)-1]).Seconds())
		r.note(fullBystander, gaps[len(led)-1].Seconds())
	}
	return victim, err
}

// victimsPartitions returns what one node leads that is not the controller: partitions of the topic, and last one of the bystander.
func (r *fullRun) victimsPartitions(ctx context.Context) (led []kadm.PartitionDetail, err error) {
	cluster, err := client.Connect(ctx, client.Options{Seeds: r.system.Seeds(), Timeout: settle})
	if err != nil {
		return nil, err
	}
	defer cluster.Close()
	quorum, err := cluster.Quorum(ctx)
	if err != nil {
		return nil, err
	}
	victim := quorum.Leader%3 + 1
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(r.system.Seeds()...), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	err = wait.For(ctx, settle, 200*time.Millisecond, func() error {
		topics, err := admin.ListTopics(ctx, r.topic, r.bystander)
		if err != nil {
			return err
		}
		led = slices.Concat(topics[r.topic].Partitions.Sorted(), topics[r.bystander].Partitions.Sorted())
		led = slices.DeleteFunc(led, func(p kadm.PartitionDetail) bool { return p.Replicas[0] != victim })
		if len(led) < 2 || led[len(led)-1].Topic != r.bystander {
			return fmt.Errorf("node %d is not a preferred leader in both topics", victim)
		}
		if !slices.ContainsFunc(led, func(p kadm.PartitionDetail) bool { return p.Leader != victim }) {
			return nil
		}
		_, err = admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, topics.TopicsSet())
		return errors.Join(err, fmt.Errorf("node %d does not lead its partitions", victim))
	})
	return led, err
}
