package control

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

func TestRetriesDeclinedMovesLessAndLessOften(t *testing.T) {
	w := newQuorumWorld(t, 1, 2, 3)
	d := w.duties
	for try, wait := range []time.Duration{10 * time.Second, 20 * time.Second, 40 * time.Second, 80 * time.Second, 160 * time.Second,
		moveBackoffMax, moveBackoffMax} {
		p := w.partition()
		starts := []Start{startFor(causePreferred, p, 3)}
		d.Begin(starts, w.now)
		w.apply(&metadata.BeginElection{Elections: []metadata.ElectionStart{starts[0].ElectionStart}})
		w.report(1, 0, 5)
		w.report(2, 0, 5)
		w.reported(w.plan(), KindReported)
		d.pruneMoves(w.state.Image(), w.now)
		require.Empty(t, d.moves)
		require.Equal(t, moveBackoff{cause: causePreferred, tries: try + 1, until: w.now.Add(wait)}, d.moveBackoff[w.id])
	}
	w.after(2 * moveBackoffMax)
	d.pruneMoves(w.state.Image(), w.now)
	require.Empty(t, d.moveBackoff, "in time it is forgotten")
}

func TestNotifiesLeaderOncePerTransfer(t *testing.T) {
	w := newQuorumWorld(t, 1, 2, 3)
	d := w.duties
	p := w.partition()
	leader := metadata.BrokerEpoch{ID: 1, Epoch: w.epoch[1]}
	ask := func() *Transfer {
		return d.HandOver([]Start{startFor(causePreferred, p, 3)}, w.state.Image(), w.now)[0]
	}
	h := ask()
	require.Empty(t, d.Asked(metadata.BrokerEpoch{ID: 2, Epoch: w.epoch[2]}))
	require.Empty(t, d.Asked(metadata.BrokerEpoch{ID: 1, Epoch: w.epoch[1] + 1}))
	want := metadata.LeaderTransfer{Partition: w.id, LeaderEpoch: p.LeaderEpoch, To: 3, PauseMS: 1000}
	want.Terms = &metadata.TransferTerms{Optional: true}
	require.Equal(t, []metadata.LeaderTransfer{want}, d.Asked(leader))
	require.Empty(t, d.Asked(leader), "its pause is not to be longer than it may be")

	for _, wrong := range []metadata.LeaderTransfer{{Partition: w.id, LeaderEpoch: p.LeaderEpoch + 1, To: 3},
		{Partition: w.id, LeaderEpoch: p.LeaderEpoch, To: 2}} {
		d.Ready(leader, []metadata.LeaderTransfer{wrong})
		require.False(t, h.Ready())
	}
	d.Ready(metadata.BrokerEpoch{ID: 2, Epoch: w.epoch[2]}, []metadata.LeaderTransfer{want})
	require.False(t, h.Ready())
	d.Ready(leader, []metadata.LeaderTransfer{want, want})
	require.True(t, h.Ready())

	d.pruneTransfers(w.state.Image(), h.deadline.Add(-1))
	require.Len(t, d.transfers, 1)
	d.pruneTransfers(w.state.Image(), h.deadline)
	require.Empty(t, d.transfers, "the leader has resumed by now")
	require.Equal(t, 1, d.moveBackoff[w.id].tries)
	ask()
	w.fence(1)
	d.pruneTransfers(w.state.Image(), w.now)
	require.Empty(t, d.transfers, "the epoch went on")
}

func TestKeepsMoveOfUnknownOutcome(t *testing.T) {
	w := newQuorumWorld(t, 1, 2, 3)
	d := w.duties
	starts := []Start{startFor(causeOperator, w.partition(), 3)}
	first := d.Begin(starts, w.now)[0]
	d.Done(first, []error{metadata.ErrOutcomeUnknown}, w.now)
	require.Equal(t, first.Items[0].Move, d.moves[w.id])
	later := d.Begin(starts, w.now)[0]
	d.Done(first, []error{metadata.ErrFencedLeaderEpoch}, w.now)
	require.Equal(t, later.Items[0].Move, d.moves[w.id], "another move's refusal says nothing of this one")
	d.Done(later, []error{metadata.ErrFencedLeaderEpoch}, w.now)
	require.Empty(t, d.moves)
}

func TestKeepsReportsOfNewerEpochs(t *testing.T) {
	w := newQuorumWorld(t, 1, 2, 3)
	d := w.duties
	epoch := w.partition().LeaderEpoch
	say := func(id, epoch int32) {
		d.Report(metadata.BrokerEpoch{ID: id, Epoch: w.epoch[id]}, []metadata.ReplicaReportItem{{Partition: w.id, Epoch: epoch, End: 5}})
	}
	say(2, epoch)
	d.Next(w.state.Image(), w.now)
	require.Empty(t, d.reports, "the partition is led in that epoch")
	say(2, epoch+1)
	say(3, epoch+1)
	require.Empty(t, d.Next(w.state.Image(), w.now).Proposals)
	w.fence(1)
	require.Len(t, d.Next(w.state.Image(), w.now).Proposals, 1, "nobody has to be asked again")
}

func TestReportsSlowElectionOnce(t *testing.T) {
	w := newQuorumWorld(t, 1, 2, 3)
	d := w.duties
	w.fence(1)
	news := d.Next(w.state.Image(), w.now).Waiting
	require.Empty(t, news)
	w.after(slowAfter)
	news = d.Next(w.state.Image(), w.now).Waiting
	require.Contains(t, news[0].Why, "no report from [2 3]")
	news = d.Next(w.state.Image(), w.now).Waiting
	require.Empty(t, news)
	d.Report(metadata.BrokerEpoch{ID: 2, Epoch: w.epoch[2]}, []metadata.ReplicaReportItem{{Partition: w.id, Epoch: w.partition().LeaderEpoch}})
	news = d.Next(w.state.Image(), w.now).Waiting
	require.Contains(t, news[0].Why, "no report from [3]")
}

func TestNewControllerRequestsReportsWithFirstHeartbeat(t *testing.T) {
	w := newQuorumWorld(t, 1, 2, 3)
	w.fence(1)
	d := w.duties
	d.Next(w.state.Image(), w.now)
	for id := int32(1); id <= 3; id++ {
		require.Equal(t, []record.PartitionID{w.id}, d.Wanted(id))
	}
}
