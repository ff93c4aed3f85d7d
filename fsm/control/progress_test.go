package control

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

func TestReportsCopyThatDoesNotGainOnItsLeader(t *testing.T) {
	w := newQuorumWorld(t, 1, 2, 3)
	w.epoch[4] = w.alive(4)
	w.reassign(1, 2, 4)
	move := metadata.PlannedMove{Partition: w.id, From: []int32{1, 2, 3}, To: []int32{1, 2, 4}}
	var r run
	stallsAt := func(leaderBytes, copiedBytes int64) []string {
		usage := Usage{1: {Sizes: map[record.PartitionID]int64{w.id: leaderBytes}}, 4: {Sizes: map[record.PartitionID]int64{w.id: copiedBytes}}}
		r.stalls = nil
		r.watchCopies(w.state.Image(), []metadata.PlannedMove{move}, usage, w.now)
		w.after(stallAfter)
		return r.stalls
	}
	require.Empty(t, stallsAt(1000, 0))
	require.Empty(t, stallsAt(1100, 200))
	require.Equal(t, []string{"node 4 copies t/0 no faster than producers write to it: check its link, disk and replication throttles"},
		stallsAt(2000, 400))
	require.Empty(t, stallsAt(2100, 600), "it gains again, although it is further behind than at first")
	w.fill(4)
	require.Empty(t, stallsAt(3000, 700), "the move no longer waits for it")
}
