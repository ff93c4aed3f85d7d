package torture

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/torture/history"
	"cordwood/integration/torture/nemesis"
	"cordwood/integration/torture/workload"
	"cordwood/transport/client"
)

// Options configure a run.
type Options struct {
	Place     Place         // the cluster; the caller closes it
	Duration  time.Duration // how long faults are injected
	Faults    []string      // names or classes of faults; empty: none
	Period    time.Duration // how long each fault lasts, and the pause after it; 0: 5 s
	Recovery  time.Duration // how long the cluster may take to recover after the last fault; 0: 2 min
	Session   time.Duration // session timeout of the cluster, after which it fences a silent node
	Seed      uint64
	Processes int            // clients that run at the same time
	Rate      float64        // operations per second of all clients together; 0: no limit
	Client    string         // client library: workload.Franz, Librdkafka or Both; empty: Franz
	Program   string         // version of this program, for the report
	Flags     []string       // command line flags that repeat the run
	History   io.Writer      // receives the history line by line; may be nil
	Progress  func(Progress) // called every second; may be nil

	// DiskPartitions is the least number of partitions that the topics with disk durability have together. Each topic has at least two.
	DiskPartitions int
	// Transactions selects the transactional workload, with both protocol versions and delayed requests. Without it only a foreign
	// cluster gets transactions, and none of their requests is delayed.
	Transactions bool
	// FollowerReads puts the consumers into the racks of the nodes, so that they fetch from followers (KIP-392).
	FollowerReads bool
	// Tiered tiers every topic that is not compacted, with minimal local retention. The nodes need an object store.
	Tiered bool
	// ShareGroup adds a share group that reads all topics. It changes broker configs of the cluster.
	ShareGroup bool
	// KeyOrder makes that group keep the order of each record key.
	KeyOrder bool
	// Registries are the URLs of the schema registries of at least two nodes, by node. Clients then register schemas on all of them.
	Registries []string
	// Conditional adds a counter for each commit rule, which several writers increment by conditional append.
	Conditional bool
	// Between is called by the goroutine of Run between two periods of faults, while the clients go on. If it returns false, no more
	// faults follow, and the run ends before its Duration. May be nil.
	Between func(*nemesis.Site) (goOn bool)
}

// Progress is how far a run has got.
type Progress struct {
	Phase        string        // starting, running, recovering, reading or checking
	Elapsed      time.Duration // in this phase
	Of           time.Duration // longest time that the phase may take; 0: unknown
	Operations   int64
	Acknowledged int64    // records
	Anomalies    int      // found by the online checker; the verdict comes at the end
	Faults       []string // active now
}

// Result is a finished run and its verdict.
type Result struct {
	History   *history.History
	Report    history.Report
	Timeline  Timeline
	Faults    map[string]int // how often each fault was injected, by name
	Clients   map[string]int // operations, by client library
	Stuck     int            // calls into a client library, such as its close, that were abandoned
	Renewed   int            // how often certificates and the password changed
	Skipped   []string       // faults that are impossible on this cluster, and why
	Unsettled error          // why the cluster did not recover after the last fault; nil: it did
	Unread    error          // what clients could not read to the end in time; nil: nothing
	Events    map[Event]int  // what happened to the logs of the nodes; empty if they are inaccessible

	Transactions map[string]int // by outcome and protocol version, and their delayed requests

	FollowerRecords *int64 // records that followers served to consumers; nil: not counted

	Shares map[string]int // what the share group did; empty: there was none

	Availability []Availability // by fault and commit rule

	Segments Segments
}

// Place is the cluster under test: child processes, containers or an existing cluster.
type Place interface {
	// Start starts the cluster and returns when it serves clients.
	Start(ctx context.Context) error
	// Bootstrap returns addresses for clients.
	Bootstrap() []string
	// Security is how clients reach these addresses.
	Security() client.Security
	// Renewed is how often certificates and passwords have changed since the start.
	Renewed() int
	// Size returns the number of nodes. It may be 0 before Start.
	Size() int
	// Foreign reports whether the cluster lacks Cordwood's topic settings.
	Foreign() bool
	// Nemesis returns what faults act on; nil: no fault is possible.
	Nemesis() nemesis.Cluster
	// Able reports whether the cluster supports what a fault needs. The error wraps nemesis.ErrCannot. The fault makes further
	// checks itself.
	Able(fault string) error
	// Made receives the names of the topics of the run, before they are created.
	Made(topics []string)
	// Settled waits until all replicas are in sync and no change is in progress.
	Settled(ctx context.Context) error
	// Collect stops the nodes cleanly and returns their replicas and log events, or nothing if their disks are inaccessible.
	Collect(h *history.Header) (Remains, error)
	// Close stops everything that Start started, in whatever state it is.
	Close() error
}

// Remains is the data collected from the stopped nodes.
type Remains struct {
	Copies []history.Copy // on their disks
	Losses []history.Loss // that they reported
	Events map[Event]int  // in their logs

	schemasLost  bool     // they reported a loss in the schema registry's topic
	lostCounters []string // the counters in which they reported a loss

	controllerReports map[election]bool    // the unsafe elections that a controller logged
	leaderReports     map[election]logLine // those that the elected replica logged
}

// How long the phases of a run may take.
const (
	startTimeout     = time.Minute
	finalReadTimeout = 3 * time.Minute

	defaultPeriod   = 5 * time.Second
	defaultRecovery = 2 * time.Minute
)

// Run tortures a cluster once. It returns an error only if the run could not be done; violations are in the result. A cluster
// that does not recover is read and checked like any other, since that is what its users would be left with.
func Run(ctx context.Context, opt Options) (*Result, error) {
	if opt.Period == 0 {
		opt.Period = defaultPeriod
	}
	if opt.Recovery == 0 {
		opt.Recovery = defaultRecovery
	}
	r := &runner{opt: opt, activeFaults: map[string]int{}}
	defer r.reportProgress(ctx)()
	if err := workload.CheckClient(opt.Client); err != nil { // fail before anything is started
		return nil, err
	}
	if err := r.prepare(ctx); err != nil {
		return nil, err
	}
	if err := r.drive(ctx); err != nil {
		return nil, err
	}
	return r.check()
}

// runner is one run in progress.
type runner struct {
	opt         Options
	rec         *recorder
	site        *nemesis.Site     // nil: no faults
	schedule    *nemesis.Schedule // nil: no faults
	unsupported []history.NotRun  // faults that the cluster does not support
	unsettled   error             // why the cluster did not recover
	unread      error             // what clients could not read at the end; the checker decides whether it is lost
	events      map[Event]int
	racks       []string // of the consumers
	health      healthSampler
	stopReplay  func() // of the latest replay; nil before the first

	phase
	work         *workload.Run  // guarded by phase.mu
	activeFaults map[string]int // active faults by name; guarded by phase.mu
}

// prepare starts the cluster and gets topics, clients and faults ready.
func (r *runner) prepare(ctx context.Context) error {
	if r.opt.Place.Size() > 0 { // reject an impossible fault before anything is started
		if _, _, err := r.plan(nil, time.Now()); err != nil {
			return err
		}
	}
	r.enter("starting", 0)
	limited, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := r.opt.Place.Start(limited); err != nil {
		return err
	}
	if r.opt.FollowerReads {
		var err error
		if r.racks, err = racksOf(limited, r.opt.Place); err != nil {
			return err
		}
	}
	if err := r.prepareShareGroup(limited); err != nil {
		return err
	}
	h, err := r.makeTopics(limited)
	if err != nil {
		return err
	}
	if r.opt.Transactions || r.opt.Place.Foreign() {
		if h.Transactions, err = workload.TryTransaction(limited, r.opt.Place.Bootstrap(), r.opt.Place.Security(), &h); err != nil {
			return err
		}
	}
	if r.opt.Transactions && !h.Transactions {
		return errors.New("the cluster does not support transactions")
	}
	if h.Subscriptions, err = workload.TrySubscription(limited, r.opt.Place.Bootstrap(), r.opt.Place.Security(), r.opt.Client,
		&h); err != nil {
		return err
	}
	h.Began, h.ShareGroup = time.Now(), r.opt.ShareGroup
	h.KeyOrder = r.opt.ShareGroup && r.opt.KeyOrder
	h.Registry = len(r.opt.Registries) > 0
	_, existing := r.opt.Place.(*Existing)
	h.AllFaultsKnown = !existing
	if err := r.makeClients(h); err != nil {
		return err
	}
	site, schedule, err := r.plan(h.Topics, h.Began)
	if err != nil {
		return err
	}
	r.site, r.schedule = site, schedule
	if site != nil {
		return site.Settle(limited)
	}
	return nil
}

// makeTopics creates the topics and waits until their replicas are in sync.
func (r *runner) makeTopics(ctx context.Context) (history.Header, error) {
	nodes := r.opt.Place.Size()
	compacted, err := supportsCompaction(ctx, r.opt.Place)
	if err != nil {
		return history.Header{}, err
	}
	topics := topicSet(nodes, compacted)
	if r.opt.Place.Foreign() {
		topics = foreignTopics(min(3, nodes))
	}
	if r.opt.Place.Foreign() && r.opt.DiskPartitions > 0 {
		return history.Header{}, errors.New("the cluster has no disk durability, so it cannot have disk partitions")
	}
	for i := range topics {
		topics[i].Tiered = r.opt.Tiered && !topics[i].Compact
	}
	counts := partitionCounts(topics, r.opt.DiskPartitions)
	h := history.Header{Version: history.Version, Began: time.Now(), Seed: r.opt.Seed, Nodes: nodes,
		Program: r.opt.Program, Flags: r.opt.Flags,
		Topics: topics, Keys: keysOf(counts)}
	c, err := kgo.NewClient(append(r.opt.Place.Security().Options(), kgo.SeedBrokers(r.opt.Place.Bootstrap()...))...)
	if err != nil {
		return h, err
	}
	defer c.Close()
	var counters []history.Topic
	if r.opt.Conditional {
		counters = counterTopics(nodes)
	}
	h.Counters = names(counters)
	r.opt.Place.Made(append(names(topics), h.Counters...))
	if err := createCounters(ctx, kadm.NewClient(c), counters); err != nil {
		return h, err
	}
	if err := createTopics(ctx, kadm.NewClient(c), topics, counts, r.opt.Place.Foreign()); err != nil {
		return h, err
	}
	if err := r.opt.Place.Settled(ctx); err != nil {
		return h, fmt.Errorf("wait for the new topics: %w", err)
	}
	return h, nil
}

// makeClients opens the history and makes the workload that writes it.
func (r *runner) makeClients(h history.Header) (err error) {
	if r.rec, err = newRecorder(h, r.opt.History); err != nil {
		return err
	}
	work, err := workload.NewRun(workload.RunOptions{
		Seeds: r.opt.Place.Bootstrap(), Security: r.opt.Place.Security(), Header: &r.rec.h.Header, Processes: r.opt.Processes, Rate: r.opt.Rate,
		Crash: time.Duration(r.opt.Processes) * crashInterval, Sink: r.rec, Client: r.opt.Client, TransactionFaults: r.opt.Transactions,
		Racks: r.racks,
	})
	if err != nil {
		return err
	}
	r.mu.Lock()
	r.work = work
	r.mu.Unlock()
	return nil
}

// crashInterval is how often one of the clients is dropped and replaced.
const crashInterval = 5 * time.Second

func names(topics []history.Topic) (out []string) {
	for _, t := range topics {
		out = append(out, t.Name)
	}
	return out
}

// drive runs the clients under faults, waits for the cluster to recover, and lets every client read everything.
func (r *runner) drive(ctx context.Context) (err error) {
	r.enter("running", r.opt.Duration)
	finishShares, err := r.startShareGroup(ctx)
	if err != nil {
		return err
	}
	finishRegistry, err := r.startRegistry(ctx)
	if err != nil {
		return err
	}
	finishCounters := r.startCounters(ctx)
	clients, stop := context.WithCancel(ctx)
	driven := make(chan struct{})
	go func() {
		defer close(driven)
		r.work.Drive(clients)
	}()
	faulted := r.faults(ctx)
	r.enter("recovering", r.opt.Recovery)
	r.unsettled = errors.Join(faulted, r.settle(ctx))
	stop()
	<-driven
	if h := &r.rec.h.Header; h.Transactions && r.unsettled == nil {
		opts := append(r.opt.Place.Security().Options(), kgo.SeedBrokers(r.opt.Place.Bootstrap()...))
		r.unsettled = awaitTransactions(ctx, names(h.Topics), opts...)
	}
	readTimeout := finalReadTimeout
	if errors.Is(r.unsettled, errStillDamaged) {
		readTimeout = min(readTimeout, r.opt.Recovery) // consumers may never pass the damage
	}
	r.enter("reading", readTimeout)
	unfinished := finishShares() // first, so that the final read finds only records that the share group could get
	if ctx.Err() != nil {
		return ctx.Err()
	}
	r.unread = errors.Join(unfinished, finishRegistry(), finishCounters(), r.work.Finish(ctx, readTimeout, r.unsettled == nil))
	if ctx.Err() != nil {
		return ctx.Err()
	}
	collected, err := r.collect()
	if err != nil {
		return err
	}
	r.events = collected.Events
	collected.addMissedElections(&r.rec.h.Header)
	r.noteSchemaLoss(&collected)
	r.noteCounterLosses(&collected)
	markMediaLosses(collected.Losses, collected.Copies, r.rec.faults(), r.intactTimes())
	markUnexplainedLosses(collected.Losses, r.rec.faults(), r.intactTimes())
	return r.rec.collected(collected.Copies, collected.Losses)
}

// intactTimes returns the times at which all replicas were known to be intact, as times since the start of the history.
func (r *runner) intactTimes() (at []time.Duration) {
	if r.site == nil {
		return nil
	}
	for _, t := range r.site.Whole() {
		at = append(at, t.Sub(r.rec.h.Header.Began))
	}
	return at
}

func (r *runner) settle(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, r.opt.Recovery)
	defer cancel()
	if err := r.opt.Place.Settled(limited); err != nil {
		return fmt.Errorf("the cluster did not recover within %v after the last fault: %w", r.opt.Recovery, err)
	}
	return r.scrub(limited)
}

// check closes the history and checks it.
func (r *runner) check() (*Result, error) {
	r.enter("checking", 0)
	if r.unsettled == nil && r.unread != nil {
		r.unsettled = errors.New("the final read did not complete")
	}
	h, err := r.rec.close(r.unsettled, r.coverage())
	if err != nil {
		return nil, err
	}
	res := Judge(h)
	res.Skipped, res.Unsettled, res.Unread, res.Stuck = r.skippedFaults(r.schedule), r.unsettled, r.unread, workload.Stuck()
	res.Renewed = r.opt.Place.Renewed()
	res.Events = r.events
	r.noteFollowerReads(res)
	return res, nil
}

// verdictInconclusive replaces "ok" if no record was acknowledged, no transaction committed, or no record left the nodes for the object
// store: a cluster that does nothing passes all checks.
const verdictInconclusive history.Verdict = "inconclusive"

// Judge checks a recorded history, such as one read from a file.
func Judge(h *history.History) *Result {
	r := &Result{History: h, Report: history.Check(h), Timeline: timelineOf(h), Faults: map[string]int{}, Clients: map[string]int{},
		Skipped: []string{}}
	r.Transactions = countTransactions(h)
	r.Shares = countShares(h)
	r.Availability = availabilityOf(h)
	r.Segments = segmentsOf(h)
	noCommit := len(r.Transactions) > 0 && r.Transactions["committed"] == 0
	neverTiered := r.Segments.Tiered != nil && r.Segments.Tiered.Happened == "no"
	noAccept := h.Header.ShareGroup && r.Shares["confirmed accept"] == 0
	noSchema := h.Header.Registry && r.Report.Registry.Registered == 0
	idleCounter := slices.ContainsFunc(r.Report.Counters, func(c history.CounterReport) bool { return c.Acknowledged == 0 })
	if r.Report.Exit == history.ExitOK && (r.Report.Acknowledged == 0 || noCommit || neverTiered || noAccept || noSchema || idleCounter) {
		r.Report.Verdict, r.Report.Exit = verdictInconclusive, history.ExitUnrecovered
	}
	if h.Unsettled != "" {
		r.Unsettled = errors.New(h.Unsettled)
	}
	for _, f := range h.Faults {
		r.Faults[f.Name]++
	}
	for i := range h.Ops {
		r.Clients[cmp.Or(h.Ops[i].Client, workload.Franz)]++
	}
	return r
}

// countTransactions returns Result.Transactions. It skips successful transactions without a send, which never reach a coordinator.
func countTransactions(h *history.History) map[string]int {
	counts := map[string]int{}
	outcomes := map[history.Type]string{history.OK: "committed", history.Fail: "aborted", history.Info: "unknown"}
	for i := range h.Ops {
		op := &h.Ops[i]
		empty := op.Type == history.OK && !slices.ContainsFunc(op.Mops, func(m history.Mop) bool { return m.Send != nil })
		if !h.Header.Transactions || op.F != history.Txn || empty {
			continue
		}
		counts[outcomes[op.Type]]++
		if t := op.Transaction; t != nil {
			if op.Type == history.OK {
				counts[fmt.Sprintf("committed (v%d)", t.Version)]++
			}
			for _, name := range t.Delivered {
				counts["delayed "+name]++
			}
		}
	}
	return counts
}
