package control

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
)

// forkedWorld has a partition that needs an unsafe election. Node 1 has the most complete log, from a history that forked after epoch 2.
// It has that epoch up to offset 15.
func forkedWorld(t *testing.T, level int32, replicas ...int32) *planWorld {
	w := newPlanWorldIn(newSessionWorldAt(t, level), metadata.RuleISR, metadata.RecoverWaitAll, replicas...)
	w.isr(1)
	w.fence(1)
	w.comeBack(1)
	common := new(int32(2))
	w.reportItem(1, metadata.ReplicaReportItem{LastEpoch: 5, End: 90, HW: 90, CommonEpoch: common, CommonEnd: 15, CommonEndEpoch: common})
	return w
}

func TestElectionOfAForkedLogNamesWhatBothHistoriesHave(t *testing.T) {
	for name, tc := range map[string]struct {
		other metadata.ReplicaReportItem
		want  int64
	}{
		"the other replica has only common records": {metadata.ReplicaReportItem{LastEpoch: 2, End: 12, HW: 10}, 10},
		"the lost history has cut those":            {metadata.ReplicaReportItem{LastEpoch: 2, End: 30, HW: 30}, 15},
		"it has led without writing":                {metadata.ReplicaReportItem{LastEpoch: 3, RecordEpoch: new(int32(2)), End: 12, HW: 10}, 10},
		"it has committed an older tail":            {metadata.ReplicaReportItem{LastEpoch: 1, End: 12, HW: 12}, 0},
		"it has records from after the fork":        {metadata.ReplicaReportItem{LastEpoch: 3, End: 20, HW: 20}, 0},
		"it is from the lost history too":           {metadata.ReplicaReportItem{LastEpoch: 2, End: 20, HW: 20, CommonEpoch: new(int32(2))}, 0},
	} {
		w := forkedWorld(t, metadata.ForkLevel, 1, 2)
		w.reportItem(2, tc.other)
		plan := w.plan()
		require.Equal(t, &metadata.DisputedEpochs{After: 2, Before: 6}, w.unsafe(plan).Disputed, name)
		first, _ := plan.unsafeElect[0].Lost()
		require.Equal(t, tc.want, first, name)
	}
}

func TestElectionAgainstAForkedLogReportsItsRecords(t *testing.T) {
	w := forkedWorld(t, metadata.ForkLevel, 1, 2)
	w.reportItem(2, metadata.ReplicaReportItem{LastEpoch: 6, End: 20, HW: 20})
	plan := w.plan()
	require.Nil(t, w.unsafe(plan).Disputed, "node 1 knows of its fork")
	first, committed := plan.unsafeElect[0].Lost()
	require.Equal(t, []int64{0, 90}, []int64{first, committed})
}

func TestElectionOfASoleReplicaDisputesNothing(t *testing.T) {
	w := forkedWorld(t, metadata.ForkLevel, 1)
	require.Nil(t, w.unsafe(w.plan()).Disputed)
}

func TestElectionBelowForkLevelIsAsReleased(t *testing.T) {
	w := forkedWorld(t, metadata.ForkLevel-1, 1, 2)
	w.report(2, 3, 20)
	require.Nil(t, w.unsafe(w.plan()).Disputed)
}

func TestDisputedEpochsLastUntilEveryReplicaHasFollowed(t *testing.T) {
	w := forkedWorld(t, metadata.ForkLevel, 1, 2)
	w.report(2, 3, 20)
	w.unsafe(w.plan())
	electAgain := func(winner metadata.ReplicaReportItem) *metadata.DisputedEpochs {
		w.fence(1)
		w.comeBack(1)
		w.reportItem(1, winner)
		w.report(2, 3, 20)
		return w.unsafe(w.plan()).Disputed
	}
	require.Equal(t, &metadata.DisputedEpochs{After: 2, Before: 6}, electAgain(metadata.ReplicaReportItem{LastEpoch: 6, End: 95}))
	secondFork := metadata.ReplicaReportItem{LastEpoch: 9, End: 99, CommonEpoch: new(int32(7))}
	require.Equal(t, &metadata.DisputedEpochs{After: 2, Before: 10}, electAgain(secondFork))
}
