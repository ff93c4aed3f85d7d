//go:build integration && linux

package loops

import (
	"context"
	"flag"
	"fmt"
	"iter"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	fsmledger "cordwood/fsm/ledger"
	"cordwood/fsm/metadata"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/mutant"
	"cordwood/integration/torture"
	"cordwood/integration/torture/history"
	"cordwood/integration/torture/nemesis"
	"cordwood/integration/torture/workload"
	"cordwood/transport/client"
)

var (
	longRunFor    = flag.Duration("long-run-for", 2*time.Hour, "the length of TestLongRun; its leaks can prolong it")
	longRunReport = flag.String("long-run-report", "", "the file to which TestLongRun writes its figures, in Go's benchmark format")
)

const (
	longRunMemory = 256 << 20
	veteranID     = 1
	// budgetForTopics is a third of the default. Disk faults need development mode, whose journal takes memory for each file that the
	// ledger does not count.
	budgetForTopics = 48 << 20
	// longRunExpiry is how long records and idle transactional ids are kept. A leak must reach its limit sooner.
	longRunExpiry = 4 * time.Minute
	// producerExpiry is longer, because the leak of producers needs 400,000 appends.
	producerExpiry = 6 * time.Minute
	// leakLimit bounds the time from the start of a leak until its state is gone.
	leakLimit = 15 * time.Minute
)

// expiringPace is for the leaks that must reach their limit before their state expires. When torture's load fills the cores, a request
// takes a second, so the usual pace would leak only as fast as the state expires.
var expiringPace = leakPace{workers: 96, round: 15 * time.Second}

// longRun keeps one cluster under torture's clients and faults, and acts between the faults. Its quarters are:
//
//  1. The cluster begins on the last release, is upgraded node by node, and turns the ledger on.
//  2. Its use of resources is sampled.
//  3. One client after another leaks, and each leak gets its remedy.
//  4. Its use of resources is sampled again, and must not have grown.
//
// A restart hides what a process has leaked. So from the second quarter on, the faults spare the process of one node, the veteran.
type longRun struct {
	t       *testing.T
	c       *e2e.Cluster
	binary  string // to which the cluster is upgraded
	quarter time.Duration
	leaks   []leak

	began     time.Time
	site      *nemesis.Site
	faults    func() // returns after the next period of faults
	stage     *leakStage
	bystander *workload.Writer
	report    longRunFigures
}

func TestLongRun(t *testing.T) {
	e2e.OptIn(t, "long-run")
	cases := selectedCases(t)
	selected := slices.DeleteFunc(slices.Clone(leaks), func(l leak) bool { return !cases.MatchString(l.name) })
	product, err := exec.Command("../../tools/inputs.sh", "product").Output()
	require.NoError(t, err)
	figures := (&longRun{t: t, binary: e2e.Binary(t), quarter: *longRunFor / 4, leaks: selected}).run()
	require.Empty(t, figures.growth(), "grown beyond the margin")
	passedWhole := !t.Failed() && len(selected) == len(leaks)
	if *longRunReport != "" && passedWhole {
		require.NoError(t, os.WriteFile(*longRunReport, fmt.Appendf(nil, "product: %s\n%s", product, figures.benchmark()), 0o644))
	}
}

func TestLongRunFindsAPlantedLeak(t *testing.T) {
	e2e.OptIn(t, "long-run-mutant")
	binary, err := mutant.Leak.Build(t.Context(), "../..", t.TempDir(), "hashicorpmetrics")
	require.NoError(t, err)
	figures := (&longRun{t: t, binary: binary, quarter: 3 * time.Minute}).run()
	require.Subset(t, figures.growth(), []string{"heap-MiB of node 1", "goroutines of node 1", "descriptors of node 1"})
}

// run fails the test unless the history is valid and no node has exited unasked.
func (r *longRun) run() longRunFigures {
	t, seed := r.t, e2e.Seed(r.t)
	limited := containers(t, 3, longRunMemory)
	if limited == nil {
		t.Skip("this user may not make control groups")
	}
	nodes, err := torture.NewProcesses(torture.ProcessOptions{
		Binary: releases[len(releases)-1].build(t), Dir: t.TempDir(), Nodes: 3, Seed: seed, SmallWAL: true, Tiered: true, Registry: true,
		Command: func(node int) []string { return append(limited(node), longRunEnvironment()...) },
	})
	require.NoError(t, err)
	r.c = e2e.Adopt(t, nodes.Cluster, nodes)

	between, stop := r.asCoroutine()
	defer stop()
	result, err := torture.Run(t.Context(), torture.Options{
		Place: nodes, Seed: seed, Session: torture.Session, Faults: longRunFaults(), Between: between,
		Duration:  8*r.quarter + time.Duration(len(r.leaks))*leakLimit, // an upper bound: the story ends the faults
		Processes: 4, Rate: 50, Transactions: true, Tiered: true, ShareGroup: true, KeyOrder: true,
	})
	require.NoError(t, err)
	t.Logf("%s\nfaults: %v\nsegments: %+v", torture.Headline(result), result.Faults, result.Segments)
	assert.NoError(t, result.Unsettled)
	assert.NoError(t, result.Unread)
	assert.Equal(t, history.ExitOK, result.Report.Exit, "%+v", result.Report.Anomalies)
	for _, n := range r.c.Nodes {
		assert.False(t, nemesis.Crashed(e2e.ReadFile(t, n.LogFile())), "node %d has crashed", n.ID)
		assert.Zero(t, killsForMemory(t, limited(n.ID)), "times that node %d ran out of memory", n.ID)
	}
	r.report.length, r.report.records, r.report.faults = time.Since(r.began), result.Report.Acknowledged, len(result.History.Faults)
	r.report.print(t)
	return r.report
}

// longRunEnvironment goes before a node's command line.
func longRunEnvironment() []string {
	return []string{
		"env", "CORDWOOD_HTTP_PPROF=true", "CORDWOOD_GROUPS_INITIAL_REBALANCE_DELAY=0s", "CORDWOOD_TOPICS_FILE_DELETE_DELAY_MS=5s",
		"CORDWOOD_TIER_CACHE_BYTES=4MiB", // the default would still be filling in the last quarter
		fmt.Sprint("CORDWOOD_STORAGE_PRODUCER_ID_EXPIRATION=", producerExpiry),
		fmt.Sprint("CORDWOOD_TRANSACTIONS_ID_EXPIRATION=", longRunExpiry),
	}
}

// longRunFaults leaves out the jumps of clocks. They can exceed producerExpiry, so nodes would rightly forget active producers.
func longRunFaults() []string {
	return []string{"process", "network", "disk", "membership", nemesis.StoreClass, "powerall", "stalldisk"}
}

// asCoroutine returns a torture.Options.Between that runs the story up to its next call of r.faults.
func (r *longRun) asCoroutine() (between func(*nemesis.Site) bool, stop func()) {
	resume, stop := iter.Pull(func(yield func(struct{}) bool) {
		r.faults = func() {
			require.True(r.t, yield(struct{}{}), "torture has ended before the story")
			require.Len(r.t, r.c.Answering(), len(r.c.Nodes), "a node has exited")
		}
		r.story()
	})
	return func(site *nemesis.Site) bool {
		r.site = site
		_, goesOn := resume()
		return goesOn
	}, stop
}

func (r *longRun) story() {
	r.began = time.Now()
	r.startBystander()
	r.upgrade()

	veteran := r.c.Node(veteranID)
	r.site.Spare(veteran.ID)
	pid := veteran.Pid()
	r.reachPeaks()
	r.report.early = r.sampleQuarter()

	leaksBegan := time.Now()
	r.stage.idPadding = 8000 // short ids would expire as fast as the nodes can store new ones
	for _, l := range r.leaks {
		r.leak(l)
	}
	r.faultsUntil(leaksBegan.Add(r.quarter))

	r.report.late = r.sampleQuarter()
	require.Equal(r.t, pid, veteran.Pid(), "the veteran was restarted")
	e2e.StopWriter(r.t, r.bystander, time.Minute)
}

// reachPeaks plays the leaks of topics and connections a first time. Go never shrinks a map and never frees a goroutine's descriptor, so
// the first peak of either leaves memory that the next one uses again. What a node keeps for each item would also grow the second time.
func (r *longRun) reachPeaks() {
	for _, l := range r.leaks {
		if l.holder.Kind == fsmledger.Topics || l.holder.Kind == fsmledger.Connections {
			r.leak(l)
		}
	}
}

func (r *longRun) faultsUntil(end time.Time) {
	for time.Now().Before(end) {
		r.faults()
	}
}

// settle waits until the cluster has recovered from the faults, and then logs what follows.
func (r *longRun) settle(what string) {
	require.NoError(r.t, r.site.Settle(e2e.Context(r.t, 2*time.Minute)), "before %s", what)
	r.t.Logf("%s: %s", time.Since(r.began).Round(time.Second), what)
}

// startBystander creates the topics that torture does not check, and lets them and the internal ones roll and expire soon.
func (r *longRun) startBystander() {
	r.settle("the bystander starts")
	roll, expire := (longRunExpiry / 4).Milliseconds(), longRunExpiry.Milliseconds()
	r.stage = newLeakStage(r.t, r.c, "commit.durability=disk", fmt.Sprint("segment.ms=", roll), fmt.Sprint("retention.ms=", expire))
	// A power loss on all nodes may take records of memory topics, and health says so for an hour. The history judges what was lost.
	r.stage.expectedReasons = []string{client.DataLossPossible}
	r.c.CLIf("topic alter orders -c remote.storage.enable=true -c local.retention.ms=%d", roll).RequireExit(0)
	for _, topic := range []string{metadata.OffsetsTopic, metadata.TransactionsTopic} {
		r.c.CLIf("topic alter %s -c segment.ms=%d -c delete.retention.ms=%d", topic, roll, expire).RequireExit(0)
	}
	r.bystander = r.c.StartWriter("orders", "bystander", 50)
}

// useAllPartitions writes to the partitions that the leaks will use. A partition's first record adds files and memory that stay, and
// the samples of the second quarter must include those.
func (r *longRun) useAllPartitions() {
	const enoughNames = 400 // to reach each of a coordinator's 50 partitions
	ctx := e2e.Context(r.t, 3*time.Minute)
	for l, steps := range map[*leak]int{&producerLeak: len(r.c.Nodes), &groupLeak: enoughNames, &idLeak: enoughNames} {
		began := time.Now()
		for range steps {
			r.useOnce(ctx, *l)
		}
		r.t.Logf("the first %d %s took %s", steps, l.name, time.Since(began).Round(time.Millisecond))
	}
	r.stage.deleteLeakedGroups()
}

// useOnce creates one item of a leak. It logs each failed attempt, because the last error need not show the cause.
func (r *longRun) useOnce(ctx context.Context, l leak) {
	n := r.stage.created.Add(1)
	e2e.Await(r.t, time.Minute, "a first use of "+l.name, func() error {
		r.stage.topic = r.c.Metadata(leakedTopic) // its leaders may have moved
		err := l.step(r.stage, ctx, n)
		if err != nil {
			r.t.Logf("item %d of the %s: %v", n, l.name, err)
		}
		return err
	})
}

// upgrade takes the first quarter. There are faults between its steps, so also in a cluster of two versions.
func (r *longRun) upgrade() {
	const steps = 6
	step := 0
	next := func(what string) {
		step++
		// An overdue step gets a period of faults too. The history does not record the restarts below, and the checker accepts a
		// forgotten share lock only near a recorded fault.
		r.faults()
		r.faultsUntil(r.began.Add(r.quarter * time.Duration(step) / steps))
		r.settle(what)
	}
	for _, n := range r.c.Nodes {
		next(fmt.Sprint("upgrade node ", n.ID))
		e2e.RestartAs(r.t, n, r.binary)
	}
	next("raise the metadata level, and turn the ledger on")
	r.c.CLI("cluster", "upgrade").RequireExit(0)
	r.c.CLI(strings.Fields(client.EnforceCommand)[1:]...).RequireExit(0)
	r.useAllPartitions()
	next("a rolling restart")
	for _, n := range r.c.Nodes {
		e2e.RestartAs(r.t, n, r.binary)
		r.settle(fmt.Sprint("node ", n.ID, " is back"))
	}
	next("the first quarter has ended")
}

// awaitHealthy follows the manual if a fault of the object store has left a finding. That lasts until a check or a read succeeds.
func (r *longRun) awaitHealthy() {
	e2e.Await(r.t, 3*time.Minute, "a healthy cluster", func() error {
		reasons := r.stage.unexpectedReasons(healthOfLeaks(r.c))
		if detailsOf(reasons, client.TierUnreadable) != nil {
			r.t.Log("tier check exits with", r.c.CLI("tier", "check", "--deep").Code)
		}
		return e2e.Check(len(reasons) == 0, reasons)
	})
}

// leak lets one client leak until it is stopped. The faults go on while its state disappears.
func (r *longRun) leak(l leak) {
	r.settle("a client leaks " + l.name)
	r.awaitHealthy()
	if l.holder.Kind == fsmledger.Topics {
		r.stage.setBudget(budgetForTopics)
		defer func() { r.c.CLI("cluster", "config", "--unset", "limits.state_bytes").RequireExit(0) }()
	}
	remedyIsToWait := l.holder.Kind == fsmledger.Producers || l.holder.Kind == fsmledger.TransactionalIDs
	if remedyIsToWait {
		r.stage.setPace(expiringPace)
		defer r.stage.setPace(usualPace)
	}
	began, failed := time.Now(), len(r.bystander.Errors())
	r.stage.run(l)
	r.stage.requireNamed(l)
	gap := r.bystander.LongestGap(began)
	r.t.Logf("stopped after %s at %d items; the bystander waited %s", time.Since(began).Round(time.Second), r.stage.holder().Items, gap)
	r.report.longestWaitInLeak = max(r.report.longestWaitInLeak, gap)
	r.stage.restartBystander()
	require.Empty(r.t, r.bystander.Errors()[failed:], "the bystander's errors")

	if !remedyIsToWait {
		l.remedy(r.stage)
	}
	for gone := false; !gone; {
		require.Less(r.t, time.Since(began), leakLimit, "the state of the leak remains")
		r.faults()
		health := healthOfLeaks(r.c)
		gone = len(health.Holders) == 0
	}
	r.settle("the corrected application runs")
	r.stage.awaitAdmission(l)
}

// sampleQuarter samples the use of resources at even intervals, each time after the cluster has recovered.
func (r *longRun) sampleQuarter() (samples []resourceSample) {
	const most, least = 12, 5
	count := min(most, max(least, int(r.quarter/time.Minute)))
	began := time.Now()
	for i := range count {
		r.faults()
		r.faultsUntil(began.Add(r.quarter*time.Duration(i+1)/time.Duration(count) - latencyWindow))
		r.settle("a sample")
		samples = append(samples, sampleResources(r.t, r.c.Nodes, r.bystander))
		r.t.Log(samples[i])
	}
	return samples
}
