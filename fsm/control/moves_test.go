package control

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// begin starts a move as the controller does.
func (w *planWorld) begin(target int32) *Move {
	s := startFor(causeOperator, w.partition(), target)
	m := &Move{Target: target, epoch: s.LeaderEpoch + 1, proposedAt: w.now}
	w.apply(&metadata.BeginElection{Elections: []metadata.ElectionStart{s.ElectionStart}})
	require.False(w.t, m.update(w.partition(), w.now))
	require.Equal(w.t, w.now.Add(moveWait), m.until)
	w.duties.moves[w.id] = m
	return m
}

func TestMovesBackOnlyToReplicaInSyncUnderQuorumRule(t *testing.T) {
	w := newQuorumWorld(t, 1, 2, 3)
	w.fence(1)
	w.report(2, 0, 5)
	w.report(3, 0, 5)
	require.Equal(t, int32(2), w.reported(w.plan(), KindReported).Leader)
	w.duties.flaps[w.id] = flap{tries: 1, at: w.now}
	w.restart(1)
	w.after(flapResetAfter)
	require.Empty(t, w.plan().transferees, "not in sync")
	w.isr(2, 3, 1)
	w.after(-1)
	require.Empty(t, w.plan().transferees, "its leader has not lived long enough")
	w.after(1)
	w.rebalanceDue = false
	require.Empty(t, w.plan().transferees, "not before its time")
	w.rebalanceDue = true
	w.duties.pinned[w.id] = w.partition().LeaderEpoch
	require.Empty(t, w.plan().transferees, "an operator chose")
	w.duties.pinned[w.id]--
	w.duties.moveBackoff[w.id] = moveBackoff{cause: causePreferred, tries: 1, until: w.now.Add(1)}
	require.Empty(t, w.plan().transferees, "it failed a short time ago")
	w.after(1)
	for i := range int32(maxMoves) {
		w.duties.moves[record.PartitionID{Partition: 1000 + i}] = &Move{}
	}
	p := w.plan()
	require.Empty(t, p.transferees, "so many have no leader for a moment already")
	require.True(t, p.more)
	clear(w.duties.moves)
	p = w.plan()
	require.Len(t, p.transferees, 1)
	require.Empty(t, p.ready, "its leader makes it ready first")
	require.False(t, p.more)
	require.Equal(t, int32(1), p.transferees[0].Target)
	h := w.duties.HandOver(p.transferees, w.state.Image(), w.now)[0]
	p = w.plan()
	require.Empty(t, p.ready)
	require.Empty(t, p.transferees, "it is asked once")
	require.Equal(t, h.deadline, p.requeue)
	h.ready = true
	p = w.plan()
	require.Len(t, p.ready, 1)
	require.Equal(t, int32(1), p.ready[0].Target)
	delete(w.duties.transfers, w.id)
	w.begin(1)
	w.report(2, 1, 5)
	w.report(3, 1, 5)
	p = w.plan()
	w.quiet(p)
	require.Equal(t, w.duties.moves[w.id].until, p.requeue)
	w.report(1, 1, 5)
	p = w.plan()
	require.Empty(t, w.duties.moves[w.id].missReason)
	require.Equal(t, int32(1), w.reported(p, KindPreferred).Leader)
	require.True(t, w.duties.moves[w.id].update(w.partition(), w.now))
}

func TestMovePrefersTargetOnlyAmongMostCompleteLogs(t *testing.T) {
	for _, c := range []struct {
		name   string
		do     func(w *planWorld)
		after  time.Duration
		leader int32 // 0: none yet
		kind   Kind
		missed string
	}{
		{"nothing is known", func(w *planWorld) {}, 0, 0, "", ""},
		{"the last leader alone waits for a majority", func(w *planWorld) { w.report(1, 0, 5) }, moveWait - 1, 0, "", ""},
		{"the last leader alone after the wait", func(w *planWorld) { w.report(1, 0, 5) }, moveWait, 1, KindLastLeader, "no majority reported"},
		{"the last leader at once where no majority can report", func(w *planWorld) { w.comeBack(2); w.comeBack(3); w.report(1, 0, 5) }, 0, 1,
			KindLastLeader, "no majority"},
		{"a tie", func(w *planWorld) { w.report(1, 0, 5); w.report(3, 0, 5) }, 0, 3, KindPreferred, ""},
		{"a shorter log", func(w *planWorld) { w.report(1, 0, 5); w.report(3, 0, 4) }, 0, 1, KindReported,
			"the log of node 3 ends in epoch 0 at 4, that of node 1 in epoch 0 at 5"},
		{"an idle leader's epoch waits for another vote", func(w *planWorld) { w.report(1, 4, 5); w.report(3, 0, 5) }, moveWait - 1, 0, "", ""},
		{"and takes the leader where none comes", func(w *planWorld) { w.report(1, 4, 5); w.report(3, 0, 5) }, moveWait, 1, KindReported,
			"no majority"},
		{"an idle leader's epoch", func(w *planWorld) { w.report(1, 4, 5); w.report(2, 0, 4); w.report(3, 0, 5) }, 0, 3, KindPreferred, ""},
		{"an idle leader's epoch that another follower knows", func(w *planWorld) { w.report(1, 4, 5); w.report(2, 4, 5); w.report(3, 0, 5) },
			0, 1, KindReported, "no majority"},
		{"a shorter log without the leader's vote", func(w *planWorld) { w.report(1, 4, 6); w.report(2, 0, 5); w.report(3, 0, 5) }, 0, 1,
			KindReported, "ends in epoch 0 at 5, that of node 1 in epoch 4 at 6"},
		{"a leader before it that has lost its memory",
			func(w *planWorld) { w.comeBack(1); w.report(1, -1, 0); w.report(2, 0, 5); w.report(3, 0, 5) }, 0, 3, KindPreferred, ""},
		{"a longer log", func(w *planWorld) { w.report(1, 0, 5); w.report(3, 0, 6) }, 0, 3, KindPreferred, ""},
		{"a majority without the target waits for it", func(w *planWorld) { w.report(1, 0, 5); w.report(2, 0, 5) }, moveWait - 1, 0, "", ""},
		{"and not forever", func(w *planWorld) { w.report(1, 0, 5); w.report(2, 0, 5) }, moveWait, 1, KindReported, "node 3 did not report"},
		{"and not for a dead one", func(w *planWorld) { w.fence(3); w.report(1, 0, 5); w.report(2, 0, 5) }, 0, 1, KindReported,
			"node 3 did not report"},
		{"a tie of one that was fenced since", func(w *planWorld) { w.report(1, 0, 5); w.report(3, 0, 5); w.fence(3) }, 0, 1, KindReported,
			"fenced"},
		{"a majority without the leader before waits for it", func(w *planWorld) { w.report(2, 0, 5); w.report(3, 0, 5) }, moveWait - 1, 0, "",
			""},
		{"and not longer", func(w *planWorld) { w.report(2, 0, 5); w.report(3, 0, 5) }, moveWait, 3, KindPreferred, ""},
		{"and not for one that is gone", func(w *planWorld) { w.fence(1); w.report(2, 0, 5); w.report(3, 0, 5) }, 0, 3, KindPreferred, ""},
		{"all three", func(w *planWorld) { w.report(1, 0, 5); w.report(2, 0, 5); w.report(3, 0, 5) }, 0, 3, KindPreferred, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newQuorumWorld(t, 1, 2, 3)
			w.duties.flaps[w.id] = flap{tries: 100, at: w.now} // a move does not wait for that
			m := w.begin(3)
			c.do(w)
			w.after(c.after)
			p := w.plan()
			if c.leader == 0 {
				w.quiet(p)
				if m := w.duties.moves[w.id]; len(w.duties.reports) > 0 {
					require.Equal(t, m.until, p.requeue)
				}
				return
			}
			if c.missed == "" {
				require.Empty(t, w.duties.moves[w.id].missReason)
			} else {
				require.Contains(t, m.missReason, c.missed)
			}
			require.Equal(t, c.leader, w.reported(p, c.kind).Leader)
			require.True(t, m.Over(w.partition()))
		})
	}
}

func TestForgetsMovesThatEndedOrNeverBegan(t *testing.T) {
	w := newQuorumWorld(t, 1, 2, 3)
	m := &Move{Target: 3, epoch: w.partition().LeaderEpoch + 1, proposedAt: w.now}
	require.False(t, m.update(w.partition(), w.now.Add(moveStartTimeout-1)))
	require.True(t, m.update(w.partition(), w.now.Add(moveStartTimeout)), "its beginning was lost")
	require.True(t, m.update(nil, w.now), "its topic was deleted")
	m = w.begin(3)
	w.apply(&metadata.BeginElection{Elections: []metadata.ElectionStart{{Partition: w.id, LeaderEpoch: m.epoch, Leader: metadata.NoNode}}})
	require.True(t, m.update(w.partition(), w.now), "another election overtook it")
}

func TestRefusedMoveNamesReason(t *testing.T) {
	w := newQuorumWorld(t, 1, 2, 3)
	w.isr(1, 2)
	w.epoch[4] = w.alive(4)
	check := func(target int32) error { return checkMove(w.partition(), target, w.state.Image().Broker) }
	require.NoError(t, check(2))
	require.ErrorIs(t, check(1), metadata.ErrElectionNotNeeded)
	require.ErrorIs(t, check(4), metadata.ErrNotEligible)
	require.ErrorContains(t, check(4), "node 4 is not among replicas [1 2 3]")
	require.ErrorContains(t, check(3), "node 3 is not in sync (ISR [1 2])")
	w.fence(2)
	require.ErrorContains(t, check(2), "node 2 is not registered, is fenced or is shutting down")
	w.comeBack(3)
	require.ErrorContains(t, check(3), "node 3 may have lost records")
	require.ErrorIs(t, check(3), metadata.ErrNotEligible)
}

func TestMoveWaitsLongerForDistantNodes(t *testing.T) {
	for roundTrip, want := range map[time.Duration]time.Duration{
		0: moveWait, 70 * time.Millisecond: 480 * time.Millisecond, time.Second: moveWaitMax,
	} {
		w := newQuorumWorld(t, 1, 2, 3)
		w.duties.NoteRoundTrip(roundTrip)
		s := startFor(causeOperator, w.partition(), 3)
		w.duties.Begin([]Start{s}, w.now)
		w.apply(&metadata.BeginElection{Elections: []metadata.ElectionStart{s.ElectionStart}})
		m := w.duties.moves[w.id]
		require.False(t, m.update(w.partition(), w.now))
		require.Equal(t, want, m.until.Sub(w.now))
	}
}
