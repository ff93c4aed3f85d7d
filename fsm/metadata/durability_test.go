package metadata

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// B lost power and is not certified when the topic changes to disk. Afterwards only proven replicas are trusted.
func TestChangeToDiskDoesNotTrustReplicaThatLostRecords(t *testing.T) {
	for _, rule := range []CommitRule{RuleISR, RuleQuorum} {
		w, p := abcOf(t, rule, DurabilityMemory, 2)
		trusted := func() []int32 { return TrustedReplicas(w.at(p), w.s.Image().Broker) }
		w.restart(b, losePower)
		require.Equal(t, []int32{a, c}, trusted())
		before := w.at(p)
		counted := w.finish(p, a, b, c)
		require.NoError(t, w.configure(p, TopicConfigChange{Durability: DurabilityDisk}))
		r := w.at(p)
		require.Equal(t, DurabilityMemoryToDisk, r.Durability)
		require.Equal(t, []int32{a, before.LeaderEpoch + 1, r.PartitionEpoch}, []int32{r.Leader, r.LeaderEpoch, r.BeginPE},
			"A leads a new epoch: positions reported before an fsync no longer count")
		require.Equal(t, before.LeaderBrokerEpoch, r.LeaderBrokerEpoch)
		require.Equal(t, []int32{a, c}, trusted(), "trust is still that of memory")
		require.ErrorIs(t, w.finished(counted), ErrFencedLeaderEpoch, "durNoBump: positions of the epoch before")

		require.ErrorIs(t, w.finished(w.finish(p, a)), ErrNotEligible, "%s", rule)
		require.ErrorIs(t, w.finished(w.finish(p, b, c)), ErrNotEligible, "the leader is not proven")
		require.NoError(t, w.finished(w.finish(p, a, c)))
		require.Equal(t, DurabilityDisk, w.at(p).Durability)
		require.Zero(t, w.at(p).BeginPE)
		require.Equal(t, []int64{w.epoch(a).Epoch, -1, w.epoch(c).Epoch}, w.certs(p, a, b, c))
		require.Equal(t, []int32{a, c}, trusted(), "%s", rule)
		w.certify(p, b)
		w.restart(b, losePower)
		require.Equal(t, []int32{a, b, c}, trusted(), "a power loss takes nothing that was flushed")
	}
}

// A bare majority finishes the change. A replica without evidence loses its certificate, even if it was trusted in memory.
func TestReplicaNotProvenOnDiskLosesTrust(t *testing.T) {
	w, p := abcOf(t, RuleQuorum, DurabilityMemory, 2)
	require.NoError(t, w.configure(p, TopicConfigChange{Durability: DurabilityDisk}))
	require.NoError(t, w.finished(w.finish(p, a, b)))
	require.Equal(t, []int32{a, b}, TrustedReplicas(w.at(p), w.s.Image().Broker))
	w.begin(p)
	require.ErrorIs(t, w.electReported(p, b, w.report(b, 1, 9), w.report(c, 1, 9)), ErrNotEligible, "C has no vote yet")
}

// All lose power before the change to disk is finished. It counts as in memory until then.
func TestPowerLossDuringChangeToDiskCountsAsInMemory(t *testing.T) {
	w, p := abcOf(t, RuleQuorum, DurabilityMemory, 2)
	require.NoError(t, w.configure(p, TopicConfigChange{Durability: DurabilityDisk}))
	f := w.finish(p, a, b)
	for _, id := range []int32{a, b, c} {
		w.restart(id, losePower)
	}
	require.Error(t, w.finished(f))
	require.Equal(t, OfflineUnsafe, w.s.Image().Safety(w.at(p)))
}

func TestChangeToDiskNeedsLeader(t *testing.T) {
	w, p := abcOf(t, RuleQuorum, DurabilityMemory, 2)
	w.fence(a)
	before := w.at(p)
	require.ErrorIs(t, w.configure(p, TopicConfigChange{Durability: DurabilityDisk}), ErrNotEligible)
	require.Same(t, before, w.at(p))
	require.NoError(t, w.configure(p, TopicConfigChange{Durability: DurabilityMemory}), "as it is")
}

func TestChangeToDiskNeedsWholeISR(t *testing.T) {
	w, p := abcOf(t, RuleISR, DurabilityMemory, 2)
	require.NoError(t, w.configure(p, TopicConfigChange{Durability: DurabilityDisk}))
	require.ErrorIs(t, w.finished(w.finish(p, a, b)), ErrNotEligible, "C is in the ISR")
	require.NoError(t, w.alter(p, a))
	require.Equal(t, []int32{b, c}, w.at(p).ELR)
	require.ErrorIs(t, w.finished(w.finish(p, a)), ErrNotEligible, "an ISR below the minimum")
	require.NoError(t, w.alter(p, a, c))
	require.NoError(t, w.finished(w.finish(p, a, c)))
	require.Empty(t, w.at(p).ELR)
}

func TestChangeToDiskCanBeAborted(t *testing.T) {
	w, p := abcOf(t, RuleISR, DurabilityMemory, 2)
	require.NoError(t, w.configure(p, TopicConfigChange{Durability: DurabilityDisk}))
	late := w.finish(p, a, b, c)
	before := w.at(p)
	require.NoError(t, w.configure(p, TopicConfigChange{Durability: DurabilityMemory}))
	r := w.at(p)
	require.Equal(t, DurabilityMemory, r.Durability)
	require.Zero(t, r.BeginPE)
	require.Equal(t, []int32{before.LeaderEpoch, before.PartitionEpoch + 1}, []int32{r.LeaderEpoch, r.PartitionEpoch})
	require.ErrorIs(t, w.finished(late), ErrInvalidUpdate)
}

// A power loss takes nothing from a disk topic, but counts once the topic is in memory, even if it came before. So the change
// certifies each trusted replica as of now.
func TestChangeToMemoryKeepsTrust(t *testing.T) {
	w, p := abcOf(t, RuleQuorum, DurabilityDisk, 2)
	w.restart(b, losePower)
	w.restart(c, func(r *RegisterBroker) { r.Mismatch = true })
	require.Equal(t, []int32{a, b}, TrustedReplicas(w.at(p), w.s.Image().Broker))
	before := w.at(p)
	require.NoError(t, w.configure(p, TopicConfigChange{Durability: DurabilityMemory}))
	r := w.at(p)
	require.Equal(t, DurabilityMemory, r.Durability)
	require.Equal(t, []int32{before.LeaderEpoch, before.PartitionEpoch + 1, 0}, []int32{r.LeaderEpoch, r.PartitionEpoch, r.BeginPE})
	require.Equal(t, []int64{w.epoch(a).Epoch, w.epoch(b).Epoch}, w.certs(p, a, b))
	require.Equal(t, []int32{a, b}, TrustedReplicas(r, w.s.Image().Broker), "C's disk is another one, and stays untrusted")
	w.restart(b, losePower)
	require.Equal(t, []int32{a}, TrustedReplicas(w.at(p), w.s.Image().Broker))
}

// The last leader of a disk topic lost power: followers may have flushed committed records that it had not. After the change
// to memory it may still vote, but its own report is not enough to elect it.
func TestChangeToMemoryDoesNotTrustLastLeaderAfterPowerLoss(t *testing.T) {
	w, p := abcOf(t, RuleQuorum, DurabilityDisk, 2)
	w.restart(a, losePower)
	w.unfence(a)
	require.ErrorIs(t, w.electReported(p, a, w.report(a, 0, 5)), ErrNotEligible)
	require.NoError(t, w.configure(p, TopicConfigChange{Durability: DurabilityMemory}))
	require.Equal(t, []int32{a, b, c}, TrustedReplicas(w.at(p), w.s.Image().Broker))
	require.ErrorIs(t, w.electReported(p, a, w.report(a, 0, 5)), ErrNotEligible)
	_, ok, _ := ChooseReported(w.at(p), []ReplicaReport{w.report(a, 0, 5)}, w.s.Image().Broker)
	require.False(t, ok)
	require.NoError(t, w.electReported(p, b, w.report(a, 0, 5), w.report(b, 0, 6)))

	// A last leader that lost nothing is elected by its own report.
	w, p = abcOf(t, RuleQuorum, DurabilityDisk, 2)
	w.fence(a)
	require.NoError(t, w.configure(p, TopicConfigChange{Durability: DurabilityMemory}))
	w.unfence(a)
	require.NoError(t, w.electReported(p, a, w.report(a, 0, 5)))

	// A present leader has lost nothing since its election, however long ago it was certified.
	w, p = abcOf(t, RuleISR, DurabilityDisk, 1)
	require.NoError(t, w.alter(p, a, b))
	w.restart(a, losePower)
	w.unfence(a)
	require.NoError(t, w.alter(p, b, a))
	w.fence(b)
	require.Less(t, w.at(p).Member(a).Cert, w.s.Image().Broker(a).LossPower)
	require.NoError(t, w.configure(p, TopicConfigChange{Durability: DurabilityMemory}))
	require.Equal(t, []int32{a, a}, []int32{w.at(p).Leader, w.at(p).LastLeader})
}

// An unsafe election under the quorum rule withdraws the other certificates, so that the next one is reported too.
func TestUnsafeElectionCertifiesOnlyItsLeader(t *testing.T) {
	w, p := abcOf(t, RuleQuorum, DurabilityMemory, 2)
	unsafe := func(forced bool) UnsafeElection {
		u := UnsafeElection{Partition: p, Epoch: w.at(p).LeaderEpoch, Leader: w.epoch(b), Forced: forced}
		u.Reports = []ReplicaReport{w.report(a, 0, 5), w.report(b, 0, 7), w.report(c, 0, 6)}
		return u
	}
	try := func(forced bool) error { return w.one(&UnsafeElect{Elections: []UnsafeElection{unsafe(forced)}}) }
	newDisk := func(id int32, directory string) *RegisterBroker {
		return &RegisterBroker{Broker: Broker{
			ID: id, Incarnation: "of " + directory, DirectoryID: directory, MinLevel: 1, MaxLevel: LatestLevel,
		}}
	}
	w.restart(b, losePower)
	w.fence(a)
	w.unfence(b)
	require.ErrorIs(t, try(false), ErrElectionNotNeeded, "the trusted majority of A and C has reported, so a safe leader can be elected")
	w.restart(c, losePower)
	w.unfence(c)
	require.ErrorIs(t, try(false), ErrNotEligible, "the last leader may come back")
	w.index++
	r, delta := w.s.Apply(w.index, newDisk(a, "new disk"))
	require.NoError(t, r.Err)
	require.Equal(t, EventPartitionUnsafe, delta.Events[len(delta.Events)-1].Kind, "an event without a change of the record")
	require.Equal(t, OfflineUnsafe, w.s.Image().Safety(w.at(p)))
	require.NoError(t, try(false))
	x := w.at(p)
	require.Equal(t, []int64{-1, w.epoch(b).Epoch, -1}, w.certs(p, a, b, c))
	require.Equal(t, []int32{b, b, x.LeaderEpoch}, []int32{x.Leader, x.LastLeader, x.LossEpoch})
	require.Equal(t, []int32{b}, x.ISR)
	w.unfence(a)
	w.fence(b)
	require.Contains(t, w.events(newDisk(b, "other disk")), EventPartitionUnsafe, "B dies, and that is reported again")
	require.Equal(t, OfflineUnsafe, w.s.Image().Safety(w.at(p)))
}

// Fencing the last live trusted replica is reported, though it changes no record.
func TestReportsLongWaitForElection(t *testing.T) {
	w, p := abcOf(t, RuleQuorum, DurabilityMemory, 2)
	fence := func(id int32) []string { return w.events(&FenceBrokers{Brokers: []BrokerEpoch{w.epoch(id)}}) }
	require.NotContains(t, fence(a), EventPartitionOffline, "B and C elect at once")
	require.Contains(t, fence(b), EventPartitionOffline, "C alone does not")
	require.NotContains(t, fence(c), EventPartitionOffline, "that was reported")
	require.Equal(t, NoNode, w.at(p).Leader)
}
