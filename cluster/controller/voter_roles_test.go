package controller

import (
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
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
