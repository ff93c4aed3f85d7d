package scenarios

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"cordwood/fsm/metadata"
	"cordwood/integration/harness"
	"cordwood/integration/torture/nemesis"
	"cordwood/transport/client"
)

const (
	leadIn  = time.Second            // of load before the fault
	leadOut = 500 * time.Millisecond // of load after the recovery
	// recoveryTimeout bounds each wait for a repaired cluster.
	recoveryTimeout = 30 * time.Second
	// abandonAfter bounds the same waits if the cluster is not expected to recover.
	abandonAfter = time.Second
	// setupAttempts limits how often a scenario starts over; see mayStartOver.
	setupAttempts = 3
)

// Bounds of Options.
const (
	MinRate     = 50 // so that several records are due in a hiccup and in each step of a timeline
	MaxRate     = 10_000
	MaxByteRate = 8 << 20 // Rate × Size
	MinDuration = 2 * time.Second
	MaxDuration = time.Minute
)

// Options configure a run.
type Options struct {
	Binary string // path of the cordwood binary
	Dir    string // holds a directory for each scenario
	Keep   bool   // do not remove a scenario's directory after it has run

	Rate       float64       // records per second, of each variant
	Size       int           // of a record's value
	Duration   time.Duration // of each fault
	Durability metadata.Durability

	Progress func(format string, args ...any)
}

// Run runs the scenarios in order. One that fails has an Error in the report, and the others still run. The error is that of ctx.
func Run(ctx context.Context, scenarios []Scenario, opt Options) (*Report, error) {
	report := &Report{
		Rate: opt.Rate, SizeBytes: opt.Size, Seconds: opt.Duration.Seconds(), Durability: string(opt.Durability), StepMillis: millis(step),
	}
	for i, s := range scenarios {
		opt.Progress("scenario %d of %d: %s", i+1, len(scenarios), s.Name)
		result, err := runScenario(ctx, &s, &opt)
		for attempt := 1; mayStartOver(err) && attempt < setupAttempts && ctx.Err() == nil; attempt++ {
			opt.Progress("  starting over: %v", err)
			result, err = runScenario(ctx, &s, &opt)
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if err != nil {
			result = newResult(&s)
			result.Error = err.Error()
		}
		report.Scenarios = append(report.Scenarios, result)
	}
	return report, nil
}

// mayStartOver reports whether a scenario has failed in the preparation of its fault. An injected fault is never repeated.
func mayStartOver(err error) bool {
	return errors.Is(err, errMisplaced) || errors.Is(err, errMistimed)
}

func newResult(s *Scenario) Result {
	return Result{Name: s.Name, Description: s.Description, Voters: s.voters, Permanent: s.permanent, Controller: -1, Leader: -1,
		FaultNodes: []int{}, Evidence: []string{}, Warnings: []string{}, Rows: []Row{}}
}

// runScenario runs one scenario on a new cluster, and leaves no process behind.
func runScenario(ctx context.Context, s *Scenario, opt *Options) (_ Result, err error) {
	dir := filepath.Join(opt.Dir, s.Name)
	if err := os.RemoveAll(dir); err != nil { // of an earlier attempt
		return Result{}, err
	}
	if !opt.Keep {
		defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	}
	c, err := newCluster(s, opt.Binary, dir)
	if err != nil {
		return Result{}, err
	}
	defer func() { err = errors.Join(err, c.close()) }()
	if err := c.start(ctx, s.voters); err != nil {
		return Result{}, err
	}
	r := &run{Scenario: s, opt: opt, cluster: c, evidence: evidence{cluster: c}}
	defer r.closeProducers()
	if err := r.prepare(ctx); err != nil {
		return Result{}, err
	}
	if err := r.holdFault(ctx); err != nil {
		return Result{}, err
	}
	if err := r.recover(ctx); err != nil {
		return Result{}, err
	}
	return r.result(ctx)
}

// run is one scenario in progress.
type run struct {
	*Scenario
	opt      *Options
	cluster  *cluster
	evidence evidence

	origin      time.Time
	producers   []*producer // by variant
	fault       span
	during      nemesis.View // near the end of the fault
	unrecovered error
}

func (r *run) now() time.Duration { return time.Since(r.origin) }

func (r *run) sleepUntil(ctx context.Context, t time.Duration) error {
	return harness.Sleep(ctx, t-r.now())
}

// prepare creates the topics and starts the load. It returns when the fault is due.
func (r *run) prepare(ctx context.Context) error {
	c := r.cluster
	if err := c.createTopics(ctx, r.variants, r.opt); err != nil {
		return err
	}
	r.opt.Progress("  brokers %s", strings.Join(c.Bootstrap(), ","))
	if err := r.startProducers(ctx); err != nil {
		return err
	}
	if err := r.sleepUntil(ctx, leadIn); err != nil {
		return err
	}
	if err := c.checkPlacement(ctx, r.Scenario); err != nil {
		return fmt.Errorf("%w: %w", errMisplaced, err)
	}
	return nil
}

// startProducers starts a producer for each variant. Their schedules are staggered, so that none always queues behind another.
func (r *run) startProducers(ctx context.Context) error {
	var clients []produceClient
	for _, v := range r.variants {
		c, err := connectProducer(ctx, r.cluster.Bootstrap(), v)
		if err != nil {
			for _, c := range clients {
				c.Close()
			}
			return err
		}
		clients = append(clients, c)
	}
	r.origin = time.Now()
	interval := time.Duration(float64(time.Second) / r.opt.Rate)
	for i, c := range clients {
		s := schedule{origin: r.origin, first: interval * time.Duration(i) / time.Duration(len(clients)), interval: interval}
		r.producers = append(r.producers, startProducer(ctx, c, s, r.opt.Size))
	}
	return nil
}

func (r *run) closeProducers() {
	for _, p := range r.producers {
		p.close()
	}
	r.producers = nil
}

// holdFault injects the fault, verifies it and returns when it has lasted long enough.
func (r *run) holdFault(ctx context.Context) (err error) {
	r.fault.from = r.now()
	end := r.fault.from + r.opt.Duration
	if err := r.cluster.inject(ctx, r.Scenario, &r.evidence); err != nil {
		return err
	}
	if err := r.sleepUntil(ctx, end-verifyTime); err != nil {
		return err
	}
	r.during, err = r.evidence.verifyFault(ctx, r.Scenario)
	if err != nil {
		return err
	}
	if err := r.sleepUntil(ctx, end); err != nil {
		return err
	}
	r.fault.to = r.now()
	return nil
}

// recover repairs the fault, and keeps the load running until every producer and every replica has caught up. A cluster that does not
// recover is a result, not an error.
func (r *run) recover(ctx context.Context) error {
	if r.permanent || !r.hasFault() {
		return nil
	}
	if err := r.cluster.repair(ctx, r.Scenario); err != nil {
		return err
	}
	r.unrecovered = poll(ctx, recoveryTimeout, func(ctx context.Context) error {
		for i, p := range r.producers {
			if !p.caughtUp(r.fault.to) {
				return fmt.Errorf("%s acknowledges no records", r.variants[i].topic())
			}
		}
		for _, n := range r.cluster.nodes(r.stopped()) {
			if !n.Ready(ctx) {
				return fmt.Errorf("node %d is not ready", n.ID)
			}
		}
		_, err := r.cluster.settledView(ctx)
		return err
	})
	return harness.Sleep(ctx, leadOut)
}

// finalWait is how long outstanding records and unreadable partitions are waited for.
func (r *run) finalWait() time.Duration {
	if r.permanent || r.unrecovered != nil {
		return abandonAfter
	}
	return recoveryTimeout
}

// stopLoad stops all producers at the same time. It returns their writes by variant, and when it gave up on the outstanding ones.
func (r *run) stopLoad(ctx context.Context) (writes [][]write, end time.Duration) {
	stop := r.now()
	for _, p := range r.producers {
		p.stop(stop)
	}
	ctx, cancel := context.WithTimeout(ctx, r.finalWait())
	defer cancel()
	for _, p := range r.producers {
		p.drain(ctx)
	}
	for _, p := range r.producers {
		writes = append(writes, p.result())
	}
	end = r.now()
	r.closeProducers()
	return writes, end
}

// result stops the load, reads the topics back and computes the figures.
func (r *run) result(ctx context.Context) (Result, error) {
	c := r.cluster
	writes, end := r.stopLoad(ctx)
	losses := make([]loss, len(r.variants))
	var readers sync.WaitGroup
	for i, v := range r.variants {
		readers.Go(func() {
			losses[i] = measureLoss(ctx, c.admin, client.TopicPartition{Topic: v.topic()}, writes[i], r.finalWait())
		})
	}
	readers.Wait()

	result := newResult(r.Scenario)
	result.Controller, result.Leader = c.roles[controller].ID, c.roles[leader].ID
	result.FromMillis, result.ToMillis = millis(r.fault.from), millis(r.fault.to)
	result.Evidence = r.evidence.facts
	for _, n := range c.nodes(slices.Concat(r.slow, r.stall, r.behind, r.stopped())) {
		result.FaultNodes = append(result.FaultNodes, n.ID)
	}
	result.Warnings = append(result.Warnings, r.evidence.warnings...)
	if r.unrecovered != nil {
		result.Warnings = append(result.Warnings, "the cluster did not recover: "+r.unrecovered.Error())
	}
	for i, v := range r.variants {
		stored, err := c.storedBytes(v.topic())
		if err != nil {
			return Result{}, err
		}
		p, ok := partitionOf(r.during, v.topic())
		if !ok {
			return Result{}, fmt.Errorf("topic %s disappeared during the fault", v.topic())
		}
		row := measure(v, writes[i], losses[i], r.fault, end)
		row.StoredBytes = stored
		row.Leader, row.ISR = p.Leader, p.ISR
		result.Rows = append(result.Rows, row)
	}
	return result, nil
}
