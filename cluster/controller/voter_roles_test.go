package controller

import (
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
)

func TestVotesFollowRoles(t *testing.T) {
	letters := map[rune]voteRole{'c': votePreferred, 'w': voteWithheld, 'b': voteForbidden}
	for _, c := range []struct{ racks, roles, down, want string }{
		{"----", "...c", "", "+4.a -3.a"},
		{"------", "...ccc", "", "+4.a -3.a +5.a -2.a +6.a -1.a"},
		{"xyzxx", "...cc", "", "+4.a -1.a"},
		{"xxyz", "...b", "", ""},
		{"xxyz", "...w", "", ""},
		{"----", "b...", "", "+4.a -1.a"},
		{"---z", "b...", "z", ""},
		{"----", "bbbc", "", "+4.a -2.a -3.a -1.a"},
		{"---", "bbb", "", ""},
	} {
		w := newRackWorld(c.racks, 3)
		w.Roles = map[raft.ServerID]voteRole{}
		for i, letter := range c.roles {
			w.hears(serverID(int32(i+1), "a"), 1000)
			w.Roles[serverID(int32(i+1), "a")] = letters[letter]
		}
		require.Equal(t, c.want, strings.Join(w.run(30*time.Second, c.down), " "), c)
	}
}

func TestFallbackControllersKeepTheVotesThatNoOtherNodeCanHold(t *testing.T) {
	letters := map[rune]metadata.Roles{'c': metadata.ControllerOnly, 'f': metadata.FallbackController}
	for _, c := range []struct{ racks, roles, down, want string }{
		{"----", "fffc", "", "+4.a -3.a"},
		{"-----", "fffcc", "", "+4.a -3.a +5.a -2.a"},
		{"------", "fffccc", "", "+4.a -2.a +5.a -3.a +6.a -1.a"},
		{"----", ".f.c", "", "+4.a -2.a"},
		{"----", ".f..", "", ""},
		{"xxyz", "cccf", "", ""},
		{"--z-", "cccf", "z", "+4.a"},
	} {
		w := newRackWorld(c.racks, 3)
		registered := map[raft.ServerID]metadata.Roles{}
		for i, letter := range c.roles {
			w.hears(serverID(int32(i+1), "a"), 1000)
			registered[serverID(int32(i+1), "a")] = letters[letter]
		}
		var changes []string
		for range 2 * w.ReplaceAfter / time.Second {
			w.Roles = w.voteRoles(registered)
			changes = append(changes, w.run(time.Second, c.down)...)
		}
		require.Equal(t, c.want, strings.Join(changes, " "), c)
	}
}

func TestBrokerKeepsItsVoteWhileItsSuccessorIsOutOfRaft(t *testing.T) {
	w := newRackWorld("---", 3)
	w.Roles = map[raft.ServerID]voteRole{"3.a": voteForbidden}
	w.PossibleVoters = 3
	require.Empty(t, w.run(time.Minute, ""))
	w.PossibleVoters = 2
	require.Equal(t, []string{"-3.a"}, w.run(time.Minute, ""))
}
