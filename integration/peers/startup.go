package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/internal/proc"
	"cordwood/integration/load"
	"cordwood/integration/systems"
)

// startupTopic is the one that the kfake binary has. The others create it on first use.
const startupTopic = "bench"

// startupLimit bounds one sample, and the stop after it.
const startupLimit = 5 * time.Minute

// testBroker is a started broker for tests.
type testBroker struct {
	seeds   []string
	nodes   func() ([]int, error) // process ids
	helpers func() ([]int, error) // other processes that it needs; may be nil
	stop    func() error
}

// starter starts a broker with its data below an empty directory. It returns when the broker says that it is ready.
type starter func(ctx context.Context, dir string, nodes int) (*testBroker, error)

// startupSample is one start. Memory is in bytes.
type startupSample struct {
	ready, firstRecord time.Duration
	node, anonymous    int64 // of the largest node, and of all processes without their shared files
}

// startup prints, for each broker, the round with the median time from its start to the first record consumed in a group.
func startup(ctx context.Context, out io.Writer, opt options, kfake string) error {
	if err := exec.CommandContext(ctx, opt.kafka, "install").Run(); err != nil {
		return fmt.Errorf("%s install: %w", opt.kafka, err)
	}
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, "BROKER\tNODES\tREADY\tFIRST RECORD\tMIN\tMAX\tLARGEST NODE, RESIDENT\tALL PROCESSES, ANONYMOUS")
	for _, nodes := range []int{1, 3} {
		for _, b := range []struct {
			name  string
			start starter
		}{{"cordwood dev", startDev(opt.binary)}, {"kfake", startKfake(kfake)}, {"Apache Kafka", startKafka(opt.kafka)}} {
			samples := make([]startupSample, max(opt.rounds, 1))
			for i := range samples {
				var err error
				if samples[i], err = measureStartup(ctx, opt.dir, nodes, b.start); err != nil {
					return fmt.Errorf("%s with %d nodes: %w", b.name, nodes, err)
				}
			}
			slices.SortFunc(samples, func(a, b startupSample) int { return int(a.firstRecord - b.firstRecord) })
			m := samples[len(samples)/2]
			fmt.Fprintf(w, "%s\t%d\t%d ms\t%d ms\t%d ms\t%d ms\t%d MB\t%d MB\n", b.name, nodes, m.ready.Milliseconds(), m.firstRecord.Milliseconds(),
				samples[0].firstRecord.Milliseconds(), samples[len(samples)-1].firstRecord.Milliseconds(), m.node/1e6, m.anonymous/1e6)
		}
	}
	return w.Flush()
}

func measureStartup(ctx context.Context, parent string, nodes int, start starter) (s startupSample, err error) {
	ctx, cancel := context.WithTimeout(ctx, startupLimit)
	defer cancel()
	dir, err := os.MkdirTemp(parent, "startup-")
	if err != nil {
		return s, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	began := time.Now()
	b, err := start(ctx, dir, nodes)
	if err != nil {
		return s, err
	}
	defer func() { err = errors.Join(err, b.stop()) }()
	s.ready = time.Since(began)
	// Short backoffs, so that the result is the broker's and not the client's.
	c, err := kgo.NewClient(kgo.SeedBrokers(b.seeds...), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic(startupTopic),
		kgo.ConsumerGroup("startup"), kgo.ConsumeTopics(startupTopic), kgo.MetadataMinAge(10*time.Millisecond), kgo.UnknownTopicRetries(-1),
		kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond }), kgo.ProducerLinger(0))
	if err != nil {
		return s, err
	}
	defer c.Close()
	if err := c.ProduceSync(ctx, kgo.StringRecord("first")).FirstErr(); err != nil {
		return s, err
	}
	for c.PollFetches(ctx).NumRecords() == 0 {
		if err := ctx.Err(); err != nil {
			return s, err
		}
	}
	s.firstRecord = time.Since(began)
	s.node, s.anonymous, err = b.memory()
	return s, err
}

func (b *testBroker) memory() (largestNode, anonymous int64, err error) {
	pids, err := b.nodes()
	for _, pid := range pids {
		n, failed := load.Resident(pid)
		largestNode, err = max(largestNode, n), errors.Join(err, failed)
	}
	if b.helpers != nil {
		helpers, failed := b.helpers()
		pids, err = append(pids, helpers...), errors.Join(err, failed)
	}
	for _, pid := range pids {
		n, failed := load.Anonymous(pid)
		anonymous, err = anonymous+n, errors.Join(err, failed)
	}
	return largestNode, anonymous, err
}

func startDev(binary string) starter {
	return func(ctx context.Context, dir string, nodes int) (*testBroker, error) {
		cmd := exec.CommandContext(ctx, binary, "dev", "--port", "0", "-o", "json", "--nodes", strconv.Itoa(nodes))
		cmd.Env = append(os.Environ(), "TMPDIR="+dir)
		p, line, err := proc.StartReady(cmd, startupLimit)
		if err != nil {
			return nil, err
		}
		stop := func() error { return p.Stop(syscall.SIGTERM, startupLimit) }
		var ready struct{ Brokers []string }
		if err := json.Unmarshal([]byte(line), &ready); err != nil {
			return nil, errors.Join(err, stop())
		}
		return &testBroker{
			seeds: ready.Brokers, stop: stop, nodes: func() ([]int, error) { return load.ProcessesNaming("--config\x00" + dir) },
			helpers: func() ([]int, error) {
				guard, err := load.ProcessesNaming("dev-guard\x00" + dir)
				return append(guard, p.Pid()), err
			},
		}, nil
	}
}

func startKfake(binary string) starter {
	return func(ctx context.Context, _ string, nodes int) (*testBroker, error) {
		p, line, err := proc.StartReady(exec.CommandContext(ctx, binary, "-brokers", strconv.Itoa(nodes)), startupLimit)
		pid := func() ([]int, error) { return []int{p.Pid()}, nil }
		return &testBroker{seeds: strings.Fields(line), stop: p.Kill, nodes: pid}, err
	}
}

// startKafka configures Kafka as its images for tests do, and includes formatting the storage.
func startKafka(script string) starter {
	return func(ctx context.Context, dir string, nodes int) (*testBroker, error) {
		k := &systems.Kafka{Script: script, Dir: dir, Nodes: nodes, Heap: os.Getenv("HEAP")}
		k.Properties = fmt.Sprintf("auto.create.topics.enable=true\ngroup.initial.rebalance.delay.ms=0\n"+
			"offsets.topic.num.partitions=%[1]d\ndefault.replication.factor=%[1]d", nodes)
		if _, err := k.Start(ctx); err != nil {
			return nil, errors.Join(err, k.Stop())
		}
		return &testBroker{seeds: k.Seeds()[:1], stop: k.Stop, nodes: func() ([]int, error) { return k.Pids(), nil }}, nil
	}
}
