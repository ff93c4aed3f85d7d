package sim

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
)

// The scenarios of the protocol, one test each. Nodes are A to E.
const (
	A int32 = 1 + iota
	B
	C
	D
	E
)

// runScenario runs a scenario in its own world. Then all faults stop, and the cluster must become complete again.
func runScenario(t *testing.T, s Setup, scenario func(t *testing.T, w *World)) {
	t.Helper()
	var w *World
	defer reportFault(t, &w)
	w = NewScripted(s)
	scenario(t, w)
	w.check()
	w.heal()
}

// reportFault, when deferred, turns a broken invariant into a test failure, and logs the trace of a failed test.
func reportFault(t *testing.T, w **World) {
	e := recover()
	f, fault := e.(Fault)
	if e != nil && !fault {
		panic(e)
	}
	if fault {
		t.Errorf("%s", f)
	}
	if t.Failed() && *w != nil {
		t.Logf("%s\n%s", strings.Join((*w).Trace(), "\n"), *w)
	}
}

// forEachRule runs a scenario under both rules, forEachDurability under both durabilities.
func forEachRule(t *testing.T, s Setup, scenario func(t *testing.T, w *World)) {
	for _, r := range []metadata.CommitRule{metadata.RuleISR, metadata.RuleQuorum} {
		t.Run(string(r), func(t *testing.T) {
			s.Rule = r
			runScenario(t, s, scenario)
		})
	}
}

func forEachDurability(t *testing.T, s Setup, scenario func(t *testing.T, w *World)) {
	for _, d := range []metadata.Durability{metadata.DurabilityMemory, metadata.DurabilityDisk} {
		t.Run(string(d), func(t *testing.T) {
			s.Durability = d
			runScenario(t, s, scenario)
		})
	}
}

// forEachRuleAndDurability runs a scenario under each rule with each durability. The expectations are the same.
func forEachRuleAndDurability(t *testing.T, s Setup, scenario func(t *testing.T, w *World)) {
	for _, r := range []metadata.CommitRule{metadata.RuleISR, metadata.RuleQuorum} {
		t.Run(string(r), func(t *testing.T) {
			s.Rule = r
			forEachDurability(t, s, scenario)
		})
	}
}

// produceCommitted writes batches to the leader and waits until all replicas have them.
func produceCommitted(t *testing.T, w *World, batches int) (all []*produceCall) {
	t.Helper()
	all = w.produceAcksAll(w.partitionState().Leader, batches)
	followers := w.running()
	w.replicateTo(followers...)
	for _, s := range all {
		require.True(t, s.acked())
	}
	return all
}

func recordIDsOf(all ...*produceCall) (recordIDs []int) {
	for _, s := range all {
		recordIDs = append(recordIDs, s.recordIDs...)
	}
	return recordIDs
}

// consumeAll returns what a consumer reads at a node.
func consumeAll(t *testing.T, w *World, id int32) []int {
	t.Helper()
	recordIDs, err := w.consume(id)
	require.NoError(t, err)
	return recordIDs
}

// requireNoUnsafeElection checks that there was no unsafe election.
func requireNoUnsafeElection(t *testing.T, w *World) {
	t.Helper()
	require.Zero(t, w.shadow.unsafeElections, "there was an unsafe election")
}

const acksAll = partition.AcksAll

// moveLeaderTo moves leadership without need: by the ISR rule to a node in sync, by the quorum rule to one that the voters elect.
func moveLeaderTo(t *testing.T, w *World, id int32, voters ...int32) {
	t.Helper()
	if w.partitionState().Rule.ElectBy() == metadata.RuleISR {
		require.NoError(t, w.electFromISR(id))
	} else {
		require.NoError(t, w.beginElection())
		require.NoError(t, w.electByQuorum(id, voters...))
	}
	w.applyMetadata()
}

// failover fences the leader and makes another node lead, elected by voters under the quorum rule.
func failover(t *testing.T, w *World, to int32, voters ...int32) {
	t.Helper()
	w.fenceNodes(w.partitionState().Leader)
	switch p := w.partitionState(); {
	case p.Rule.ElectBy() == metadata.RuleQuorum:
		require.NoError(t, w.electByQuorum(to, voters...))
	case p.Leader != to:
		require.NoError(t, w.electFromISR(to))
	}
	w.applyMetadata()
}

// requireOffline checks that nobody leads now, and that a safe election is still possible.
func requireOffline(t *testing.T, w *World) {
	t.Helper()
	require.Equal(t, metadata.NoNode, w.partitionState().Leader)
	require.Equal(t, metadata.Offline, w.image().Safety(w.partitionState()))
	requireNoUnsafeElection(t, w)
}
