package nemesis

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/integration/harness"
	"cordwood/transport/client"
)

func TestChecksRejectFaultsThatTheHarnessCannotInject(t *testing.T) {
	p := NewProcesses(&harness.Cluster{Nodes: []*harness.Node{{ID: 1}, {ID: 2}, {ID: 3}}})
	require.Nil(t, p.Edges())
	require.Nil(t, p.Disks(), "no dev_mode")
	s := NewSite(p, Options{})
	for _, k := range Kinds() {
		n, err := s.Nemesis(k.Name)
		require.NoError(t, err)
		if k.Class == "network" || k.Class == "disk" || k.Class == "clock" || k.Class == StoreClass || k.Name == "wipe" {
			require.ErrorIs(t, n.Check(), ErrCannot, k.Name)
		}
	}
	p.c.Dev = true
	require.NotNil(t, p.Disks())
	require.Error(t, p.Kill(t.Context(), 4))
	_, err := p.View(t.Context())
	require.ErrorIs(t, err, errNoResponse)
}

func TestPartitionIsSettledOnceAllReplicasAreInSyncAndCertified(t *testing.T) {
	nodes := []int{1, 2, 3}
	unsettled := func(change func(*client.Partition)) error {
		p := client.Partition{
			Topic: "t", Number: 4, Leader: 2, Replicas: []int32{1, 2, 3}, ISR: []int32{1, 2, 3},
			Info: metadata.PartitionInfo{Rule: metadata.RuleISR, Trusted: []int32{3, 1, 2}},
		}
		change(&p)
		return View{Nodes: []Member{{ID: 1}, {ID: 2}, {ID: 3}}, Partitions: []Partition{partitionOf(&p, false)}}.Unsettled(nodes)
	}
	require.NoError(t, unsettled(func(*client.Partition) {}))
	require.NoError(t, unsettled(func(p *client.Partition) { p.Info = metadata.PartitionInfo{} }), "another broker has no certificates")
	require.ErrorContains(t, unsettled(func(p *client.Partition) { p.Info.Trusted = []int32{1, 2} }), "node 3 is not certified in t/4")
	require.ErrorContains(t, unsettled(func(p *client.Partition) { p.Transition = client.Reassignment }), "a change of t/4 is in progress")
	require.ErrorContains(t, unsettled(func(p *client.Partition) { p.ISR = []int32{1, 2} }), "node 3 is not in sync in t/4")
	require.ErrorContains(t, unsettled(func(p *client.Partition) { p.Leader = metadata.NoNode }), "t/4 has no leader")

	require.ErrorContains(t, View{Nodes: []Member{{ID: 1}, {ID: 2, Fenced: true}, {ID: 3}}}.Unsettled(nodes), "node 2 is fenced")
	require.ErrorContains(t, View{Nodes: []Member{{ID: 1}, {ID: 2}}}.Unsettled(nodes), "node 3 is fenced")
}

func TestSettledWaitsForAWipedVoter(t *testing.T) {
	var w Whole
	v := View{Nodes: []Member{{ID: 1, Voter: true}, {ID: 2, Voter: true}}}
	require.NoError(t, w.unsettled(v, []int{1, 2}))
	v.Nodes[1].Voter = false
	require.ErrorContains(t, w.unsettled(v, []int{1, 2}), "1 of 2 nodes are Raft voters")
	v.Nodes[1].Voter = true
	require.NoError(t, w.unsettled(v, []int{1, 2}))
}

func TestOrderlyStopIsNotACrash(t *testing.T) {
	const stopped = `{"level":"ERROR","msg":"fatal error: this node stops"}` + "\n"
	require.False(t, Crashed(stopped+"error: raft: start: failed to load any existing snapshots"))
	require.True(t, Crashed(stopped+"fatal error: concurrent map writes"))
	require.True(t, Crashed("fatal error: out of memory"))
	require.True(t, Crashed(stopped+"panic: nil map"))
}
