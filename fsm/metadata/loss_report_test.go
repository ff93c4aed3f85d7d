package metadata

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Node 1 wins the election of epoch 8 with a log that ends at 50, and a high watermark of 40.
func TestFirstLostOffsetIsNeverTooHigh(t *testing.T) {
	for name, tc := range map[string]struct {
		lastEpoch int32
		before    Partition
		remote    *RemoteLog
		fork      *ElectionFork
		want      int64
	}{
		"it has the last leader's epoch":    {lastEpoch: 7, want: 50},
		"a later leader may have committed": {lastEpoch: 6, want: 40},
		"it has missed an unsafe election":  {lastEpoch: 4, before: Partition{LossEpoch: 5, LossLeader: 2}, want: 0},
		"it has won that election":          {lastEpoch: 4, before: Partition{LossEpoch: 5, LossLeader: 1}, want: 40},
		"it has records from after that":    {lastEpoch: 5, before: Partition{LossEpoch: 5, LossLeader: 2}, want: 40},
		"records were missing already":      {lastEpoch: 7, before: Partition{Missing: []Missing{{Replica: 2, From: 9, End: 12}}}, want: 9},
		"the store has the records":         {lastEpoch: 6, remote: &RemoteLog{End: 45, EndEpoch: 6}, want: 45},
		"the store has only one history":    {lastEpoch: 7, remote: &RemoteLog{End: 45}, fork: &ElectionFork{KnownCommonBelow: 3}, want: 3},
	} {
		winner := BrokerEpoch{ID: 1, Epoch: 1}
		reports := []ReplicaReport{{Broker: winner, LastEpoch: tc.lastEpoch, End: 50, HW: 40}}
		e := Event{Unsafe: &UnsafeElection{Epoch: 8, Leader: winner, Reports: reports, Fork: tc.fork}, Remote: tc.remote, before: &tc.before}
		first, _ := e.Lost()
		require.Equal(t, tc.want, first, name)
	}
}
