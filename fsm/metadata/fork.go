package metadata

import "slices"

// After a majority was rolled back or restored, two histories of a partition may have used the same leader epochs for different records
// (fsm/partition/fork.go). An unsafe election can choose a log of either history. Replication alone would then take the other history's
// records for equal to the leader's, so the election leaves a DisputedEpochs in the partition.

// ElectionFork describes an unsafe election in which a log of a lost history takes part. From ForkLevel on.
type ElectionFork struct {
	// KnownCommonBelow is an offset below which both histories have the same records.
	KnownCommonBelow int64 `json:"knownCommonBelow"`
	// WinnerCommonEpoch is set if such a log wins. It is its last leader epoch from before the fork, or record.NoEpoch.
	WinnerCommonEpoch *int32 `json:"winnerCommonEpoch,omitempty"`
}

// DisputedEpochs are the leader epochs between two bounds, both exclusive. A replica that has not applied the unsafe election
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
func (p *Partition) disputedBy(commonEpoch, leaderEpoch int32) *DisputedEpochs {
	disputed := &DisputedEpochs{After: commonEpoch, Before: leaderEpoch}
	uncertified := slices.ContainsFunc(p.Members, func(m Replica) bool { return m.Cert < 0 })
	if p.Disputed != nil && uncertified {
		disputed.After = min(disputed.After, p.Disputed.After)
	}
	return disputed
}
