package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"cordwood/transport/client"
)

// workload is steady traffic from one producer to one consumer, through a topic with three replicas.
type workload struct {
	name, title       string
	partitions        int
	full, reduced     int           // records/s; the reduced rate is meant to leave Kafka below CPU saturation on two cores
	duration          time.Duration // at the full rate
	zstd, tls, replay bool
	disk              bool    // every replica syncs a record before it is acknowledged
	targets           targets // at the full rate
}

// targets are upper limits for Cordwood; 0: none.
type targets struct {
	p99, p999 float64 // as multiples of p50
	cpu       float64 // as a share of Kafka's CPU time
}

const shortRun = 10 * time.Second

var workloads = []workload{
	{name: "steady", title: "12 partitions", partitions: 12, full: 40000, reduced: 10000, duration: 75 * time.Second,
		targets: targets{p99: 4, p999: 10}},
	{name: "partitions", title: "1,000 partitions", partitions: 1000, full: 10000, reduced: 500, duration: 30 * time.Second,
		targets: targets{cpu: 0.5}},
	{name: "zstd", title: "12 partitions, zstd", partitions: 12, full: 20000, reduced: 5000, duration: 30 * time.Second, zstd: true},
	{name: "tls", title: "12 partitions, TLS", partitions: 12, full: 20000, reduced: 5000, duration: shortRun, tls: true},
	{name: "replay", title: "12 partitions, cold replay", partitions: 12, full: 20000, reduced: 5000, duration: shortRun, replay: true},
}

// diskWorkloads run only with -disk, or by name.
var diskWorkloads = []workload{
	{name: "disk-12", title: "12 partitions, disk", partitions: 12, full: 2000, reduced: 500, duration: shortRun, disk: true},
	{name: "disk-100", title: "100 partitions, disk", partitions: 100, full: 2000, reduced: 500, duration: shortRun, disk: true},
	{name: "disk-1000", title: "1,000 partitions, disk", partitions: 1000, full: 2000, reduced: 500, duration: shortRun, disk: true},
}

// topicSettings returns what the workload's topic needs on a system.
func (w workload) topicSettings(who subject) []client.Setting {
	switch {
	case !w.disk:
		return nil
	case who.isKafka():
		return []client.Setting{{Name: "flush.messages", Value: "1"}}
	}
	return []client.Setting{diskDurability}
}

// scenario is a workload at one rate.
type scenario struct {
	workload
	rate int // records/s
}

func (s scenario) String() string {
	return fmt.Sprintf("%s, %s records/s", s.title, thousands(s.rate))
}

// thousands formats a number that is not negative with separators.
func thousands(n int) string {
	if n < 1000 {
		return strconv.Itoa(n)
	}
	return fmt.Sprintf("%s,%03d", thousands(n/1000), n%1000)
}

// subject is a system under test.
type subject struct {
	rule     string // Cordwood's commit.rule; empty for Kafka
	binary   string
	baseline bool
}

func (s subject) isKafka() bool { return s.rule == "" }

func (s subject) String() string {
	switch {
	case s.isKafka():
		return "Kafka"
	case s.baseline:
		return "baseline " + s.rule
	}
	return "Cordwood " + s.rule
}

// fixedRateOptions also apply to the benchmarks that run only on request.
type fixedRateOptions struct {
	workloads, rates, systems string
	rows                      string
	baseline, profiles, svg   string
	repeat                    int
	duration                  time.Duration
	warmup, jvmWarmup         time.Duration
}

func (o *fixedRateOptions) register(f *flag.FlagSet) {
	o.warmup = 2 * time.Second
	f.StringVar(&o.workloads, "workloads", strings.Join(namesOf(workloads), ","),
		"fixed-rate workloads to run; with -highest-rate the default is "+searchedWorkloads)
	f.StringVar(&o.rates, "rates", "full,reduced",
		"rates of each fixed-rate workload: full, reduced or a number of records/s; with -highest-rate, where to begin (default full)")
	f.StringVar(&o.systems, "systems", "kafka,isr,quorum",
		"systems to run one at a time: kafka, and Cordwood by rule; with -share-groups and -tiering the default is "+targetSystems)
	f.StringVar(&o.rows, "rows", "",
		"rows of the table of -distance, -durability, -one-producer, -share-groups, -tiering or -volumes (default: all)")
	f.StringVar(&o.baseline, "baseline", "", "another cordwood binary, which takes turns with -binary under each rule of -systems")
	f.StringVar(&o.profiles, "profiles", "", "directory for CPU and allocation profiles of the Cordwood nodes in each run of -systems")
	f.StringVar(&o.svg, "svg", "", "file to write a plot of the latencies to: by percentile, or with -distance by round-trip time")
	f.IntVar(&o.repeat, "repeat", 1, "runs of each workload on each of -systems")
	f.DurationVar(&o.duration, "duration", 0,
		"length of each run (default: 10s to 75s by workload and rate; -distance: 6s; -highest-rate: 3s; -share-groups and -tiering: 10s)")
	f.DurationVar(&o.jvmWarmup, "jvm-warmup", 45*time.Second, "unmeasured load on Kafka before its runs as one of -systems")
}

// shorten turns the runs into a quick check.
func (o *fixedRateOptions) shorten() {
	o.duration, o.warmup, o.jvmWarmup = cmp.Or(o.duration, 2*time.Second), time.Second/2, 0
}

func namesOf(workloads []workload) []string {
	var names []string
	for _, w := range workloads {
		names = append(names, w.name)
	}
	return names
}

// plan is what the flags select: every scenario runs on every system.
type plan struct {
	scenarios []scenario
	kafka     bool
	cordwood  []subject
}

// subjects returns the systems in the order of a table's columns.
func (p plan) subjects() []subject {
	if p.kafka {
		return append([]subject{{}}, p.cordwood...)
	}
	return p.cordwood
}

func (o fixedRateOptions) plan(binary string) (plan, error) {
	if o.repeat < 1 || o.duration < 0 || o.jvmWarmup < 0 {
		return plan{}, errors.New("-repeat must be at least 1, and -duration and -jvm-warmup must not be negative")
	}
	var p plan
	known := slices.Concat(workloads, diskWorkloads)
	for name := range strings.SplitSeq(o.workloads, ",") {
		i := slices.Index(namesOf(known), name)
		if i < 0 {
			return plan{}, fmt.Errorf("-workloads: unknown workload %q: want %s", name, strings.Join(namesOf(known), ", "))
		}
		for rate := range strings.SplitSeq(o.rates, ",") {
			s, err := known[i].at(rate)
			if err != nil {
				return plan{}, err
			}
			s.duration = cmp.Or(o.duration, s.duration)
			p.scenarios = append(p.scenarios, s)
		}
	}
	for name := range strings.SplitSeq(o.systems, ",") {
		switch name {
		case "kafka":
			p.kafka = true
		case "isr", "quorum":
			if o.baseline != "" {
				p.cordwood = append(p.cordwood, subject{rule: name, binary: o.baseline, baseline: true})
			}
			p.cordwood = append(p.cordwood, subject{rule: name, binary: binary})
		default:
			return plan{}, fmt.Errorf("-systems: unknown system %q: want kafka, isr or quorum", name)
		}
	}
	return p, nil
}

// at returns the scenario for one value of -rates.
func (w workload) at(rate string) (scenario, error) {
	if rate == "full" {
		return scenario{w, w.full}, nil
	}
	w.duration, w.targets = shortRun, targets{}
	if rate == "reduced" {
		return scenario{w, w.reduced}, nil
	}
	n, err := strconv.Atoi(rate)
	if err != nil || n < 1 {
		return scenario{}, fmt.Errorf("-rates: invalid rate %q: want full, reduced or a positive number of records/s", rate)
	}
	return scenario{w, n}, nil
}
