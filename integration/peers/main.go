// Command peers compares Cordwood with Apache Kafka: it puts the same load on three nodes of each, alternately on the same machine, and
// prints the results with their ratios. The first round warms the JVM and is ignored. Each failover restarts a node with a cold JVM,
// so failovers are measured after all rounds of load.
//
// modes.go lists what else it can measure, and runner.go runs the jobs of each mode.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"text/tabwriter"
	"time"

	"cordwood/integration/load"
	"cordwood/integration/systems"
)

type options struct {
	mode                      mode
	binary, kafka, kfake, dir string
	bytes                     int64
	count, rounds             int
	warmup                    int
	short                     bool
	cold                      bool // don't fill the page cache first

	txnWarmup, txnSample time.Duration // of transaction latency
	openTxns             int

	fixedRate fixedRateOptions

	distance distanceOptions

	failoverPartitions int        // of -tiering
	fileSystem         fileSystem // of -volumes
}

func main() {
	if isChild, err := serveChild(); isChild {
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	opt := options{txnWarmup: 45 * time.Second, txnSample: 3 * time.Second, openTxns: 10000}
	mb := flag.Int64("mb", 1000,
		"MB to write in each round, with acks=all and again with acks=1; -share-groups and -tiering: to each topic, by default 2000")
	flag.BoolVar(&opt.short, "short", false,
		"a quick check: 64 MB, 1,000 synchronous records, 500 open transactions, two rounds, cold caches")
	flag.StringVar(&opt.binary, "binary", "bin/cordwood", "path of the cordwood binary")
	flag.StringVar(&opt.kafka, "kafka", "integration/kafka/kafka.sh", "path of the script that runs Kafka")
	flag.StringVar(&opt.dir, "dir", "", "directory for data (default: the system's temporary directory)")
	flag.IntVar(&opt.count, "count", 5000, "records that the synchronous producer sends in each round")
	flag.IntVar(&opt.warmup, "warmup", 10000, "unmeasured requests before those, so that the JVM has compiled the request path")
	flag.IntVar(&opt.rounds, "rounds", 6, "number of rounds; the first one is ignored")
	flag.StringVar(&opt.kfake, "kfake", ".cache/kfake", "path of the kfake binary, for -startup")
	flag.BoolVar(&opt.cold, "cold", false, "do not fill the page cache first")
	flag.IntVar(&opt.failoverPartitions, "partitions", 0, "partitions in the row failover of -tiering (default 10,000; -short: 100)")
	registerModes(flag.CommandLine)
	opt.fixedRate.register(flag.CommandLine)
	opt.distance.register(flag.CommandLine)
	opt.fileSystem.register(flag.CommandLine)
	flag.Parse()
	opt.bytes = *mb * 1e6
	if opt.short {
		opt.bytes, opt.count, opt.warmup, opt.rounds, opt.cold = 64e6, 1000, 1000, 2, true
		opt.txnWarmup, opt.txnSample, opt.openTxns = time.Second, time.Second/2, 500
		opt.failoverPartitions = cmp.Or(opt.failoverPartitions, 100)
		opt.fixedRate.shorten()
	}
	if err := opt.applyMode(flag.CommandLine); err != nil {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, opt)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, opt options) error {
	if opt.mode.standalone != nil {
		return opt.mode.standalone(ctx, opt)
	}
	if opt.rounds < 2 {
		return errors.New("-rounds must be at least 2, because the first round is ignored")
	}
	plan, err := opt.fixedRate.plan(opt.binary)
	if err != nil {
		return err
	}
	if err := opt.checkPaths(); err != nil {
		return err
	}
	return inTempDir(opt, func(opt options) error { return opt.mode.run(ctx, opt, plan) })
}

// checkPaths finds a mistyped path at once, instead of minutes into the run.
func (o options) checkPaths() error {
	for _, binary := range []string{o.binary, o.fixedRate.baseline} {
		if _, err := exec.LookPath(binary); binary != "" && err != nil {
			return err
		}
	}
	if _, err := os.Stat(filepath.Dir(o.fixedRate.svg)); err != nil {
		return fmt.Errorf("-svg: %w", err)
	}
	return nil
}

// inTempDir calls f with a new directory in opt.dir, and removes it afterwards.
func inTempDir(opt options, f func(options) error) error {
	var err error
	if opt.dir, err = os.MkdirTemp(opt.dir, "cordwood-peers-"); err != nil {
		return err
	}
	return errors.Join(f(opt), os.RemoveAll(opt.dir))
}

// compare runs both clusters side by side, and prints the table of measures. only selects kinds of phases.
func compare(ctx context.Context, opt options, only ...string) (err error) {
	if err := opt.warmMemory(ctx); err != nil {
		return err
	}
	kafkaDir, ourDir := filepath.Join(opt.dir, "kafka"), filepath.Join(opt.dir, "cordwood")
	both := [2]*contender{
		{name: "Kafka", dir: kafkaDir, system: &systems.Kafka{Script: opt.kafka, Dir: kafkaDir, Properties: promptDeletion}},
		{name: "Cordwood", subject: subject{rule: "isr"}, dir: ourDir, system: &systems.Cordwood{Binary: opt.binary, Dir: ourDir}},
	}
	for _, c := range both {
		defer func() { err = errors.Join(err, c.system.Stop()) }()
		if err := c.start(ctx); err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
	}
	b := &bench{options: opt}
	for _, phase := range phases(ctx, opt) {
		if len(only) > 0 && !slices.Contains(only, phase.kind) {
			continue
		}
		for round := phase.first; round < phase.end && len(b.failures) == 0; round++ {
			for _, c := range both {
				run := func(context.Context, targetTrial) (string, error) { return "done", phase.run(c, round) }
				b.runJobs(ctx, cluster{subject: c.subject}, round, job{name: phase.name, run: run})
			}
		}
	}
	return errors.Join(print(os.Stdout, both[0], both[1]), errors.Join(b.failures...), ctx.Err())
}

// phase is a part of compare. Round 0 is ignored.
type phase struct {
	kind, name string
	first, end int // rounds
	run        func(c *contender, round int) error
}

// phases begins with the latencies: the loads leave thousands of idle partitions, and a Kafka follower visits each in every Fetch request.
func phases(ctx context.Context, opt options) []phase {
	return []phase{
		{"latency", "latency", 0, opt.rounds, func(c *contender, round int) error { return c.latency(ctx, opt, round > 0) }},
		{"txn", "transaction latency", 1, 2, func(c *contender, _ int) error { return c.txnLatencies(ctx, opt) }},
		{"txn", "transaction throughput", 0, opt.rounds, func(c *contender, round int) error { return c.txnThroughput(ctx, opt, round) }},
		{"load", "load", 0, opt.rounds, func(c *contender, round int) error { return c.round(ctx, opt, round > 0) }},
		{"txn", "killed transaction coordinator", 1, 2, func(c *contender, _ int) error { return c.txnFailover(ctx, opt.openTxns) }},
		{"load", "killed leader", 1, opt.rounds, func(c *contender, _ int) error { return c.failover(ctx, mGap) }},
		{"load", "killed controller", 1, opt.rounds, func(c *contender, _ int) error { return c.failover(ctx, mGapController) }},
	}
}

// measure is one line of the table.
type measure struct {
	what    string
	unit    string
	aim     float64 // limit for the ratio of Cordwood to Kafka; 0: none
	atLeast bool    // the ratio should be at least aim instead of at most
}

var measures = [mCount]measure{
	{"start to ready", "s", 0, false},
	{"resident after the start, largest node", "MB", 0.2, false},
	{"acks=all, many in flight", "MB/s", 1.5, true},
	{"  CPU time, all nodes", "s/GB", 0.4, false},
	{"acks=1, many in flight", "MB/s", 1.5, true},
	{"  CPU time, all nodes", "s/GB", 0.4, false},
	{"one synchronous producer, p50", "us", 0.5, false},
	{"one synchronous producer, p99", "us", 0, false},
	{"offset commits, 64 groups", "/s", 0, true},
	{"  CPU time, all nodes", "us each", 1.0 / 3, false},
	{"900 partitions more for a group of 10, consumer protocol", "s", 0.2, false},
	{"resident after the load, largest node", "MB", 0.2, false},
	{"leader killed: longest time without an acknowledgement", "s", 0.2, false},
	{"leader that was the controller as well: the same", "s", 1.0 / 3, false},
	{"transaction on 3 partitions, p50; Kafka with flush.messages=1", "ms", 0.5, false},
	{"  with a pause between transactions", "ms", 0.5, false},
	{"transaction on 3 partitions, p50; Kafka's default", "ms", 0, false},
	{"  with a pause between transactions", "ms", 0, false},
	{"a commit every 100 ms", "MB/s", 0, true},
	{"  CPU time, all nodes", "s/GB", 0, false},
	{"  the same load without transactions", "MB/s", 0, true},
	{"  CPU time, all nodes", "s/GB", 0, false},
	{"  with / without", "", 0.9, true},
	{"coordinator killed: open transactions served again", "s", 2, false},
}

// absoluteAims are the measures whose aim limits Cordwood's own value instead of the ratio.
var absoluteAims = map[int]bool{mTxnShare: true, mTxnFailover: true}

// Indexes of measures.
const (
	mReady = iota
	mIdle
	mAll
	mAllCPU
	mOne
	mOneCPU
	mP50
	mP99
	mCommits
	mCommitsCPU
	mGrow
	mLoaded
	mGap
	mGapController
	mTxnFlush
	mTxnFlushPaused
	mTxnDefault
	mTxnDefaultPaused
	mTxnRate
	mTxnRateCPU
	mTxnBaseline
	mTxnBaselineCPU
	mTxnShare
	mTxnFailover
	mCount
)

// contender is one of the two systems with its results.
type contender struct {
	name    string
	subject subject
	system  systems.System
	dir     string
	topics  int
	values  [mCount][]float64
}

func (c *contender) note(what int, v float64) { c.values[what] = append(c.values[what], v) }

// median returns the median of a measure; ok is false if there is none.
func (c *contender) median(what int) (v float64, ok bool) {
	if len(c.values[what]) == 0 {
		return 0, false
	}
	return median(c.values[what]), true
}

func (c *contender) start(ctx context.Context) error {
	took, err := c.system.Start(ctx)
	if err != nil {
		return err
	}
	c.note(mReady, took.Seconds())
	return c.resident(mIdle)
}

func (c *contender) resident(what int) error {
	var most int64
	for _, pid := range c.system.Pids() {
		if pid == 0 {
			continue
		}
		r, err := load.Resident(pid)
		if err != nil {
			return err
		}
		most = max(most, r)
	}
	c.note(what, float64(most)/1e6)
	return nil
}

// round runs every load once, on new topics. It keeps the results only if counts is true.
func (c *contender) round(ctx context.Context, opt options, counts bool) error {
	kept := c.values
	for _, acks := range []int16{-1, 1} {
		if err := c.throughput(ctx, opt, acks); err != nil {
			return err
		}
	}
	topic, err := c.topic(ctx)
	if err != nil {
		return err
	}
	if err := c.commits(ctx, topic); err != nil {
		return err
	}
	grown, err := load.Grow(ctx, c.system.Seeds(), "grows-"+topic, 0)
	if err != nil {
		return err
	}
	c.note(mGrow, grown.Seconds())
	if err := c.resident(mLoaded); err != nil {
		return err
	}
	if !counts {
		c.values = kept
	}
	return nil
}

// latency measures one synchronous producer. It keeps the results only if counts is true.
func (c *contender) latency(ctx context.Context, opt options, counts bool) error {
	topic, err := c.topic(ctx)
	if err != nil {
		return err
	}
	target := load.Target{Seeds: c.system.Seeds(), Topic: topic, Acks: -1}
	if _, err := load.Synchronous(ctx, target, opt.warmup); err != nil {
		return err
	}
	took, err := load.Synchronous(ctx, target, opt.count)
	if err != nil || !counts {
		return err
	}
	c.note(mP50, float64(load.Quantile(took, 0.5).Microseconds()))
	c.note(mP99, float64(load.Quantile(took, 0.99).Microseconds()))
	return nil
}

// topic creates a new topic with six partitions.
func (c *contender) topic(ctx context.Context) (string, error) {
	c.topics++
	name := fmt.Sprint(topicPrefix, c.topics)
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	configs := map[string]string{"min.insync.replicas": "2", "file.delete.delay.ms": "500"}
	return name, load.CreateTopic(ctx, c.system.Seeds(), name, 6, 3, configs)
}

// reclaim deletes the topics of a load. Their writeback would slow the next one, and all loads together would fill the disk.
func (c *contender) reclaim(ctx context.Context, opt options) error {
	return errors.Join(deleteTopics(ctx, c.system.Seeds(), c.dir), opt.warmMemory(ctx))
}

func (c *contender) throughput(ctx context.Context, opt options, acks int16) error {
	topic, err := c.topic(ctx)
	if err != nil {
		return err
	}
	mbs, cpuPerGB, err := c.produce(ctx, load.Target{Seeds: c.system.Seeds(), Topic: topic, Acks: acks}, opt.bytes)
	if err != nil {
		return err
	}
	rate, cpu := mAll, mAllCPU
	if acks == 1 {
		rate, cpu = mOne, mOneCPU
	}
	c.note(rate, mbs)
	c.note(cpu, cpuPerGB)
	return c.reclaim(ctx, opt)
}

// produce writes bytes as fast as it can. It returns the rate, and the CPU time of all nodes in seconds per GB.
func (c *contender) produce(ctx context.Context, target load.Target, bytes int64) (mbs, cpuPerGB float64, err error) {
	var r load.Result
	cpu, err := cpuDuring(c.system.Pids(), func() (err error) {
		r, err = load.Produce(ctx, target, bytes)
		return err
	})
	return r.MBs(), secondsPerGB(cpu, r.Bytes), err
}

// commits lets groups commit offsets. Cordwood's are on disk before it responds, Kafka's in the memory of the in-sync replicas.
func (c *contender) commits(ctx context.Context, topic string) error {
	const during = 3 * time.Second
	var rate float64
	cpu, err := cpuDuring(c.system.Pids(), func() (err error) {
		rate, err = load.Commits(ctx, c.system.Seeds(), topic, 64, during)
		return err
	})
	if err != nil {
		return err
	}
	c.note(mCommits, rate)
	c.note(mCommitsCPU, cpu.Seconds()*1e6/(rate*during.Seconds()))
	return nil
}

// print writes the table with the medians and ranges of all counted rounds.
func print(w io.Writer, kafka, ours *contender) error {
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(tw, "three nodes each, in turns\t%s\t%s\tratio\taim\t\n", kafka.name, ours.name)
	for i, m := range measures {
		k, there := kafka.median(i)
		o, too := ours.median(i)
		if !there || !too {
			fmt.Fprintf(tw, "%s\t\t\t\t\tnot measured\n", m.what)
			continue
		}
		aim, verdict := "", ""
		if m.aim > 0 {
			got, of := o/k, ""
			if absoluteAims[i] {
				got, of = o, ours.name+" "
			}
			sign := "<="
			missed := got > m.aim
			if m.atLeast {
				sign, missed = ">=", got < m.aim
			}
			aim = fmt.Sprintf("%s%s %.2f", of, sign, m.aim)
			if missed {
				verdict = "missed"
			}
		}
		fmt.Fprintf(tw, "%s\t%s %s\t%s %s\t%.2f\t%s\t%s\n",
			m.what, medianAndRange(kafka.values[i]), m.unit, medianAndRange(ours.values[i]), m.unit, o/k, aim, verdict)
	}
	return tw.Flush()
}
