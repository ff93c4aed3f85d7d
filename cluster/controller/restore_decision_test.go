package controller

import (
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"cordwood/cluster/controller/internal/raftstore"
	"cordwood/logstore"
)

func TestDetectsRestoredDirectory(t *testing.T) {
	damaged := raftstore.ErrDamaged
	from := func(id int32, change func(*probeResponse)) probeResponse {
		a := probeResponse{NodeID: id, DirectoryID: "o", Process: "p", Voters: 3}
		if id == 3 {
			a.DirectoryID = "d"
		}
		if change != nil {
			change(&a)
		}
		return a
	}
	others := func(ids ...int32) []raft.Server {
		all := []raft.Server{{Suffrage: raft.Voter, ID: serverID(3, "d")}}
		for _, id := range ids {
			all = append(all, raft.Server{Suffrage: raft.Voter, ID: serverID(id, "o")})
		}
		return all
	}
	knows := func(m logstore.Mark) func(*probeResponse) { return func(a *probeResponse) { a.Mark = &m } }
	leads := func(a *probeResponse) { a.Leader = a.serverID() }
	as := logstore.Mark{NodeID: 3, DirectoryID: "d", Age: 10, Index: 100}
	later, further := as, as
	later.Age, further.Index = 11, 101
	replaced, before := further, as
	replaced.DirectoryID, before.DirectoryID = "e", "e"

	sure := func(a *probeResponse) { knows(as)(a); a.Clean = true }
	waits := func(a *probeResponse) { sure(a); a.CheckingRestore = true }
	waitsUnclean := func(a *probeResponse) { waits(a); a.Clean = false }
	pair := func(a *probeResponse) { a.Voters = 2 }

	for _, c := range []struct {
		name   string
		copied bool
		clean  bool
		adopt  bool
		seen   *logstore.Mark
		voters []raft.Server
		said   []probeResponse
		want   restoreAction
	}{
		{"nobody answers", false, false, false, nil, others(1, 2), nil, restoreNone},
		{"as it was left", false, false, false, &as, others(1, 2), []probeResponse{from(1, sure), from(2, nil)}, restoreNone},
		{"rolled back in place", false, true, false, &later, others(1, 2), []probeResponse{from(1, nil), from(2, nil)}, restoreWait},
		{"who knew is away again", false, false, false, &later, others(1, 2), []probeResponse{from(2, nil)}, restoreWait},
		{"metadata rolled back", false, false, false, &further, others(1, 2), []probeResponse{from(1, nil), from(2, nil)}, restoreWait},
		{"an old disk is back", false, false, false, &replaced, others(1, 2), []probeResponse{from(1, nil)}, restoreWait},
		{"a new disk", false, false, false, &before, others(1, 2), []probeResponse{from(1, nil)}, restoreNone},
		{"rolled back while others lead", false, false, false, &later, others(1, 2), []probeResponse{from(1, nil), from(2, leads)},
			restoreRejoin},

		{"a copy while others lead", true, false, false, nil, others(1, 2), []probeResponse{from(1, leads), from(2, nil)}, restoreRejoin},
		{"a copy with one that was away", true, false, false, nil, others(1, 2), []probeResponse{from(2, nil)}, restoreWait},
		{"a clean copy with one that was away", true, true, false, nil, others(1, 2), []probeResponse{from(2, sure)}, restoreWait},
		{"a clean copy that nobody is ahead of", true, true, false, &as, others(1, 2), []probeResponse{from(1, sure), from(2, sure)},
			restoreNone},
		{"a clean copy that is behind", true, true, false, &later, others(1, 2), []probeResponse{from(1, sure), from(2, sure)}, restoreWait},
		{"a clean copy that some do not know", true, true, false, nil, others(1, 2), []probeResponse{from(1, sure), from(2, nil)}, restoreWait},
		{"all moved after an orderly stop", true, true, false, &as, others(1, 2), []probeResponse{from(1, waits), from(2, waits)}, restoreNone},
		{"one of all was copied while it ran", true, true, false, &as, others(1, 2), []probeResponse{from(1, waits), from(2, waitsUnclean)},
			restoreWait},
		{"all are copies of running nodes", true, false, false, &as, others(1, 2), []probeResponse{from(1, waitsUnclean), from(2, waitsUnclean)},
			restoreWait},
		{"adopted", true, false, true, nil, others(1, 2), nil, restoreDistrust},
		{"an adopted rollback", false, false, true, &later, others(1, 2), nil, restoreDistrust},

		{"a copy from when it was alone", true, false, false, nil, others(), nil, restoreWait},
		{"one of two", true, false, false, nil, others(1), []probeResponse{from(1, pair)}, restoreDistrust},
		{"one of two, the other one too", true, false, false, nil, others(1), []probeResponse{from(1, waitsUnclean)}, restoreWait},
		{"one of two when it was copied", true, false, false, nil, others(1), []probeResponse{from(1, nil)}, restoreWait},

		{"beside the original", true, false, true, nil, others(1, 2), []probeResponse{from(3, nil), from(1, leads)}, restoreRefuse},
		{"its own answer", false, false, false, nil, others(1, 2), []probeResponse{from(3, func(a *probeResponse) { a.Process = "me" })},
			restoreNone},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, why := decideRestore(restoreState{
				Self: probeResponse{NodeID: 3, DirectoryID: "d", ClusterID: "c", Process: "me", Age: 10}, Copied: c.copied, Clean: c.clean,
				Adopt: c.adopt, LastIndex: 100, Voters: c.voters, Seen: c.seen, Responses: c.said,
			})
			require.Equal(t, c.want, got, why)
		})
	}

	me, leader := probeResponse{NodeID: 3, DirectoryID: "d", ClusterID: "c"}, []probeResponse{from(1, leads)}
	for name, c := range map[string]struct {
		facts restoreState
		want  restoreAction
	}{
		"the only node":                    {restoreState{Self: me, Copied: true, Alone: true, Voters: others()}, restoreAlone},
		"the only node, during discovery":  {restoreState{Self: me, Copied: true, NoPeers: true, Voters: others()}, restoreDiscover},
		"a damaged copy, adopted":          {restoreState{Self: me, Copied: true, Adopt: true, Damaged: damaged}, restoreWait},
		"a damaged copy while others lead": {restoreState{Self: me, Copied: true, Damaged: damaged, Responses: leader}, restoreRejoin},
		"renewed, but raft's store is the old": {restoreState{Self: probeResponse{NodeID: 3, DirectoryID: "new"}, Voters: others(1, 2)},
			restoreRejoin},
	} {
		step, why := decideRestore(c.facts)
		require.Equal(t, c.want, step, "%s: %s", name, why)
	}
}

func TestAdoptedDirectoryYieldsToNewerMetadata(t *testing.T) {
	runs := func(id int32, index uint64) probeResponse {
		return probeResponse{NodeID: id, DirectoryID: "d", StoredIndex: index}
	}
	waits := func(id int32, index uint64) probeResponse {
		a := runs(id, index)
		a.CheckingRestore = true
		return a
	}
	leader := runs(1, 12)
	leader.Leader = leader.serverID()
	voters := []raft.Server{{ID: serverID(1, "d")}, {ID: serverID(2, "d")}, {ID: serverID(3, "d")}}
	for name, c := range map[string]struct {
		said []probeResponse
		want restoreAction
	}{
		"the others are down":          {nil, restoreDistrust},
		"none is newer":                {[]probeResponse{waits(1, 10), waits(3, 9)}, restoreDistrust},
		"a newer one is not adopted":   {[]probeResponse{runs(1, 9), waits(3, 11)}, restoreYield},
		"the newest needs this vote":   {[]probeResponse{runs(1, 12), waits(3, 10)}, restoreDistrust},
		"an equal one gives that vote": {[]probeResponse{runs(1, 10), runs(3, 12)}, restoreYield},
		"the newer ones have a leader": {[]probeResponse{leader, runs(3, 11)}, restoreDistrust},
	} {
		got, why := decideRestore(restoreState{Self: runs(2, 10), Copied: true, Adopt: true, LastIndex: 10, Voters: voters, Responses: c.said})
		require.Equal(t, c.want, got, "%s: %s", name, why)
	}
}
