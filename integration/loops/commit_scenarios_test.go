//go:build integration && linux

package loops

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/internal/e2e"
	"cordwood/integration/torture/workload"
)

// scenarioResult is the part of the JSON of bench commit --scenarios that the tests read.
type scenarioResult struct {
	Error              string
	Controller, Leader int
	FaultNodes         []int
	ToMillis           float64
	Rows               []scenarioRow
}

type scenarioRow struct {
	Topic                 string
	Records, Acknowledged int
	Lost                  *int
	StoredBytes           int64
	LongestOutage         struct {
		Millis  float64
		Resumed bool
	}
}

// scenarioRun is a running bench commit --scenarios, with one scenario.
type scenarioRun struct {
	t       *testing.T
	cmd     *exec.Cmd
	tmp     string
	stdout  bytes.Buffer
	stderr  *bufio.Reader
	brokers []string
	began   time.Time // shortly before the first record
}

// startScenario returns when the scenario's topics exist, about a second before its fault.
func startScenario(t *testing.T, args string) *scenarioRun {
	r := &scenarioRun{t: t, tmp: t.TempDir(), cmd: e2e.At(t).Commandf("bench commit -o json --scenarios %s", args)}
	r.cmd.Env = append(r.cmd.Env, "TMPDIR="+r.tmp)
	r.cmd.Stdout = &r.stdout
	stderr, err := r.cmd.StderrPipe()
	require.NoError(t, err)
	r.stderr = bufio.NewReader(stderr)
	require.NoError(t, r.cmd.Start())
	if !r.nextCluster() {
		t.Fatalf("no cluster was started: exit code %d\n%s", r.wait(), &r.stdout)
	}
	return r
}

// nextCluster reads the progress until a cluster is announced. A scenario starts over if the preparation of its fault fails.
func (r *scenarioRun) nextCluster() bool {
	for {
		line, err := r.stderr.ReadString('\n')
		if err != nil {
			require.ErrorIs(r.t, err, io.EOF)
			return false
		}
		r.t.Log(strings.TrimSpace(line))
		if list, ok := strings.CutPrefix(strings.TrimSpace(line), "brokers "); ok {
			r.brokers, r.began = strings.Split(list, ","), time.Now()
			return true
		}
	}
}

// wait returns the exit code.
func (r *scenarioRun) wait() int {
	rest, err := io.ReadAll(r.stderr)
	require.NoError(r.t, err)
	r.t.Logf("%s", rest)
	err = r.cmd.Wait()
	require.NotNil(r.t, r.cmd.ProcessState, err)
	return r.cmd.ProcessState.ExitCode()
}

func (r *scenarioRun) result() scenarioResult {
	var report struct{ Scenarios []scenarioResult }
	require.NoError(r.t, json.Unmarshal(r.stdout.Bytes(), &report), r.stdout.String())
	require.Len(r.t, report.Scenarios, 1)
	return report.Scenarios[0]
}

// keptRecords is what the nodes' disks hold of a topic after a run with --keep.
type keptRecords struct {
	benchKeys, witnessIDs map[string]bool
	segmentBytes          int64
}

func (r *scenarioRun) kept(topic string) keptRecords {
	kept := keptRecords{benchKeys: map[string]bool{}, witnessIDs: map[string]bool{}}
	segments, err := filepath.Glob(filepath.Join(r.tmp, "*", "*", "n?", "data", topic+"-0", "*.log"))
	require.NoError(r.t, err)
	require.NotEmpty(r.t, segments)
	for _, segment := range segments {
		kept.segmentBytes += int64(len(e2e.ReadFile(r.t, segment)))
		// The nodes were killed, so the dump may end at a partial batch, with an error.
		for line := range strings.Lines(e2e.At(r.t).CLI("log", "dump", "--records", "-o", "json", segment).Stdout) {
			var record struct{ Key, Value string }
			require.NoError(r.t, json.Unmarshal([]byte(line), &record))
			if strings.HasPrefix(record.Key, "bench-") {
				kept.benchKeys[record.Key] = true
			}
			if strings.HasPrefix(record.Value, "witness-") {
				kept.witnessIDs[strings.TrimSpace(record.Value)] = true
			}
		}
	}
	return kept
}

// witness is an independent producer on one of a scenario's topics.
type witness struct {
	writer *workload.Writer

	mu    sync.Mutex // guards the fields below
	ids   []string
	times []time.Time
}

func startWitness(t *testing.T, brokers []string, topic string) *witness {
	w := &witness{}
	opt := workload.WriterOptions{Seeds: brokers, Topic: topic, Tag: "witness", File: filepath.Join(t.TempDir(), "acked"), Rate: 100,
		Client: []kgo.Opt{kgo.UnknownTopicRetries(-1)},
		Acked: func(_ int32, _ int64, id string, _ time.Duration) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.ids = append(w.ids, id)
			w.times = append(w.times, time.Now())
		}}
	if strings.HasPrefix(topic, "acks1") {
		opt.Client = append(opt.Client, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	}
	var err error
	w.writer, err = workload.StartWriter(opt)
	require.NoError(t, err)
	return w
}

// outage returns the longest time between two acknowledgements that began before the repair, and the time of the last one.
func (w *witness) outage(repair time.Time) (longest time.Duration, last time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, at := range w.times {
		if !last.IsZero() && last.Before(repair) {
			longest = max(longest, at.Sub(last))
		}
		last = at
	}
	return longest, last
}

func (w *witness) lost(kept keptRecords) (n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, id := range w.ids {
		if !kept.witnessIDs[id] {
			n++
		}
	}
	return n
}

// scenarioOutcome is what a fault must do to a topic.
type scenarioOutcome struct {
	stalls  bool // for more than two seconds
	pauses  bool // for more than half a second
	stops   bool // permanently
	mayLose bool // it does if it acknowledges a record that the surviving replica lacks, which depends on timing
	offline bool
}

// TestScenariosAgreeWithAnIndependentClient writes to the topics of a running scenario with producers of its own. The table must show
// the outages and losses that those saw, and exactly the records that are missing from the disks.
func TestScenariosAgreeWithAnIndependentClient(t *testing.T) {
	e2e.OptIn(t, "commit-scenarios")
	e2e.Parallel(t)
	const acksOne, quorum, isr = "acks1-r3-min2", "quorum-r3-min2", "isr-r3-min2"
	for name, outcomes := range map[string]map[string]scenarioOutcome{
		"hung-follower":          {acksOne: {}, quorum: {}, isr: {stalls: true}},
		"stalling-disk":          {acksOne: {}, quorum: {}, isr: {pauses: true}},
		"two-disks-lost":         {acksOne: {mayLose: true}, quorum: {stalls: true, mayLose: true}, isr: {stalls: true}},
		"no-controller-one-down": {acksOne: {}, quorum: {}, isr: {stalls: true}},
		// The two lost disks are a majority of three, so they may hold the only copies of the last acknowledged records.
		"five-two-lost": {
			"quorum-r5-min3": {}, quorum: {stops: true, offline: true, mayLose: true}, isr: {stops: true}, "isr-r3-min1": {},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := startScenario(t, name+" --keep --duration 8s --rate 100/s --size 100")
			witnesses := map[string]*witness{}
			for running := true; running; {
				for topic := range outcomes {
					witnesses[topic] = startWitness(t, r.brokers, topic)
				}
				running = r.nextCluster()
				for _, w := range witnesses {
					_ = w.writer.Stop(0) // the cluster is gone, so the last records fail
				}
			}
			code := r.wait()
			result := r.result()
			require.Empty(t, result.Error)
			require.Zero(t, code)
			require.Equal(t, strings.HasPrefix(name, "no-controller"), slices.Contains(result.FaultNodes, result.Controller))
			require.Len(t, result.Rows, len(outcomes))
			repair := r.began.Add(time.Duration(result.ToMillis) * time.Millisecond)
			var reported, witnessed int
			for _, row := range result.Rows {
				kept := r.kept(row.Topic)
				requireSameOutage(t, row, outcomes[row.Topic], witnesses[row.Topic], repair)
				requireSameLoss(t, row, outcomes[row.Topic], witnesses[row.Topic], kept)
				if row.Lost != nil { // an unknown loss agrees with any count
					reported += *row.Lost
					witnessed += witnesses[row.Topic].lost(kept)
				}
			}
			require.Equal(t, outcomes[acksOne].mayLose, witnessed > 0, "the witnesses lost %d records", witnessed)
			require.Equal(t, witnessed > 0, reported > 0, "the table has %d lost records", reported)
		})
	}
}

func requireSameOutage(t *testing.T, row scenarioRow, want scenarioOutcome, w *witness, repair time.Time) {
	const tolerance = 1500 // milliseconds; the stalls under test last four seconds or more
	outage, lastAck := w.outage(repair)
	t.Logf("%s: outage %+v, witness %s", row.Topic, row.LongestOutage, outage)
	require.Equal(t, !want.stops, row.LongestOutage.Resumed, row.Topic)
	if want.stops {
		require.True(t, lastAck.Before(repair.Add(-2*time.Second)), "%s acknowledged the witness's records", row.Topic)
		return
	}
	require.InDelta(t, outage.Milliseconds(), row.LongestOutage.Millis, tolerance, row.Topic)
	if want.pauses {
		require.Greater(t, row.LongestOutage.Millis, 500.0, row.Topic)
		require.Greater(t, outage, 500*time.Millisecond, row.Topic)
	}
	if want.stalls {
		require.Greater(t, row.LongestOutage.Millis, 2000.0, row.Topic)
	}
}

func requireSameLoss(t *testing.T, row scenarioRow, want scenarioOutcome, w *witness, kept keptRecords) {
	require.True(t, want.mayLose || w.lost(kept) == 0, "%s lost %d of the witness's records", row.Topic, w.lost(kept))
	// The witness writes on after the measurement, and its records are small.
	require.InEpsilon(t, kept.segmentBytes, row.StoredBytes, 0.25, row.Topic)
	if want.offline {
		require.Nil(t, row.Lost, "%s has no leader, so its loss is unknown", row.Topic)
		return
	}
	if want.stops { // whether the new leader can serve the last records depends on its high watermark
		require.True(t, row.Lost == nil || *row.Lost == 0, row.Topic)
		return
	}
	require.NotNil(t, row.Lost, row.Topic)
	t.Logf("%s: lost %d, witness %d", row.Topic, *row.Lost, w.lost(kept))
	require.Equal(t, row.Records, row.Acknowledged, row.Topic)
	require.Equal(t, row.Records-len(kept.benchKeys), *row.Lost, row.Topic)
	require.True(t, want.mayLose || *row.Lost == 0, row.Topic)
}

// TestScenariosRejectAFaultWithoutEffect resumes the follower that should hang.
func TestScenariosRejectAFaultWithoutEffect(t *testing.T) {
	e2e.OptIn(t, "commit-scenarios")
	e2e.Parallel(t)
	r := startScenario(t, "hung-follower --duration 8s --rate 50/s")
	require.NoError(t, syscall.Kill(r.awaitFrozen(), syscall.SIGCONT))
	require.Equal(t, 8, r.wait())
	result := r.result()
	// The second error comes if the node is resumed before the run has seen it stop.
	require.Regexp(t, "should be frozen, but a request to it did not time out|still runs 5s after SIGSTOP", result.Error)
	require.Empty(t, result.Rows)
}

// TestScenariosLeaveNothingAfterAnInterrupt interrupts a run while a node is frozen.
func TestScenariosLeaveNothingAfterAnInterrupt(t *testing.T) {
	e2e.OptIn(t, "commit-scenarios")
	e2e.Parallel(t)
	r := startScenario(t, "hung-follower --duration 60s --rate 50/s")
	r.awaitFrozen()
	require.NoError(t, r.cmd.Process.Signal(syscall.SIGINT))
	require.Equal(t, 130, r.wait())
	require.Empty(t, r.stdout.String())
	require.Empty(t, r.nodeStates())
	left, err := os.ReadDir(r.tmp)
	require.NoError(t, err)
	require.Empty(t, left)
}

// awaitFrozen returns the process id of the node that the run freezes.
func (r *scenarioRun) awaitFrozen() (frozen int) {
	e2e.Await(r.t, e2e.LongWait, "a node is frozen", func() error {
		states := r.nodeStates()
		if left, err := os.ReadDir(r.tmp); err == nil && len(left) == 0 {
			r.t.Fatalf("the run ended before a frozen node was seen: exit code %d\n%s", r.wait(), &r.stdout)
		}
		for pid, state := range states {
			if state == "T" {
				frozen = pid
			}
		}
		return e2e.Check(frozen != 0, states)
	})
	return frozen
}

// nodeStates returns the state letter of each of the run's nodes, by process id. Their command lines name the run's directory.
func (r *scenarioRun) nodeStates() map[int]string {
	states := map[int]string{}
	commands, err := filepath.Glob("/proc/[0-9]*/cmdline")
	require.NoError(r.t, err)
	for _, path := range commands {
		command, err := os.ReadFile(path)
		if err != nil || !bytes.Contains(command, []byte(r.tmp+"/")) {
			continue
		}
		stat, err := os.ReadFile(filepath.Join(filepath.Dir(path), "stat"))
		if err != nil {
			continue // it has exited
		}
		pid, err := strconv.Atoi(filepath.Base(filepath.Dir(path)))
		require.NoError(r.t, err)
		_, fields, _ := strings.Cut(string(stat), ") ")
		states[pid] = fields[:1]
	}
	return states
}
