package controller

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// The target catches up with its leader, and then fails to report its log before the election ends.
func TestOperatorsElectionIsRepeatedOnceAfterALateReport(t *testing.T) {
	t.Parallel()
	for _, target := range []struct {
		name              string
		rejoins, recovers bool
		leader, elections int32
	}{
		{name: "stalled once", rejoins: true, recovers: true, leader: 2, elections: 2},
		{name: "always slow", rejoins: true, leader: 1, elections: 2},
		{name: "hung", leader: 1, elections: 1},
	} {
		t.Run(target.name, func(t *testing.T) {
			t.Parallel()
			tc := newTestCluster(t, 1, func(o *Options) { o.PreferredInterval, o.SessionTimeout = time.Hour, time.Hour })
			tc.nodes[1].start()
			b1, b2, b3 := threeBrokers(t, tc)
			id := createQuorum(tc, "q", 1, b1, b2, b3)[0]
			c := tc.awaitController().ctl
			epoch := partition(tc, id).LeaderEpoch

			b2.setMute(true)
			result := make(chan error, 1)
			go func() { result <- c.ElectLeaders(t.Context(), false, 2, []record.PartitionID{id})[id] }()
			tc.awaitLeader(id, "the former leader leads again", leads(b1, epoch))
			b2.setMute(!target.recovers)
			if target.rejoins {
				expandISR(t, tc, id, 1, 2, 3)
			}

			err := <-result
			if target.recovers {
				require.NoError(t, err)
			} else {
				require.ErrorIs(t, err, metadata.ErrNotEligible)
				require.ErrorContains(t, err, "node 2 did not report its log within")
			}
			require.Equal(t, target.leader, partition(tc, id).Leader)
			require.Equal(t, epoch+target.elections, partition(tc, id).LeaderEpoch)
		})
	}
}
