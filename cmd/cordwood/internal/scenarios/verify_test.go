package scenarios

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/torture/nemesis"
)

func viewWith(controllerID int, voters ...int) nemesis.View {
	view := nemesis.View{Controller: controllerID}
	for id := 1; id <= nodeCount; id++ {
		view.Nodes = append(view.Nodes, nemesis.Member{ID: id})
	}
	for _, id := range voters {
		view.Nodes[id-1].Voter = true
	}
	return view
}

func TestRolesKeepThreeReplicasOffTheControllerAndAnotherVoter(t *testing.T) {
	roles, err := assignRoles(viewWith(2, 1, 2, 3, 4, 5), 5)
	require.NoError(t, err)
	require.Equal(t, []int{1, 3, 4, 5, 2}, roles)

	roles, err = assignRoles(viewWith(1, 1, 2, 3), 3)
	require.NoError(t, err)
	require.Equal(t, []int{4, 5, 2, 3, 1}, roles)

	_, err = assignRoles(viewWith(1, 1, 2, 3), 5)
	require.EqualError(t, err, "3 nodes are voters, want 5")
	_, err = assignRoles(viewWith(-1, 1, 2, 3), 3)
	require.EqualError(t, err, "there is no controller")
}

func TestFaultIsNotInjectedIfARoleHasMoved(t *testing.T) {
	for want, change := range map[string]func(*nemesis.View){
		"":                                     func(*nemesis.View) {},
		"the controller is node 1, not node 5": func(v *nemesis.View) { v.Controller = 1 },
		"isr-r3-min2 is led by node 2, not node 1": func(v *nemesis.View) { v.Partitions[2].Leader = 2 },
		"quorum-r3-min2 has 3 replicas under isr":  func(v *nemesis.View) { v.Partitions[1].Rule = "isr" },
		"there is no topic acks1-r3-min2":          func(v *nemesis.View) { v.Partitions = v.Partitions[1:] },
	} {
		view := viewWith(5)
		for _, v := range threeReplicas {
			view.Partitions = append(view.Partitions, nemesis.Partition{Topic: v.topic(), Leader: 1, Replicas: []int{1, 2, 3}, Rule: string(v.rule)})
		}
		change(&view)
		err := checkRoles(view, threeReplicas, 1, 5)
		if want == "" {
			require.NoError(t, err)
		} else {
			require.EqualError(t, err, want)
		}
	}
}

func TestNodeThatAcceptsConnectionsIsNotVerifiedAsKilled(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { require.NoError(t, l.Close()) }()
	e := evidence{cluster: &cluster{roles: [nodeCount]*harness.Node{leader: {ID: 1, External: l.Addr().String()}}}}
	require.EqualError(t, e.verifyKilled(t.Context(), &Scenario{kill: []role{leader}}),
		"node 1 should be down, but does not refuse connections")
	require.Empty(t, e.facts)
}

func TestSlowFollowerIsVerifiedByItsLog(t *testing.T) {
	for lag, wantErr := range map[time.Duration]bool{0: true, 20 * ms: true, 50 * ms: false} {
		synctest.Test(t, func(t *testing.T) {
			s := &Scenario{variants: threeReplicas, slow: []role{firstFollower}}
			e := evidence{cluster: &cluster{}}
			ctx, cancel := context.WithCancel(t.Context())
			var appenders sync.WaitGroup
			for r, delay := range map[role]time.Duration{leader: 0, firstFollower: lag} {
				e.roles[r] = &harness.Node{ID: int(r) + 1, Dir: t.TempDir()}
				dir := filepath.Join(e.roles[r].DataDir(), acksOne.topic()+"-0")
				require.NoError(t, os.MkdirAll(dir, 0o755))
				appenders.Go(func() {
					pause := delay + 5*ms
					for size := 1; harness.Sleep(ctx, pause) == nil; size++ {
						assert.NoError(t, os.WriteFile(filepath.Join(dir, strconv.Itoa(size)+".log"), []byte{0}, 0o644))
						pause = 5 * ms
					}
				})
			}
			err := e.verifySlow(ctx, s)
			cancel()
			appenders.Wait()
			if wantErr {
				require.ErrorContains(t, err, "node 2 should be slow")
			} else {
				require.NoError(t, err)
			}
		})
	}
}

func TestOnlySegmentsCountAsStored(t *testing.T) {
	nodeWith := func(id int, files map[string]int) *harness.Node {
		n := &harness.Node{ID: id, Dir: t.TempDir()}
		for name, size := range files {
			path := filepath.Join(n.DataDir(), name)
			require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
			require.NoError(t, os.WriteFile(path, make([]byte, size), 0o644))
		}
		return n
	}
	ahead := nodeWith(1, map[string]int{"t-0/0.log": 100, "t-0/9.log": 20, "t-0/0.index": 1000, "other-0/0.log": 1000})
	behind := nodeWith(2, map[string]int{"t-0/0.log": 100})
	c := cluster{Cluster: &harness.Cluster{Nodes: []*harness.Node{ahead, behind, nodeWith(3, nil)}}}
	stored, err := c.storedBytes("t")
	require.NoError(t, err)
	require.EqualValues(t, 220, stored)
	require.NoError(t, checkBehind(ahead, behind, "t"))
	require.EqualError(t, checkBehind(ahead, ahead, "t"), "node 1 should be behind the leader, but has all of t")
}

// A scenario that waited for its followers to fall behind would report the losses and the outage of a much longer freeze.
func TestFollowerMustFallBehindWithinItsHiccup(t *testing.T) {
	for name, c := range map[string]struct {
		appendsAfter, verifiedAfter time.Duration // since the freeze
		want                        error
	}{
		"behind at once":           {appendsAfter: 5 * ms, verifiedAfter: hiccup},
		"behind at the next check": {appendsAfter: hiccup + 5*ms, verifiedAfter: hiccup},
		"the producer is blocked":  {appendsAfter: 4 * time.Second, verifiedAfter: hiccup, want: errMistimed},
		"the benchmark is delayed": {appendsAfter: 5 * ms, verifiedAfter: 4 * time.Second, want: errMistimed},
	} {
		synctest.Test(t, func(t *testing.T) {
			e := evidence{cluster: &cluster{}}
			for _, r := range []role{leader, firstFollower} {
				e.roles[r] = &harness.Node{ID: int(r) + 1, Dir: t.TempDir()}
			}
			dir := filepath.Join(e.roles[leader].DataDir(), acksOne.topic()+"-0")
			require.NoError(t, os.MkdirAll(dir, 0o755))
			frozenAt := time.Now()
			appender := time.AfterFunc(c.appendsAfter, func() { assert.NoError(t, os.WriteFile(filepath.Join(dir, "0.log"), []byte{0}, 0o644)) })
			defer appender.Stop()

			time.Sleep(c.verifiedAfter)
			err := e.verifyBehind(t.Context(), &Scenario{variants: []variant{acksOne}, behind: []role{firstFollower}}, frozenAt)
			assert.ErrorIs(t, err, c.want, name)
		})
	}
}
