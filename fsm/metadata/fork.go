package metadata

import "slices"

// After a majority was rolled back or restored, two histories of a partition may have used the same leader epochs for different records
// (fsm/partition/fork.go). An unsafe election can choose a log of either history. Replication alone would then take the other history's
// records for equal to the leader's, so the election leaves a DisputedEpochs in the partition.

// ElectedFork describes the winner of an unsafe election whose log is from a lost history. From ForkLevel on.
type ElectedFork struct {
	// CommonEpoch is the last leader epoch from before the fork, or record.NoEpoch.
	CommonEpoch int32 `json:"commonEpoch"`
	// CommonEnd is an offset below which both histories are known to have the same records.
	CommonEnd int64 `json:"commonEnd"`
}

// DisputedEpochs are the leader epochs between two bounds, both exclusive. A replica that has not followed a leader since the election
// of epoch Before may have other records in them than the leader.
type DisputedEpochs struct {
	After  int32 `json:"after"`
	Before int32 `json:"before"`
}

// Contains reports whether a leader epoch is disputed. The receiver may be nil.
func (d *DisputedEpochs) Contains(epoch int32) bool {
	return d != nil && d.After < epoch && epoch < d.Before
}

// disputedBy returns the disputed epochs after the election of a forked log in a leader epoch. Those of an earlier election stay
// disputed if a member may have missed it.
func (p *Partition) disputedBy(fork *ElectedFork, leaderEpoch int32) *DisputedEpochs {
	disputed := &DisputedEpochs{After: fork.CommonEpoch, Before: leaderEpoch}
	uncertified := slices.ContainsFunc(p.Members, func(m Replica) bool { return m.Cert < 0 })
	if p.Disputed != nil && uncertified {
		disputed.After = min(disputed.After, p.Disputed.After)
	}
	return disputed
}
