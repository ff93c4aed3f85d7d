package partition

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
)

func TestAcksCombineCountAndCommitSeparately(t *testing.T) {
	for _, x := range []struct {
		a, b int16
		want Acks
	}{
		{0, 0, Acks{}},
		{0, 1, Acks{Copies: 1}},
		{2, 3, Acks{Copies: 3}},
		{0, AcksAll, Acks{Copies: 1, Commit: true}},
		{3, AcksAll, Acks{Copies: 3, Commit: true}},
	} {
		require.Equal(t, x.want, AcksOf(x.a).And(AcksOf(x.b)))
		require.Equal(t, x.want, AcksOf(x.b).And(AcksOf(x.a)))
	}
}

func TestRejectsWriteThatNeedsAReplicaWhichCannotCopy(t *testing.T) {
	later := func(o *testLeader) {
		o.now = o.now.Add(opts.LagMax + time.Second)
		o.fetch(2, 12, 1)
	}
	for name, disable := range map[string]func(o *testLeader){
		"fenced":      func(o *testLeader) { o.b[3].Fenced = true },
		"quarantined": func(o *testLeader) { o.rec.Missing = []metadata.Missing{{Replica: 3}} },
		"full disk": func(o *testLeader) {
			o.OnFetch(Fetch{Replica: 3, BrokerEpoch: 13, LeaderEpoch: o.Epoch(), LastFetchedEpoch: -1, DiskFull: true}, o.b, o.log, o.now)
		},
		"silent": func(o *testLeader) {
			o.fetch(3, 13, 1)
			later(o)
		},
		"lagging": func(o *testLeader) {
			later(o)
			o.fetch(3, 13, 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			rec := record3(1, 2, 3)
			rec.Rule, rec.MinISR = metadata.RuleQuorum, 1
			o := lead(t, newMemLog(), rec)
			o.write(1)
			require.NoError(t, o.Admit(Acks{Copies: 3}, o.b, o.now))
			disable(o)
			require.Error(t, o.Admit(Acks{Copies: 3}, o.b, o.now))
			require.NoError(t, o.Admit(Acks{Copies: 1}, o.b, o.now))
			if len(o.rec.Missing) == 0 {
				require.ErrorIs(t, o.Admit(Acks{Copies: 3}, o.b, o.now), ErrNotEnoughReplicas)
				require.NoError(t, o.Admit(AcksOf(AcksAll), o.b, o.now))
				o.b[2].Fenced = true
				require.ErrorIs(t, o.Admit(AcksOf(AcksAll), o.b, o.now), ErrNotEnoughReplicas, "nor does it count for a majority")
			}
		})
	}
}

func TestSilentFollowerLeavesISRWhenACountIsRejected(t *testing.T) {
	o := lead(t, newMemLog(), record3(1, 2, 3))
	o.fetch(3, 13, 0)
	o.now = o.now.Add(opts.LagMax + time.Second)
	o.fetch(2, 12, 0)
	require.ErrorIs(t, o.Admit(Acks{Copies: 3}, o.b, o.now), ErrNotEnoughReplicas)
	require.Equal(t, []metadata.BrokerEpoch{{ID: 1, Epoch: 11}, {ID: 2, Epoch: 12}}, o.OnRejected(o.b, o.log, o.now).Propose.ISR)
}

func TestOnlyOrderedWaitsHoldBackLaterOnes(t *testing.T) {
	o := lead(t, newMemLog(), record3(1, 2))
	var w Waits[int]
	var got []int
	done := func(who int, err error) { require.NoError(t, err); got = append(got, who) }
	o.write(3)
	w.PushInOrder(0, Acks{Copies: 3, Commit: true}, 0)
	w.PushInOrder(1, AcksOf(AcksAll), 1)
	w.Push(2, AcksOf(AcksAll), 2)
	o.fetch(2, 12, 3)
	w.Complete(o.Leader, o.log, done)
	require.Equal(t, []int{2}, got)
	o.fetch(3, 13, 1)
	w.Complete(o.Leader, o.log, done)
	require.Equal(t, []int{2, 0, 1}, got)
}
