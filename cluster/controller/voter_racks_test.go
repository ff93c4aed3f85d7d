package controller

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// rackWorld carries out the planned changes. Each letter of its layout is the rack of a node, or - for none. The first nodes vote.
type rackWorld struct {
	*voterWorld
	layout     string
	steadiness *steadiness
}

func newRackWorld(layout string, voters int) *rackWorld {
	w := &rackWorld{newVoterWorld(), layout, newSteadiness()}
	w.Limit, w.Racks, w.ReplaceAfter = voters, map[raft.ServerID]string{}, time.Minute
	for i, rack := range layout {
		id := serverID(int32(i+1), "a")
		w.Racks[id] = strings.Trim(string(rack), "-")
		if i < voters {
			w.voter(id)
		} else {
			w.observer(id)
		}
	}
	return w
}

// run probes once a second while some racks are down, and returns the promotions and demotions.
func (w *rackWorld) run(d time.Duration, down string) (changes []string) {
	for range d / time.Second {
		w.Now = w.Now.Add(time.Second)
		for i, rack := range w.layout {
			if !strings.ContainsRune(down, rack) {
				w.hears(serverID(int32(i+1), "a"), 1000)
			}
		}
		w.Steady = w.steadiness.observe(&w.voterState)
		c := planVoters(w.voterState)
		if c == nil {
			continue
		}
		if c.Action == transferLeadership {
			next := slices.IndexFunc(w.Servers, func(s raft.Server) bool { return s.Suffrage == raft.Voter && s.ID != w.Self })
			w.Self = w.Servers[next].ID
			continue
		}
		w.Servers = slices.DeleteFunc(w.Servers, func(s raft.Server) bool { return s.ID == c.ID })
		switch c.Action {
		case addVoter:
			w.voter(c.ID)
			changes = append(changes, fmt.Sprint("+", c.ID))
		case demoteVoter:
			w.observer(c.ID)
			changes = append(changes, fmt.Sprint("-", c.ID))
		case addNonvoter:
			w.observer(c.ID)
		}
	}
	return changes
}

func TestSpreadsVotersOverRacks(t *testing.T) {
	for _, c := range []struct {
		layout string
		voters int
		want   []string
	}{
		{"xxyyzz", 3, []string{"+5.a", "-2.a"}},
		{"xxxyyz", 3, []string{"+4.a", "-3.a", "+6.a", "-2.a"}},
		{"xxxyyyzz", 5, []string{"+7.a", "-3.a"}},
		{"xyzxyz", 3, nil},
		{"xxyy", 3, nil},
		{"xxy-", 3, nil},
		{"----", 3, nil},
	} {
		w := newRackWorld(c.layout, c.voters)
		require.Empty(t, w.run(spreadAfter, ""), c.layout)
		require.Equal(t, c.want, w.run(time.Minute, ""), c.layout)
	}
}

func TestMovesVotesOnlyAmongCaughtUpServers(t *testing.T) {
	w := newRackWorld("xxyz", 3)
	require.Empty(t, w.run(30*time.Second, "y"))
	w.hears("3.a", 1000).hears("4.a", 0)
	require.Equal(t, "nothing", w.plan())
	w.hears("4.a", 1000)
	require.Equal(t, "add voter 4.a", w.plan())
}

func TestReplacesVoterWithinItsRack(t *testing.T) {
	w := newRackWorld("xyzxyz", 3)
	w.run(time.Second, "")
	w.Departures = map[raft.ServerID]departure{"3.a": evacuated}
	require.Equal(t, "add voter 6.a", w.plan())
	w.Departures = nil
	w.unresponsiveFor("2.a", w.ReplaceAfter)
	require.Equal(t, "add voter 5.a", w.plan())
}

func TestVoteDoesNotFollowFlappingRack(t *testing.T) {
	w := newRackWorld("xyzxyz", 3)
	require.Equal(t, []string{"+4.a"}, w.run(2*w.ReplaceAfter, "z"))
	for range 3 {
		require.Empty(t, w.run(w.ReplaceAfter/2, ""))
		require.Empty(t, w.run(2*w.ReplaceAfter, "z"))
	}
	require.Equal(t, []string{"+3.a", "-4.a"}, w.run(2*w.ReplaceAfter, ""))
}
