package diagnosis

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/transport/dialect"
)

func TestHealthTakesTheLeadersVerdictOnAcksAll(t *testing.T) {
	type verdict = dialect.AcksAllFacts
	const (
		lagging   = "t/0: too few replicas keep up with leader 1, which rejects acks=all"
		estimated = "t/0: 2 in sync, min.acks is 3"
	)
	all, two, first := []int32{1, 2, 3}, []int32{1, 2}, map[string][]int32{"t": {0}}
	for name, c := range map[string]struct {
		isr, offline []int32
		minAcks      int
		missing      []metadata.Missing
		leaderSays   *verdict
		count        int
		details      []string
	}{
		"accepted":                     {isr: two, leaderSays: &verdict{}},
		"accepted despite the ISR":     {isr: two, minAcks: 3, leaderSays: &verdict{}},
		"rejected despite the ISR":     {isr: two, leaderSays: &verdict{Rejecting: first}, count: 1, details: []string{lagging}},
		"rejected for the ISR":         {isr: two, minAcks: 3, leaderSays: &verdict{Rejecting: first}, count: 1, details: []string{estimated}},
		"rejected for missing records": {isr: two, missing: []metadata.Missing{{Replica: 3}}, leaderSays: &verdict{Rejecting: first}},
		"an earlier release":           {isr: two, minAcks: 3, count: 1, details: []string{estimated}},
		"a dead member of the ISR": {isr: all, offline: []int32{3}, minAcks: 3, leaderSays: &verdict{},
			count: 1, details: []string{estimated}},
		"unlisted and estimated": {isr: two, minAcks: 3, leaderSays: &verdict{Unlisted: 1}, count: 1, details: []string{estimated}},
		"only counted": {isr: two, leaderSays: &verdict{Rejecting: first, Unlisted: 7},
			count: 8, details: []string{lagging, "node 1 rejects acks=all in 7 more partitions"}},
	} {
		p := Partition{Topic: "t", Leader: 1, Replicas: all, ISR: c.isr, Offline: c.offline}
		p.Info = metadata.PartitionInfo{Rule: metadata.RuleQuorum, MinISR: 2, AcksAllCopies: c.minAcks, Missing: c.missing}
		v := &View{Topics: []Topic{{Name: "t", Partitions: []Partition{p}}}}
		v.Nodes = []Node{{ID: 1, State: dialect.NodeAlive}, {ID: 2, State: dialect.NodeAlive}}
		leader, follower := sound(1, 0), sound(2, 0)
		leader.Writes.AcksAll, follower.Writes.AcksAll = c.leaderSays, &verdict{}
		var got Reason
		for _, r := range JudgeHealth(v, []NodeFacts{leader, follower}, nil).Reasons {
			if r.Kind == UnderMinISR {
				got = r
			}
		}
		require.Equal(t, c.count, got.Count, name)
		require.Equal(t, c.details, got.Details, name)
	}
}
