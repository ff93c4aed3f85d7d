package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/internal/delay"
	"cordwood/integration/load"
	"cordwood/integration/systems"
	"cordwood/transport/client"
)

// make bench-mirror lets cordwood mirror run and MirrorMaker 2 copy the same backlog from one Kafka node into the stage's nodes.
//
// Both start on an empty topic and create its copy. They are then paused with SIGSTOP, and in each round the topic is filled and they are
// resumed in turn. So neither start-up nor topic creation is measured. The first round warms the JVMs and is ignored.

const (
	mirrorRatioTarget    = 2
	mirrorResidentTarget = 256 << 20
	warmUpBytes          = 1e9 // at most
	benchPoll            = 50 * time.Millisecond
)

type mirrorBenchOptions struct {
	mb               int64
	partitions       string
	rounds, replicas int
	alone, cold      bool
	roundTrip        time.Duration
}

func (o *mirrorBenchOptions) register() {
	flag.Int64Var(&o.mb, "mb", 1000, "for -bench-mirror: MB to copy in each round")
	flag.StringVar(&o.partitions, "partitions", "100,1000", "for -bench-mirror: partition counts, separated by commas")
	flag.IntVar(&o.rounds, "rounds", 2, "for -bench-mirror: rounds after the warm-up")
	flag.IntVar(&o.replicas, "replicas", 3, "for -bench-mirror: replication factor of the copies")
	flag.BoolVar(&o.alone, "alone", false, "for -bench-mirror: leave out MirrorMaker 2")
	flag.BoolVar(&o.cold, "cold", false, "for -bench-mirror: do not fill the page cache")
	flag.DurationVar(&o.roundTrip, "round-trip", 0, "for -bench-mirror: round-trip time between the copiers and the source")
}

// benchMirror measures each partition count on clusters of its own, and prints the table.
func (opt options) benchMirror(ctx context.Context) error {
	if o := opt.bench; o.mb < 1 || o.rounds < 1 || o.replicas < 1 || o.replicas > 3 {
		return errors.New("-mb and -rounds must be positive, and -replicas 1 to 3")
	}
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintf(table, "partitions\tround\tmirror run\tpeak resident (under %d MiB)\tMirrorMaker 2\tpeak resident\tratio (%d)\n",
		mirrorResidentTarget>>20, mirrorRatioTarget)
	for count := range strings.SplitSeq(opt.bench.partitions, ",") {
		b := mirrorBench{mirrorBenchOptions: opt.bench, table: table}
		var err error
		if b.count, err = strconv.Atoi(count); err != nil || b.count < 1 {
			return fmt.Errorf("-partitions: %q is not a partition count", count)
		}
		dir, err := os.MkdirTemp("", "cordwood-bench-mirror-")
		if err != nil {
			return err
		}
		progress("%d partitions", b.count)
		result := tool{name: mirror.name, jars: mirror.jars, run: b.run}.do(ctx, opt, dir)
		if err := errors.Join(result.fault, os.RemoveAll(dir)); err != nil {
			return errors.Join(err, table.Flush())
		}
	}
	return table.Flush()
}

// mirrorBench measures one partition count.
type mirrorBench struct {
	mirrorBenchOptions
	*stage
	count    int // of partitions
	table    io.Writer
	old      *systems.Kafka
	copiers  []benchCopier
	distance *delay.Proxy // in front of the source, with -round-trip
}

type benchCopier struct {
	*process
	topic string // its copy
}

func (b *mirrorBench) run(ctx context.Context, s *stage) (err error) {
	b.stage = s
	b.old = &systems.Kafka{Nodes: 1, Heap: "1g"}
	b.distance = delay.NewProxy()
	defer func() { err = errors.Join(err, b.distance.Close()) }()
	if b.roundTrip > 0 {
		address, err := b.distance.Route(b.old.Seeds()[0])
		if err != nil {
			return err
		}
		b.old.Properties = "advertised.listeners=PLAINTEXT://" + address
	}
	if err := s.startKafka(ctx, b.old); err != nil {
		return err
	}
	if err := load.CreateTopic(ctx, b.old.Seeds(), mirrorTopic, b.count, 1, nil); err != nil {
		return err
	}
	if err := b.startCopiers(ctx); err != nil {
		return err
	}
	source, err := kgo.NewClient(kgo.SeedBrokers(b.old.Seeds()...))
	if err != nil {
		return err
	}
	defer source.Close()
	for round := range b.rounds + 1 {
		bytes := b.mb * 1e6
		if round == 0 {
			bytes = min(bytes, warmUpBytes)
		}
		if _, err := load.Produce(ctx, load.Target{Seeds: b.old.Seeds(), Topic: mirrorTopic, Acks: -1}, bytes); err != nil {
			return err
		}
		records, err := recordCount(ctx, source, mirrorTopic)
		if err != nil {
			return err
		}
		if err := b.round(ctx, round, bytes, records); err != nil {
			return err
		}
	}
	return nil
}

func (b *mirrorBench) mirrorArgs(verb string, args ...string) []string {
	return append([]string{"-b", b.seeds, "mirror", verb, mirrorName, "--from-brokers", strings.Join(b.old.Seeds(), ",")}, args...)
}

// startCopiers leaves the copiers paused, with all replicas of their topics in sync.
func (b *mirrorBench) startCopiers(ctx context.Context) error {
	if err := run(ctx, b.binary, b.mirrorArgs("create", "--topics", mirrorTopic, "-r", strconv.Itoa(b.replicas))...); err != nil {
		return err
	}
	if err := b.startCopier(ctx, "copier", mirrorTopic, append([]string{b.binary}, b.mirrorArgs("run")...)); err != nil || b.alone {
		return err
	}
	file := filepath.Join(b.dir, "mm2.properties")
	properties := fmt.Appendf(nil, benchProperties, b.old.Seeds()[0], b.seeds, mirrorTopic, b.replicas, runtime.NumCPU())
	if err := os.WriteFile(file, properties, 0o644); err != nil {
		return err
	}
	return b.startCopier(ctx, "mm2", mirrorCopy, []string{"java", "-Xms1g", "-Xmx1g", "-Dlog4j2.level=warn", "-cp",
		filepath.Join(b.installed, "jars", "*"), "org.apache.kafka.connect.mirror.MirrorMaker", file, "--clusters", "new"})
}

// benchProperties tune MirrorMaker 2 for throughput: a task for each core, large polls and batches, pipelined idempotent writes, and no
// offset translation. Its group's timeouts outlast a pause.
const benchProperties = `clusters=old,new
old.bootstrap.servers=%s
new.bootstrap.servers=%s
old->new.enabled=true
old->new.topics=%s
replication.factor=%d
tasks.max=%d
emit.heartbeats.enabled=false
emit.checkpoints.enabled=false
emit.offset-syncs.enabled=false
old.consumer.max.poll.records=5000
old.consumer.receive.buffer.bytes=-1
new.producer.acks=all
new.producer.enable.idempotence=true
new.producer.max.in.flight.requests.per.connection=5
new.producer.batch.size=131072
new.producer.linger.ms=10
new.producer.buffer.memory=134217728
new.producer.max.request.size=8388608
new.producer.send.buffer.bytes=-1
new.session.timeout.ms=1200000
new.rebalance.timeout.ms=1200000
`

func (b *mirrorBench) startCopier(ctx context.Context, name, topic string, command []string) error {
	p, err := b.start(name, command...)
	if err != nil {
		return err
	}
	b.copiers = append(b.copiers, benchCopier{p, topic})
	err = b.until(ctx, upLimit, name+" to create "+topic, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		return load.Settled(ctx, b.cluster.Bootstrap(), topic, b.count, b.replicas)
	})
	return errors.Join(err, p.Signal(syscall.SIGSTOP))
}

// round lets each copier catch up with the source's records, and adds a row to the table.
func (b *mirrorBench) round(ctx context.Context, round int, bytes, records int64) error {
	row := []string{strconv.Itoa(b.count), strconv.Itoa(round)}
	var rates []float64
	b.distance.SetRoundTrip(b.roundTrip)
	defer b.distance.SetRoundTrip(0) // the source is filled without it
	for i, c := range b.copiers {
		if err := b.warmCache(ctx); err != nil {
			return err
		}
		cpuBefore, err := load.CPU(c.Pid())
		if err != nil {
			return err
		}
		took, err := b.catchUp(ctx, c, records)
		if err != nil {
			return fmt.Errorf("%s, round %d: %w", c.Name, round, err)
		}
		cpuAfter, err := load.CPU(c.Pid())
		if err != nil {
			return err
		}
		peak, err := load.PeakResident(c.Pid())
		if err != nil {
			return err
		}
		rates = append(rates, load.Result{Bytes: bytes, Took: took}.MBs())
		cpuPerGB := (cpuAfter - cpuBefore).Seconds() / (float64(bytes) / 1e9)
		row = append(row, fmt.Sprintf("%.0f MB/s, %.1f s/GB of its CPU time", rates[i], cpuPerGB))
		row = append(row, fmt.Sprintf("%d MiB%s", peak>>20, missed(i == 0 && peak >= mirrorResidentTarget)))
		progress("  round %d: %s copied %.0f MB/s", round, c.Name, rates[i])
	}
	if !b.alone {
		row = append(row, fmt.Sprintf("%.2f%s", rates[0]/rates[1], missed(rates[0] < mirrorRatioTarget*rates[1])))
	}
	if round == 0 {
		return nil
	}
	_, err := fmt.Fprintln(b.table, strings.Join(row, "\t")+"\t")
	return err
}

func missed(is bool) string {
	if is {
		return ", missed"
	}
	return ""
}

// warmCache gives each copier the same start: no dirty pages, no untouched memory, and the source's segments in the page cache.
func (b *mirrorBench) warmCache(ctx context.Context) error {
	if b.cold {
		return nil
	}
	syscall.Sync()
	if err := load.FillFreeMemory(ctx, b.dir); err != nil {
		return err
	}
	segments, err := filepath.Glob(filepath.Join(b.old.Dir, "1", "data", mirrorTopic+"-*", "*.log"))
	if err != nil {
		return err
	}
	for _, name := range segments {
		f, err := os.Open(name)
		if err != nil {
			return err
		}
		_, err = io.Copy(io.Discard, f)
		if err = errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// catchUp resumes a copier until its copy has so many committed records. The time runs from the last poll that saw no progress.
func (b *mirrorBench) catchUp(ctx context.Context, c benchCopier, records int64) (time.Duration, error) {
	before, err := recordCount(ctx, b.client, c.topic)
	if err != nil {
		return 0, err
	}
	began := time.Now()
	if err := c.Signal(syscall.SIGCONT); err != nil {
		return 0, err
	}
	for client.Pause(ctx, benchPoll) {
		asked := time.Now()
		copied, err := recordCount(ctx, b.client, c.topic)
		switch err = errors.Join(err, c.Fault()); {
		case err != nil:
			return 0, err
		case copied == before:
			began = asked
		case copied == records:
			return time.Since(began), c.Signal(syscall.SIGSTOP)
		case copied > records:
			return 0, fmt.Errorf("the copy has %d records, and the source only %d", copied, records)
		}
	}
	return 0, ctx.Err()
}

// recordCount returns the sum of a topic's high watermarks.
func recordCount(ctx context.Context, c *kgo.Client, topic string) (sum int64, err error) {
	ends, err := listed(kadm.NewClient(c).ListEndOffsets(ctx, topic))
	ends.Each(func(o kadm.ListedOffset) { sum += o.Offset })
	return sum, err
}
