package diagnosis

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/transport/dialect"
)

// evenCluster has four nodes that each lead 20 partitions and store 10 GiB.
func evenCluster() (*View, []NodeFacts) {
	v := &View{Cluster{Controller: 1}, []Topic{{Name: "orders", Partitions: []Partition{
		testPartition(0, 1, metadata.RuleISR, []int32{1, 2, 3}, nil),
	}}}}
	var facts []NodeFacts
	for id := int32(1); id <= 4; id++ {
		v.Nodes = append(v.Nodes, Node{ID: id, State: dialect.NodeAlive, Leaders: 20})
		f := sound(id, 0)
		f.Free, f.Total = 200<<30, 400<<30
		f.Logs = &dialect.LogSizes{Total: 10 << 30, Largest: 1 << 30}
		facts = append(facts, f)
	}
	return v, facts
}

func TestSkewIsAWarning(t *testing.T) {
	leaders := func(counts ...int) func(*View, []NodeFacts) {
		return func(v *View, _ []NodeFacts) {
			for i, n := range counts {
				v.Nodes[i].Leaders = n
			}
		}
	}
	stores := func(largest int64, mib ...int64) func(*View, []NodeFacts) {
		return func(_ *View, facts []NodeFacts) {
			for i, n := range mib {
				facts[i].Logs = &dialect.LogSizes{Total: n << 20, Largest: largest << 20}
			}
		}
	}
	inRacks := func(then func(*View, []NodeFacts), racks ...string) func(*View, []NodeFacts) {
		return func(v *View, facts []NodeFacts) {
			for i, rack := range racks {
				v.Nodes[i].Rack = rack
			}
			p := &v.Topics[0].Partitions[0]
			p.Replicas, p.ISR = []int32{1, 3, 4}, []int32{1, 3, 4} // in three racks
			then(v, facts)
		}
	}
	preferred := func(counts ...int) func(*View, []NodeFacts) {
		return func(v *View, facts []NodeFacts) {
			for i, n := range counts {
				v.Nodes[i].Leaders += n
				facts[i].LeadersByPreference = n
			}
		}
	}
	displaced := func(uptime time.Duration) func(*View, []NodeFacts) {
		return func(v *View, facts []NodeFacts) {
			v.Nodes[0].Leaders, v.Topics[0].Partitions[0].Leader, facts[0].Up = 0, 2, uptime.Milliseconds()
		}
	}
	for _, c := range []struct {
		name         string
		change       func(*View, []NodeFacts)
		kind, detail string
	}{
		{"even", leaders(), "", ""},
		{"one node leads everything", leaders(0, 80, 0, 0), LeaderSkew, "node 2 leads 80 partitions, node 1 leads 0"},
		{"30% of the average", leaders(23, 17), "", ""},
		{"over 30%", leaders(24, 17, 19), LeaderSkew, "node 1 leads 24 partitions, node 2 leads 17"},
		{"few partitions", leaders(3, 0, 0, 0), "", ""},
		{"a preferred rack", inRacks(preferred(90, 100), "a", "a", "b", "c"), "", ""},
		{"within a preferred rack", inRacks(preferred(10, 100), "a", "a", "b", "c"), LeaderSkew, "node 2 leads 120 partitions, node 1 leads 30"},
		{"beside a preferred rack", inRacks(func(v *View, f []NodeFacts) { leaders(0, 0, 80, 0)(v, f); preferred(90, 90)(v, f) },
			"a", "a", "b", "c"), LeaderSkew, "node 3 leads 80 partitions, node 4 leads 0"},
		{"an unknown rack", func(_ *View, f []NodeFacts) { f[0].UnknownLeaderRacks = map[string]string{"x": ""} },
			UnknownLeaderRack, `the cluster's default lists rack "x"`},
		{"a drained node", func(v *View, f []NodeFacts) { v.Nodes[0].Leaders, f[0].Drained = 0, true }, "", ""},
		{"a restarted node", displaced(time.Second), "", ""},
		{"leaders did not return", displaced(time.Minute), LeaderSkew, "node 2 leads 20 partitions, node 1 leads 0"},
		{"a new node", stores(1024, 0), DiskSkew, "node 2 stores 10.0 GiB, node 1 stores 0 B"},
		{"a small disk with its share", func(v *View, f []NodeFacts) {
			stores(1024, 1024)(v, f)
			f[0].Free, f[0].Total = 39<<30, 40<<30
		}, "", ""},
		{"a small disk with equal bytes", func(_ *View, f []NodeFacts) {
			f[0].Total, f[0].SharedBytes = 40<<30, map[int32]int64{2: 0}
		}, DiskSkew, "node 1 stores 10.0 GiB on a disk of 40.0 GiB, node 2 stores 10.0 GiB on one of 400.0 GiB"},
		{"a small disk leads its few replicas", func(v *View, f []NodeFacts) {
			stores(1024, 1024)(v, f)
			f[0].Total, v.Nodes[0].Leaders, v.Nodes[0].Replicas, v.Nodes[1].Replicas = 40<<30, 6, 6, 180
		}, "", ""},
		{"a new node that is drained", func(v *View, f []NodeFacts) { stores(1024, 0)(v, f); f[0].Drained = true }, "", ""},
		{"little data", stores(1, 1024, 0, 0, 0), "", ""},
		{"one large partition", stores(50<<10, 60<<10), "", ""},
		{"a node of an earlier release", func(_ *View, f []NodeFacts) { f[0].Logs = nil }, "", ""},
		{"a larger rack", inRacks(stores(1024, 5<<10, 5<<10), "a", "a", "b", "c"), "", ""},
		{"within a larger rack", inRacks(stores(1024, 8<<10, 2<<10), "a", "a", "b", "c"), DiskSkew,
			"node 1 stores 8.0 GiB, node 2 stores 2.0 GiB"},
		{"between equal racks", inRacks(stores(1024, 5<<10), "a", "b", "c", "d"), DiskSkew, "node 2 stores 10.0 GiB, node 1 stores 5.0 GiB"},
	} {
		v, facts := evenCluster()
		c.change(v, facts)
		want := &Health{Healthy: true, Reasons: []Reason{}}
		if c.kind != "" {
			want.Warnings = []Reason{{Kind: c.kind, Count: 1, Details: []string{c.detail}}}
		}
		got := JudgeHealth(v, facts, nil)
		require.Equal(t, want, got, c.name)
	}
}

func TestNoSkewWarningDuringFailuresOrReassignments(t *testing.T) {
	for name, change := range map[string]func(*View){
		"no controller":    func(v *View) { v.Controller = metadata.NoNode },
		"node down":        func(v *View) { v.Nodes[3].State = dialect.NodeDead },
		"node stopping":    func(v *View) { v.Nodes[3].State = dialect.NodeDraining },
		"offline":          func(v *View) { v.Topics[0].Partitions[0].Leader = metadata.NoNode },
		"under-replicated": func(v *View) { v.Topics[0].Partitions[0].ISR = []int32{1, 2} },
		"reassignment":     func(v *View) { v.Topics[0].Partitions[0].Transition = Reassignment },
	} {
		v, facts := evenCluster()
		v.Nodes[3].Leaders, facts[3].Logs.Total = 0, 0
		change(v)
		require.Empty(t, JudgeHealth(v, facts, nil).Warnings, name)
	}
}
