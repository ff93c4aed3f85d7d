package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/control"
	"cordwood/fsm/metadata"
)

// voters simulates the broker sessions of a cluster of voters. Raft always works between running nodes; connects says which connections
// to inter-broker ports do.
type voters struct {
	w          *World
	connects   func(from, to int32) bool
	controller int32
	sessions   *control.Sessions
	stepDowns  map[int32]*control.StepDown
	transfers  int
}

func newVoters(w *World) *voters {
	v := &voters{w: w, connects: func(_, _ int32) bool { return true }, stepDowns: map[int32]*control.StepDown{}}
	for _, id := range w.ids() {
		v.stepDowns[id] = &control.StepDown{}
	}
	v.takeOver(A)
	v.run(time.Second)
	return v
}

func (v *voters) takeOver(id int32) {
	v.controller, v.sessions = id, control.NewSessions(4*time.Second)
	v.sessions.Sync(v.w.image(), v.w.now)
}

// run passes time. Each node sends a heartbeat every half second, at its own instant.
func (v *voters) run(d time.Duration) {
	w := v.w
	for step := range int32(d / (100 * time.Millisecond)) {
		w.now = w.now.Add(100 * time.Millisecond)
		var peers []control.RaftPeer
		for _, n := range w.nodes {
			arrives := n.up() && (n.id == v.controller || v.connects(n.id, v.controller))
			if arrives && step%5 == n.id%5 {
				v.sessions.Heartbeat(n.id, n.brokerEpoch, 1, w.now)
				w.unfence(n)
			}
			if n.id != v.controller {
				peers = append(peers,
					control.RaftPeer{ID: n.id, Voter: true, Following: n.up(), Reachable: n.up() && v.connects(v.controller, n.id)})
			}
		}
		v.sessions.Sync(w.image(), w.now)
		targets, lost := v.stepDowns[v.controller].Decide(v.sessions, v.sessions.Due(w.now), peers, w.now)
		for _, l := range lost {
			w.fence(w.node(l.ID))
		}
		if len(targets) > 0 {
			v.transfers++
			v.takeOver(targets[0])
		}
	}
}

func (v *voters) fenced() []int32 {
	return slices.DeleteFunc(v.w.ids(), func(id int32) bool { return v.w.image().Broker(id).Alive() })
}

func blocked(ports ...int32) func(from, to int32) bool {
	return func(_, to int32) bool { return !slices.Contains(ports, to) }
}

func TestS158_ControllerWithBlockedPortStepsDown(t *testing.T) {
	for name, c := range map[string]struct {
		nodes      int
		dead       []int32
		connects   func(from, to int32) bool
		controller int32
		fenced     []int32
	}{
		"its port":                      {3, nil, blocked(A), B, []int32{}},
		"its port and its connections":  {3, nil, func(from, to int32) bool { return from != A && to != A }, B, []int32{A}},
		"the next voter's port as well": {3, nil, blocked(A, B), C, []int32{}},
		"a dead voter is still fenced":  {5, []int32{E}, blocked(A), B, []int32{E}},
		"one link is no reason":         {3, nil, func(from, to int32) bool { return from != B || to != A }, A, []int32{B}},
		"nor are dead voters":           {5, []int32{D, E}, blocked(), A, []int32{D, E}},
	} {
		t.Run(name, func(t *testing.T) {
			runScenario(t, Setup{Nodes: c.nodes, Rule: metadata.RuleQuorum}, func(t *testing.T, w *World) {
				v := newVoters(w)
				w.kill(c.dead...)
				v.connects = c.connects
				v.run(4500 * time.Millisecond)
				require.Equal(t, c.controller, v.controller)
				require.Subset(t, c.fenced, v.fenced())
				require.Subset(t, v.fenced(), c.dead, "without a delay")
				transfers := v.transfers
				v.run(10 * time.Minute)
				require.Equal(t, c.fenced, v.fenced())
				require.Equal(t, transfers, v.transfers)
			})
		})
	}
}

func TestS159_FaultOnEveryNodeNeitherCirculatesControlNorSuspendsFencing(t *testing.T) {
	runScenario(t, Setup{Rule: metadata.RuleQuorum}, func(t *testing.T, w *World) {
		v := newVoters(w)
		v.connects = blocked(A, B, C)
		v.run(17 * time.Second)
		require.Len(t, v.fenced(), 2)
		transfers := v.transfers
		require.LessOrEqual(t, transfers, 3)
		v.run(10 * time.Minute)
		require.Equal(t, transfers, v.transfers)

		v.connects = blocked(v.controller) // the others are repaired
		v.run(2 * time.Second)
		require.Equal(t, transfers+1, v.transfers)
		require.Empty(t, v.fenced())
	})
}
