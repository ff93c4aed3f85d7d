//go:build integration && linux

package loops

import (
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	fsmledger "cordwood/fsm/ledger"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

const leakSettings = "groups: { initial_rebalance_delay: 0s }\n"

// leakPace is how hard an application leaks.
type leakPace struct {
	workers int           // each has one request in progress
	round   time.Duration // how long they go on before the test looks at the cluster, unless they get errors
}

var usualPace = leakPace{workers: 16, round: time.Second}

// leakStage is a cluster with one application that leaks.
type leakStage struct {
	t        *testing.T
	c        *e2e.Cluster
	culprits []*kgo.Client // several, because a connection has one request of a group or an id in progress
	pace     leakPace
	topic    kmsg.MetadataResponseTopic
	created  atomic.Int64 // the number in the latest name
	// idPadding lengthens each transactional id by so many digits, so that fewer of them reach the limit.
	idPadding int
	// expectedReasons are the kinds of unhealthiness that other faults may have left, and that say nothing about a leak.
	expectedReasons []string

	mu          sync.Mutex
	connections []net.Conn
}

func newLeakStage(t *testing.T, c *e2e.Cluster, configs ...string) *leakStage {
	c.CreateTopic(leakedTopic, leakPartitions, configs...)
	c.CreateTopic("orders", 3, configs...)
	s := &leakStage{t: t, c: c, topic: c.Metadata(leakedTopic)}
	t.Cleanup(s.closeConnections)
	s.setPace(usualPace)
	s.restartBystander() // creates the internal topics
	return s
}

func (s *leakStage) setPace(pace leakPace) {
	s.pace = pace
	for len(s.culprits) < pace.workers {
		k := s.c.Client(kgo.ClientID("job-4711"))
		require.NoError(s.t, k.Ping(s.t.Context()))
		s.culprits = append(s.culprits, k)
	}
}

func (s *leakStage) culprit(n int64) *kgo.Client { return s.culprits[n%int64(s.pace.workers)] }

// smallBudget starts a cluster whose limit a leak reaches within seconds.
func smallBudget(t *testing.T, nodes int, configs ...string) *leakStage {
	c := e2e.Start(t, nodes, harness.Options{Settings: leakSettings + "topics: { internal_partitions: 6 }"})
	s := newLeakStage(t, c, configs...)
	s.setBudget(10 << 20)
	return s
}

func (s *leakStage) setBudget(bytes int) {
	s.c.CLIf("cluster config limits.state_bytes=%d", bytes).RequireExit(0)
	e2e.AwaitEqual(s.t, float64(bytes*len(s.c.Nodes)), func() float64 { return s.c.MetricSum("cordwood_state_budget_bytes") })
}

func (s *leakStage) refusals(kind fsmledger.Kind) (sum float64) {
	for _, n := range s.c.Answering() {
		sum += e2e.Metric(s.t, n, fmt.Sprintf("cordwood_state_refusals_total{kind=%q}", kind))
	}
	return sum
}

// run leaks until no node takes more: two rounds in a row, two seconds apart, have only been refused. Admitted claims have expired by then.
func (s *leakStage) run(l leak) {
	ctx, progressed := e2e.Context(s.t, 10*time.Minute), time.Now()
	for refusedRounds := 0; refusedRounds < 2; {
		s.topic = s.c.Metadata(leakedTopic) // its leaders may have moved
		before := s.refusals(l.holder.Kind)
		admitted, lastErr := s.round(ctx, l)
		require.NoError(s.t, ctx.Err(), "the leak was not stopped; last error: %v", lastErr)
		require.Len(s.t, s.c.Answering(), len(s.c.Nodes), "a node has exited")
		if admitted > 0 || lastErr == nil {
			progressed = time.Now()
		}
		require.Less(s.t, time.Since(progressed), time.Minute, "the leak keeps failing: %v", lastErr)
		replaces := l.holder.Kind == fsmledger.Connections
		if s.refusals(l.holder.Kind) == before || admitted > 0 && !replaces {
			refusedRounds = 0
			continue
		}
		refusedRounds++
		if refusedRounds == 1 {
			time.Sleep(2 * fsmledger.TickInterval)
		}
	}
}

// round takes steps from several goroutines, at the stage's pace.
func (s *leakStage) round(ctx context.Context, l leak) (admitted int, lastErr error) {
	const leastSteps = 3
	var mu sync.Mutex
	var running sync.WaitGroup
	end := time.Now().Add(s.pace.round)
	for range s.pace.workers {
		running.Go(func() {
			for steps, err := 0, error(nil); steps < leastSteps || err == nil && time.Now().Before(end); steps++ {
				err = l.step(s, ctx, s.created.Add(1))
				mu.Lock()
				if err == nil {
					admitted++
				} else if !errors.Is(err, errRefused) {
					lastErr = err
				}
				mu.Unlock()
			}
		})
	}
	running.Wait()
	return admitted, lastErr
}

// restartBystander runs another application from its start, at the culprit's address and also on its topic. It creates state of every
// kind. It returns its longest wait.
func (s *leakStage) restartBystander() (longest time.Duration) {
	ctx, run := e2e.Context(s.t, time.Minute), s.created.Add(1)
	name := fmt.Sprint("billing-", run)
	timed := func(what string, step func() error) {
		began := time.Now()
		require.NoError(s.t, step(), "the bystander %s", what)
		longest = max(longest, time.Since(began))
	}
	id := kgo.ClientID("billing")
	producer := s.c.ManualClient(id)
	defer producer.Close()
	timed("produces", func() error {
		return producer.ProduceSync(ctx, &kgo.Record{Topic: "orders"}, &kgo.Record{Topic: leakedTopic, Partition: 7}).FirstErr()
	})
	timed("creates a topic", func() error {
		_, err := kadm.NewClient(producer).CreateTopic(ctx, 1, -1, nil, name)
		return err
	})
	transactional := s.c.ManualClient(id, kgo.TransactionalID(name))
	defer transactional.Close()
	timed("commits a transaction", func() error {
		return errors.Join(transactional.BeginTransaction(), transactional.ProduceSync(ctx, &kgo.Record{Topic: leakedTopic}).FirstErr(),
			transactional.EndTransaction(ctx, kgo.TryCommit))
	})
	consumer := s.c.ManualClient(id, kgo.ConsumerGroup(name), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	defer consumer.Close()
	timed("consumes", func() error {
		return errors.Join(consumer.PollFetches(ctx).Err(), consumer.CommitUncommittedOffsets(ctx))
	})
	if len(s.c.RegistryURLs()) > 0 {
		e2e.Await(s.t, time.Minute, "the bystander registers a schema", func() error { return s.register(ctx, name, run, "") })
	}
	return longest
}

type leakHealth struct {
	Reasons, Warnings, Notices []client.Reason
	Holders                    []client.Holder
}

func healthOfLeaks(c *e2e.Cluster, args ...string) (h leakHealth) {
	c.CLI(append([]string{"health", "-o", "json"}, args...)...).DecodeJSON(&h)
	return h
}

func detailsOf(reasons []client.Reason, kind string) []string {
	if i := slices.IndexFunc(reasons, func(r client.Reason) bool { return r.Kind == kind }); i >= 0 {
		return reasons[i].Details
	}
	return nil
}

func (s *leakStage) unexpectedReasons(h leakHealth) []client.Reason {
	return slices.DeleteFunc(slices.Clone(h.Reasons), func(r client.Reason) bool { return slices.Contains(s.expectedReasons, r.Kind) })
}

// holder returns the largest one, once every node has reported: only some know its clients.
func (s *leakStage) holder() client.Holder {
	return e2e.AwaitValue(s.t, time.Minute, "a holder", func() leakHealth { return healthOfLeaks(s.c) },
		func(h leakHealth) bool { return len(h.Holders) > 0 && detailsOf(h.Reasons, client.NodeQuiet) == nil }).Holders[0]
}

// requireNamed checks that health blames the leak, and nothing else.
func (s *leakStage) requireNamed(l leak) {
	h := e2e.AwaitValue(s.t, time.Minute, "the warning", func() leakHealth {
		if _, err := s.round(s.t.Context(), l); err != nil { // a refusal is reported only for a minute
			s.t.Log("the leak has another error:", err)
		}
		return healthOfLeaks(s.c)
	}, func(h leakHealth) bool {
		return len(s.unexpectedReasons(h)) == 0 && detailsOf(h.Warnings, "state-refused") != nil
	})
	require.Len(s.t, detailsOf(h.Warnings, "state-refused"), 1)
	require.Contains(s.t, detailsOf(h.Warnings, "state-refused")[0], strconv.Quote(l.holder.Name))
	require.Equal(s.t, l.holder, h.Holders[0].Holder)
	if l.holder.Kind != fsmledger.Subjects {
		require.Equal(s.t, []fsmledger.Client{{User: "ANONYMOUS", Pattern: leakingClient}}, h.Holders[0].Clients)
	}
}

// followRemedy applies it, after which the application can create state again.
func (s *leakStage) followRemedy(l leak) {
	l.remedy(s)
	s.awaitAdmission(l)
}

func (s *leakStage) awaitAdmission(l leak) {
	s.topic = s.c.Metadata(leakedTopic)
	e2e.Await(s.t, time.Minute, "the corrected application", func() error { return l.step(s, s.t.Context(), s.created.Add(1)) })
}

func TestLeakOfProducersStopsOnlyItsClient(t *testing.T) {
	e2e.Parallel(t)
	s := smallBudget(t, 3)
	known := s.c.ManualClient(kgo.ClientID("job-1"))
	e2e.SendBatch(t, known, leakedTopic, 0, "before")
	s.run(producerLeak)
	s.requireNamed(producerLeak)
	s.restartBystander()
	e2e.SendBatch(t, known, leakedTopic, 0, "a known producer of the culprit goes on")

	// The holdings are counted from the logs, so every node knows them after a restart.
	states := e2e.Metric(t, s.c.Node(1), `cordwood_limit_used{limit="limits.producer_states_max"}`)
	e2e.StopNodes(t, s.c.Node(1))
	e2e.StartNode(t, s.c.Node(1))
	e2e.Await(t, time.Minute, "the same holdings", func() error {
		held := e2e.Metric(t, s.c.Node(1), `cordwood_state_bytes{kind="producers"}`) / fsmledger.ProducerBytes
		return e2e.Check(states <= held && held < states*1.01, held, states)
	})
	// The restart has renewed the culprit's allowance on node 1, and the leak can use that up only while node 1 leads.
	awaitPreferredLeaders(t, s.c, leakedTopic)
	s.run(producerLeak)
	s.requireRecovery(fsmledger.Producers, s.franzProducer("pipelined"))
}

func TestLeakOfGroupsStopsOnlyItsClient(t *testing.T) {
	e2e.Parallel(t)
	s := smallBudget(t, 3, "commit.rule=quorum")
	s.c.CommitOffset("run-nightly", leakedTopic, 0)
	s.c.CommitOffset("run-0", "orders", 0)
	s.run(groupLeak)
	s.requireNamed(groupLeak)
	s.restartBystander()
	existing := kadm.Offsets{}
	for p := range int32(leakPartitions) {
		existing.AddOffset(leakedTopic, p, 0, -1)
	}
	require.NoError(t, kadm.NewClient(s.culprit(0)).CommitAllOffsets(e2e.Context(t, time.Minute), "run-0", existing), "an existing group")
	s.c.JoinGroup("run-0", "orders")

	statuses := func(args ...string) map[string]int {
		var view struct{ Groups []struct{ Status string } }
		s.c.CLI(append([]string{"group", "delete", "-o", "json", "--pattern", "run-*"}, args...)...).RequireExit(0).DecodeJSON(&view)
		counts := map[string]int{}
		for _, g := range view.Groups {
			counts[g.Status]++
		}
		return counts
	}
	recent := statuses("--idle", "1h", "--yes")
	require.Len(t, recent, 1, "all have committed within the hour")
	require.Equal(t, map[string]int{"skipped": 1, "planned": recent["skipped"] - 1}, statuses("--idle", "1ms", "--dry-run"))
	s.followRemedy(groupLeak)
	var left []string
	for _, name := range strings.Fields(s.c.CLI("group", "list", "-o", "name").RequireExit(0).Stdout) {
		if strings.HasPrefix(name, "run-") {
			left = append(left, name)
		}
	}
	require.ElementsMatch(t, []string{"run-0", "run-nightly", leakedName(s.created.Load())}, left)
}

// liveMemory returns a node's heap after a collection, and its stacks.
func liveMemory(t *testing.T, n *harness.Node) (bytes float64) {
	var profile []byte
	for range 2 { // pools are emptied by the second collection
		var err error
		profile, err = n.Get(t.Context(), "/debug/pprof/heap?gc=1&debug=1")
		require.NoError(t, err)
	}
	for _, field := range regexp.MustCompile(`(?m)^# (?:HeapAlloc|Stack) = (\d+)`).FindAllSubmatch(profile, -1) {
		value, err := strconv.ParseFloat(string(field[1]), 64)
		require.NoError(t, err)
		bytes += value
	}
	return bytes
}

// TestLeaks plays each leak on nodes with a memory limit and no other configuration. Every other one has the quorum rule, and one node with
// twice the memory.
func TestLeaks(t *testing.T) {
	e2e.OptIn(t, "leaks")
	for i, l := range leaks {
		t.Run(l.name, func(t *testing.T) {
			usual, larger := containers(t, 3, l.memory), containers(t, 3, l.memory<<(i%2))
			if usual == nil {
				t.Skip("this user may not make control groups")
			}
			c := e2e.Start(t, 3, harness.Options{
				Settings: leakSettings, Production: true, Pprof: true, Registry: l.holder.Kind == fsmledger.Subjects,
				Command: func(node int) []string { return [][]string{usual(node), usual(node), larger(node)}[node-1] },
			})
			playLeak(newLeakStage(t, c, "commit.rule="+[]string{"isr", "quorum"}[i%2]), l)
		})
	}
}

func playLeak(s *leakStage, l leak) {
	t, measured := s.t, s.c.Node(1)
	estimate := func() float64 {
		return e2e.Metric(t, measured, fmt.Sprintf("cordwood_state_bytes{kind=%q}", l.holder.Kind))
	}
	memoryBefore, estimateBefore := liveMemory(t, measured), estimate()
	writer := s.c.StartWriter("orders", "bystander", 50)
	began := time.Now()
	s.run(l)
	s.requireNamed(l)
	restart, gap := s.restartBystander(), writer.LongestGap(began)
	memory, estimated := liveMemory(t, measured)-memoryBefore, estimate()-estimateBefore
	t.Logf("stopped after %s at %d items; estimated %.0f MiB, measured %.0f MiB; the bystander waited %s, and %s at its restart",
		time.Since(began).Round(time.Second), s.holder().Items, estimated/(1<<20), memory/(1<<20), gap, restart)
	assert.Less(t, max(gap, restart), 2*time.Second)
	assert.Less(t, estimated, 0.75*e2e.Metric(t, measured, "cordwood_state_budget_bytes"), "one holder's part of the budget")
	assert.InDelta(t, 1, memory/estimated, 0.4, "the estimate")

	require.NoError(t, s.c.Node(2).Kill())
	e2e.AwaitFenced(t, measured, s.c.Node(2), time.Minute)
	s.restartBystander()
	e2e.StartNode(t, s.c.Node(2))
	e2e.Await(t, 3*time.Minute, "a healthy cluster", func() error { return e2e.Check(len(healthOfLeaks(s.c).Reasons) == 0, "unhealthy") })
	s.restartBystander()
	s.whileNodeOneLeadsAll(func() {
		if l.holder.Kind == fsmledger.Groups || l.holder.Kind == fsmledger.TransactionalIDs {
			e2e.AwaitValue(t, time.Minute, "the state of all coordinators", estimate, func(bytes float64) bool { return bytes > 2.5*estimated })
		}
		s.restartBystander()
		assert.Less(t, estimate(), e2e.Metric(t, measured, "cordwood_state_budget_bytes"))
	})
	require.Len(t, s.c.Answering(), 3, "a node has exited")
	s.c.StopAndVerify("orders", writer)
	require.Empty(t, writer.Errors())
	s.followRemedy(l)
}

// whileNodeOneLeadsAll has the effect of failures of the two other nodes in quick succession.
func (s *leakStage) whileNodeOneLeadsAll(check func()) {
	others := []int{2, 3}
	for _, node := range others {
		s.c.CLIf("node drain %d", node).RequireExit(0)
	}
	check()
	for _, node := range others {
		s.c.CLIf("node drain %d --cancel", node).RequireExit(0)
	}
}

func TestLeaksAreNotSeenInACrowd(t *testing.T) {
	e2e.OptIn(t, "leaks")
	limited := containers(t, 3, 2<<30)
	if limited == nil {
		t.Skip("this user may not make control groups")
	}
	s := newLeakStage(t, e2e.Start(t, 3, harness.Options{Settings: leakSettings, Production: true, Command: limited}))
	ctx, errs := e2e.Context(t, 3*time.Minute), make([]error, 900)
	var starting sync.WaitGroup
	for i := range errs {
		k := s.c.Client(kgo.ClientID(fmt.Sprint("web-", i)), kgo.ConsumerGroup(fmt.Sprint("cache-", i)), kgo.ConsumeTopics("orders"))
		starting.Go(func() {
			errs[i] = errors.Join(k.ProduceSync(ctx, &kgo.Record{Topic: leakedTopic}).FirstErr(), k.PollFetches(ctx).Err())
		})
	}
	starting.Wait()
	require.NoError(t, errors.Join(errs...))
	require.Empty(t, healthOfLeaks(s.c).Holders)
	for _, kind := range fsmledger.Kinds() {
		require.Zero(t, s.refusals(kind), kind)
	}
}

func TestHolderIsShownOnlyToThoseWhoMayDescribeAllOfIt(t *testing.T) {
	e2e.Parallel(t)
	opt := e2e.WithSASL(t)
	opt.Settings = "access: { mode: enforce, allow_everyone_if_no_acl_found: true }"
	c := e2e.Start(t, 1, opt)
	c.CLI("cluster", "config", "limits.state_bytes=3000000").RequireExit(0)
	c.CreateTopic("run-1", 100)
	c.CreateTopic("run-2", 100)
	s := &leakStage{t: t, c: c}
	require.Equal(t, holderLike(fsmledger.Topics), s.holder().Holder)
	require.EqualValues(t, 200, s.holder().Items)
	c.CLIf("health --exit-when-healthy --timeout 1m").RequireExit(0) // or health may name the topic that stays visible for another reason

	acl := kadm.NewACLs().Topics("run-2").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpDescribe).Deny("User:ANONYMOUS")
	_, err := c.KafkaAdmin().CreateACLs(t.Context(), acl)
	require.NoError(t, err)
	e2e.AwaitEqual(t, true, func() bool { return s.holder().Hidden })
	require.NotContains(t, c.CLI("health", "-o", "json").Stdout, "run-")
}

func TestRestoreThatFillsAHolderSwitchesToNaming(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 1, harness.Options{})
	c.CreateTopic("run-1", 100)
	backup := t.TempDir()
	c.CLI("backup", "create", backup).RequireExit(0)
	c.CLI("cluster", "config", "limits.state_bytes=1500000").RequireExit(0)
	refused := c.CLI("topic", "create", "run-2", "-p", "100")
	require.NotZero(t, refused.Code)
	require.Contains(t, refused.Stderr, `the topics named like "run-*" would take too much of a node's memory`)

	// The node has a tenth of the timeout to report its holders.
	restored := c.CLI("backup", "restore", backup, "--rename", "run-1=run-3", "-q", "--timeout", "2m").RequireExit(0)
	require.Contains(t, restored.Stderr, "this cluster now only names leaks; add memory, then run "+client.EnforceCommand)
	c.CLI("topic", "create", "run-2", "-p", "100").RequireExit(0)
}

func TestPreviousVersionsClusterOnlyNamesLeaks(t *testing.T) {
	e2e.OptIn(t, "mixed")
	c := e2e.Prepare(t, 1, harness.Options{})
	n := c.Node(1)
	n.Use(releases[len(releases)-1].build(t))
	c.StartAll(time.Minute)
	e2e.RestartAs(t, n, e2e.Binary(t))
	require.Contains(t, c.CLI("cluster", "upgrade").RequireExit(0).Stderr, client.EnforceCommand)
	c.CLI("cluster", "config", "limits.state_bytes=1000000").RequireExit(0)
	c.CreateTopic("run-1", 100)
	h := healthOfLeaks(c)
	require.Contains(t, detailsOf(h.Notices, "state-unenforced")[0], client.EnforceCommand)
	require.Contains(t, detailsOf(h.Notices, "state-growing")[0], `100 partitions of topics named like "run-*"`)

	c.CLI(strings.Fields(client.EnforceCommand)[1:]...).RequireExit(0)
	require.NotZero(t, c.CLI("topic", "create", "run-2", "-p", "100").Code)
	require.Empty(t, detailsOf(healthOfLeaks(c).Notices, "state-unenforced"))
}

func TestAutoCreationCountsForItsClientAtEveryNode(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 2, harness.Options{Settings: "topics: { auto_create: true, partitions: 2 }"})
	c.CLI("cluster", "config", "limits.state_bytes=2000000").RequireExit(0)
	forwarder, created := c.Others(c.Node(c.Info().Controller))[0], int64(0)
	autoCreate := func(k *kgo.Client) int16 {
		created++
		req := &kmsg.MetadataRequest{AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: new(leakedName(created))}}}
		resp, err := req.RequestWith(t.Context(), k.SeedBrokers()[0])
		require.NoError(t, err)
		return resp.Topics[0].ErrorCode
	}
	at := e2e.At(t, forwarder.External)
	culprit := at.Client(kgo.ClientID("job-4711"))
	for autoCreate(culprit) != kerr.PolicyViolation.Code {
		require.Less(t, created, int64(1000), "the leak was not stopped")
	}
	require.NotEqual(t, kerr.PolicyViolation.Code, autoCreate(at.Client(kgo.ClientID("billing"))))
	require.Equal(t, []fsmledger.Client{{User: "ANONYMOUS", Pattern: leakingClient}}, (&leakStage{t: t, c: c}).holder().Clients)
}
