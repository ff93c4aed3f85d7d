//go:build integration

package loops

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

const (
	commitTimeout = 20 * time.Second // if records are predicted to be safe
	stuckFor      = 5 * time.Second  // if not
	whatifNodes   = 5
	tailRecords   = 8
)

// TestWhatIfAgreesWithWhatHappens compares the predictions of topic safety with real kills. It puts topics of every kind into
// random states: paused replicas, records that they lack, records that only the leader has. It asks what happens to the records
// if some nodes are killed, kills them, and compares every range.
func TestWhatIfAgreesWithWhatHappens(t *testing.T) {
	e2e.Parallel(t)
	rng := e2e.Random(t)
	table := resultTable(t, "round", "topic", "min in sync", "replicas", "leader", "paused", "killed", "foretold", "happened",
		"committed again")
	c := e2e.Start(t, whatifNodes, harness.Options{RaftSettings: []string{fmt.Sprintf("voters: %d", whatifNodes)},
		ClusterSettings: []string{shortSession}})
	states := 0
	for round := range e2e.Rounds(1) {
		s := newState(t, c, rng, round)
		s.predict(t)
		s.kill(t)
		s.heal(t)
		for _, w := range s.topics {
			predicted, happened := w.fates(t, s)
			table.Add(round, w.name, w.min, list(s.replicas), s.leader.ID, list(ids(s.paused)), list(ids(s.killed)), strings.Join(predicted, " "),
				strings.Join(happened, " "), w.commits)
			require.Equal(t, predicted, happened, "%s (min.insync.replicas %d) with replicas %v, led by node %d, nodes %v paused and %v killed",
				w.name, w.min, s.replicas, s.leader.ID, ids(s.paused), ids(s.killed))
			states++
		}
	}
	t.Logf("%d states, foretold and seen alike", states)
}

// state is one random state of a cluster, with a topic of each kind on the same replicas.
type state struct {
	c        *e2e.Cluster
	replicas []int32
	leader   *harness.Node // of all topics
	paused   []*harness.Node
	killed   []*harness.Node
	topics   []*whatif
}

// whatif is one topic of a state.
type whatif struct {
	commitKind
	name      string
	min       int              // min.insync.replicas
	ids       map[int64]string // by offset, as written
	ends      map[int32]int64  // log ends by replica, before the kill
	predicted []safetyRange
	commits   bool // it accepted a record with acks=all after the kill
	left      map[int64]string
}

func newState(t *testing.T, c *e2e.Cluster, rng *rand.Rand, round int) *state {
	t.Helper()
	s := &state{c: c}
	for _, i := range rng.Perm(whatifNodes)[:3] {
		s.replicas = append(s.replicas, int32(i+1))
	}
	s.leader = c.Node(int(s.replicas[0]))
	for _, k := range commitKinds {
		s.topics = append(s.topics, &whatif{commitKind: k, name: fmt.Sprintf("w%d-%s", round, k.name()), min: 1 + rng.IntN(3),
			ids: map[int64]string{}, ends: map[int32]int64{}})
	}
	for _, w := range s.topics {
		c.CreateTopicOn(w.name, [][]int32{s.replicas}, append(w.settings(), fmt.Sprintf("min.insync.replicas=%d", w.min))...)
	}
	for _, w := range s.topics {
		e2e.AwaitPartitions(t, s.leader, w.name, 30*time.Second, "led by its first replica, in sync and trusted", func(v client.Partition) bool {
			return int(v.Leader) == s.leader.ID && len(v.ISR) == 3 && len(v.Untrusted()) == 0
		})
		s.produce(t, w, kgo.AllISRAcks(), 20+rng.IntN(30))
		s.level(t, w)
	}

	// Pause no follower, one that then misses committed records, or both, so that only the leader has the newest records.
	followers := []*harness.Node{c.Node(int(s.replicas[1])), c.Node(int(s.replicas[2]))}
	switch rng.IntN(4) {
	case 0:
	case 1, 2:
		s.paused = followers[rng.IntN(2):][:1]
	case 3:
		s.paused = followers
	}
	for _, n := range s.paused {
		require.NoError(t, n.Pause()) // it has caught up and no request is open
	}
	if len(s.paused) == 2 {
		for _, w := range s.topics {
			s.produce(t, w, kgo.LeaderAck(), tailRecords)
		}
	}
	for _, n := range s.paused {
		e2e.AwaitFenced(t, s.leader, n, 30*time.Second)
	}
	if len(s.paused) == 1 {
		for _, w := range s.topics {
			acks := kgo.LeaderAck()
			if s.committing(w) {
				acks = kgo.AllISRAcks()
			}
			s.produce(t, w, acks, tailRecords+rng.IntN(20))
		}
	}

	for _, w := range s.topics {
		s.level(t, w)
	}

	// Kill some of the live replicas, and sometimes a node without replicas.
	alive := slices.DeleteFunc(slices.Clone(s.replicas), func(id int32) bool { return !c.Node(int(id)).Answers() })
	rng.Shuffle(len(alive), func(i, j int) { alive[i], alive[j] = alive[j], alive[i] })
	for _, id := range alive[:1+rng.IntN(len(alive))] {
		s.killed = append(s.killed, c.Node(int(id)))
	}
	if rng.IntN(4) == 0 {
		for _, n := range c.Nodes {
			if !slices.Contains(s.replicas, int32(n.ID)) {
				s.killed = append(s.killed, n)
				break
			}
		}
	}
	return s
}

func (s *state) client(t *testing.T, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	return s.c.Client(append([]kgo.Opt{kgo.DialTimeout(time.Second), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(50 * time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond })}, opts...)...)
}

// produce writes n records and remembers their offsets.
func (s *state) produce(t *testing.T, w *whatif, acks kgo.Acks, n int) {
	t.Helper()
	client := s.client(t, kgo.RequiredAcks(acks), kgo.DisableIdempotentWrite(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer client.Close()
	ctx := e2e.Context(t, 30*time.Second)
	for range n { // one batch each, so that a range can end anywhere
		id := fmt.Sprintf("%s-%d", w.name, len(w.ids))
		r, err := client.ProduceSync(ctx, &kgo.Record{Topic: w.name, Value: []byte(id)}).First()
		require.NoError(t, err, w.name)
		require.NotContains(t, w.ids, r.Offset)
		w.ids[r.Offset] = id
	}
}

// level waits until all live replicas have caught up and everything that can be committed is, and remembers the log ends. Those
// of paused nodes stay as they were.
func (s *state) level(t *testing.T, w *whatif) {
	t.Helper()
	e2e.Await(t, 20*time.Second, "the replicas of "+w.name+" that go on are level", func() error {
		level := true
		for _, id := range s.replicas {
			if n := s.c.Node(int(id)); n.Answers() {
				w.ends[id] = int64(e2e.Metric(t, n, fmt.Sprintf(`cordwood_partition_log_end_offset{partition="0",topic="%s"}`, w.name)))
				level = level && w.ends[id] == w.ends[s.replicas[0]]
			}
		}
		if !level || !s.committing(w) {
			return e2e.Check(level, w.ends)
		}
		committed := int64(e2e.Metric(t, s.leader, fmt.Sprintf(`cordwood_partition_high_watermark{partition="0",topic="%s"}`, w.name)))
		return e2e.Check(committed == w.ends[s.replicas[0]], committed, w.ends)
	})
}

// committing reports whether the live replicas are enough for a commit.
func (s *state) committing(w *whatif) bool {
	need := w.min
	if w.rule == "quorum" {
		need = max(need, len(s.replicas)/2+1)
	}
	return len(s.replicas)-len(s.paused) >= need
}

// predict requests the safety prediction for the records, and checks the current state that it reports.
func (s *state) predict(t *testing.T) {
	t.Helper()
	for _, w := range s.topics {
		p := safety(t, s.c, w.name, ids(s.killed)...)
		require.Len(t, p, 1)
		require.Equal(t, s.leader.ID, p[0].Leader)
		require.Equal(t, w.rule, p[0].Rule)
		w.predicted = p[0].Ranges
		at := int64(0)
		for _, r := range w.predicted {
			require.Equal(t, at, r.From, "ranges follow each other: %+v", w.predicted)
			require.Equal(t, r.End <= p[0].HighWatermark, r.Acknowledged, "%+v below %d", r, p[0].HighWatermark)
			for _, id := range r.Holders {
				require.GreaterOrEqual(t, w.ends[id], r.End, "node %d is said to have %s up to %d", id, w.name, r.End)
			}
			at = r.End
		}
		require.Equal(t, w.ends[s.replicas[0]], at, "ranges reach the leader's end: %+v", w.predicted)
	}
}

// kill kills the nodes, and finds out which topics accept records again.
func (s *state) kill(t *testing.T) {
	t.Helper()
	require.NoError(t, s.c.Kill(s.killed...))
	alive := s.c.Answering()
	if len(alive) > whatifNodes/2 { // otherwise there is no controller
		for _, n := range s.killed {
			e2e.AwaitFenced(t, alive[0], n, 30*time.Second)
		}
	}
	errs := make([]error, len(s.topics))
	var wg sync.WaitGroup
	for i, w := range s.topics {
		limit := stuckFor
		if slices.ContainsFunc(w.predicted, func(r safetyRange) bool { return r.IfDown == "safe" }) {
			limit = commitTimeout
		}
		client := s.client(t, kgo.RequiredAcks(kgo.AllISRAcks()), kgo.DisableIdempotentWrite(), kgo.ProduceRequestTimeout(limit))
		wg.Go(func() {
			defer client.Close()
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			errs[i] = client.ProduceSync(ctx, &kgo.Record{Topic: w.name, Value: []byte("probe")}).FirstErr()
		})
	}
	wg.Wait()
	for i, w := range s.topics {
		w.commits = errs[i] == nil
	}
}

// heal restarts all nodes and reads the remaining records.
func (s *state) heal(t *testing.T) {
	t.Helper()
	for _, n := range s.paused {
		require.NoError(t, n.Resume())
	}
	s.c.StartAll(60 * time.Second)
	for _, w := range s.topics {
		e2e.AwaitPartitions(t, s.c.Nodes[0], w.name, 60*time.Second, "led, all in sync and trusted", func(v client.Partition) bool {
			return v.Leader >= 0 && len(v.ISR) == 3 && len(v.Untrusted()) == 0
		})
		w.left = s.read(t, w.name)
	}
}

// read returns the values of a topic's only partition by offset.
func (s *state) read(t *testing.T, topic string) map[int64]string {
	t.Helper()
	ctx := e2e.Context(t, 30*time.Second)
	client := s.client(t, kgo.KeepControlRecords(),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
	defer client.Close()
	var ends kadm.ListedOffsets
	e2e.Await(t, 30*time.Second, "the end of "+topic+": a new leader does not know it at once", func() error {
		var err error
		ends, err = kadm.NewClient(client).ListEndOffsets(ctx, topic)
		require.NoError(t, err)
		return e2e.Check(!errors.Is(ends.Error(), kerr.OffsetNotAvailable), ends)
	})
	require.NoError(t, ends.Error())
	end, ok := ends.Lookup(topic, 0)
	require.True(t, ok)
	out := map[int64]string{}
	for last := int64(-1); last < end.Offset-1; {
		fetches := client.PollFetches(ctx)
		require.NoError(t, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) {
			last = r.Offset
			if !r.Attrs.IsControl() {
				out[r.Offset] = string(r.Value)
			}
		})
	}
	return out
}

// fates returns the predicted and the actual fate of each range.
func (w *whatif) fates(t *testing.T, s *state) (predicted, happened []string) {
	t.Helper()
	for _, r := range w.predicted {
		there, kept := 0, 0
		for offset, id := range w.ids {
			if offset >= r.From && offset < r.End {
				there++
				if w.left[offset] == id {
					kept++
				}
			}
		}
		if r.Acknowledged {
			require.Equal(t, there, kept, "%s lost acknowledged records of %d to %d", w.name, r.From, r.End)
		}
		held := slices.ContainsFunc(s.replicas, func(id int32) bool { return !slices.Contains(ids(s.killed), id) && w.ends[id] >= r.End })
		fate := "offline"
		switch {
		case w.commits && kept == there:
			fate = "safe"
		case w.commits, !held:
			fate = "lost"
		}
		predicted = append(predicted, fmt.Sprintf("%d..%d:%s", r.From, r.End-1, r.IfDown))
		happened = append(happened, fmt.Sprintf("%d..%d:%s", r.From, r.End-1, fate))
	}
	return predicted, happened
}

// safetyInfo is one partition of `cordwood topic safety`.
type safetyInfo struct {
	Partition     int
	Rule          string
	Leader        int
	HighWatermark int64
	Replicas      []struct {
		ID              int
		LogEnd, Flushed int64
		Trusted, InSync bool
	}
	Ranges []safetyRange
}

type safetyRange struct {
	From, End       int64 // End is exclusive
	Holders, OnDisk []int32
	Acknowledged    bool
	IfDown          string
}

// safety asks which records survive if some nodes die; ifDown may be empty.
func safety(t *testing.T, c *e2e.Cluster, topic string, ifDown ...int32) []safetyInfo {
	t.Helper()
	args := []string{"topic", "safety", topic, "-o", "json"}
	if len(ifDown) > 0 {
		args = append(args, "--if-down", list(ifDown))
	}
	var s struct{ Partitions []safetyInfo }
	c.CLI(args...).RequireExit(0).DecodeJSON(&s)
	require.NotEmpty(t, s.Partitions)
	return s.Partitions
}
