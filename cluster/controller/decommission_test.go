package controller

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"cordwood/transport/dialect"
)

func departingWorld(id raft.ServerID, stage departure) *voterWorld {
	w := newVoterWorld().voter("1.a").voter("2.b").voter("3.c").observer("4.d").hears("2.b", 1000).hears("3.c", 1000).hears("4.d", 1000)
	w.Departures = map[raft.ServerID]departure{id: stage}
	return w
}

func TestDecommissionedVoterIsReplacedBeforeItIsDemoted(t *testing.T) {
	w := departingWorld("2.b", evacuating)
	require.Equal(t, "nothing", w.plan())
	w.Departures["2.b"] = evacuated
	w.hears("4.d", 0)
	require.Equal(t, "nothing", w.plan(), "the replacement has not caught up")
	w.hears("4.d", 1000)
	require.Equal(t, "add voter 4.d", w.plan())
	w.Servers[3].Suffrage = raft.Voter
	w.unresponsiveFor("3.c", time.Minute).unresponsiveFor("4.d", time.Minute)
	require.Equal(t, "nothing", w.plan(), "no majority would be left")
	w.hears("4.d", 1000)
	require.Equal(t, "demote to non-voter 2.b", w.plan())
	w.Servers[1].Suffrage, w.Departures["2.b"] = raft.Nonvoter, retired
	require.Equal(t, "nothing", w.plan(), "it gets time to learn of its retirement")
	w.unresponsiveFor("2.b", voterFresh)
	require.Equal(t, "remove 2.b", w.plan())
}

func TestDecommissionedControllerTransfersLeadership(t *testing.T) {
	w := departingWorld("1.a", evacuated)
	require.Equal(t, "add voter 4.d", w.plan())
	w.Servers[3].Suffrage = raft.Voter
	require.Equal(t, "transfer leadership from 1.a", w.plan())
}

func TestDecommissioningNodeGetsNoVote(t *testing.T) {
	w := departingWorld("4.d", evacuating).unresponsiveFor("2.b", time.Hour)
	require.Equal(t, "nothing", w.plan())
	clear(w.Departures)
	require.Equal(t, "add voter 4.d", w.plan())
}

func TestFindsJoinListsThatMustChange(t *testing.T) {
	require.Equal(t, []dialect.StaleJoin{{Node: 3, Addresses: []string{"n1"}, Stranded: true}, {Node: 4, Addresses: []string{"n1"}}},
		findStaleJoins([]probeResponse{
			{NodeID: 4, GossipAddress: "n4", Join: []string{"n1", "n3"}},
			{NodeID: 3, GossipAddress: "n3", Join: []string{"n1", "n3"}},
			{NodeID: 5, GossipAddress: "n5", Join: []string{"n3", "n4"}},
		}))
}
