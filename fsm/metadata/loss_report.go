package metadata

import (
	"fmt"
	"strings"
)

// This file computes the offsets that a DataLossPossible event names. The first may be too low, but never too high.

// Lost is UnsafeElection.Lost for a DataLossPossible event, with what the metadata knows besides the reports. For a range that was given
// up, it returns its bounds.
func (e *Event) Lost() (first, committed int64) {
	if e.Range != nil {
		return e.Range.From, e.Range.End
	}
	u := e.Unsafe
	winner := u.winner()
	first = u.keptBelow(winner)
	if e.missedEarlierLoss(winner) {
		first = 0
	}
	// No election loses the remote log: a leader that ends below it, or has an older epoch there, continues at its end.
	if e.Remote != nil && (first < e.Remote.End || winner.LastEpoch < e.Remote.EndEpoch) {
		first = e.Remote.End
	}
	if e.before != nil {
		for _, m := range e.before.Missing {
			first = min(first, m.From)
		}
	}
	return u.lostFrom(first)
}

// missedEarlierLoss reports whether the winner may never have matched its log with a leader's since the previous unsafe election. Its
// high watermark is then only its log start, below which that election's history may have put other records.
func (e *Event) missedEarlierLoss(winner ReplicaReport) bool {
	hadLoss := e.before != nil && e.before.LossEpoch > 0
	return hadLoss && winner.LastEpoch < e.before.LossEpoch && winner.Broker.ID != e.before.LossLeader
}

// Lost returns the offsets that an unsafe election may have lost: all from first on. Those below committed were certainly committed. It
// is a lower bound, because reported high watermarks may be stale, and at least first.
func (u *UnsafeElection) Lost() (first, committed int64) { return u.lostFrom(u.keptBelow(u.winner())) }

// lostFrom returns the result of Lost, given that the winner keeps its own history's committed records below an offset.
func (u *UnsafeElection) lostFrom(offset int64) (first, committed int64) {
	first = offset
	if u.Fork != nil {
		first = min(first, u.Fork.KnownCommonBelow)
	}
	committed = first
	for _, r := range u.Reports {
		committed = max(committed, r.HW)
	}
	return first, committed
}

// winner returns the new leader's report.
func (u *UnsafeElection) winner() ReplicaReport {
	for _, r := range u.Reports {
		if r.Broker == u.Leader {
			return r
		}
	}
	return ReplicaReport{}
}

// keptBelow returns an offset below which the winner's log has every committed record.
//
// The election's own epoch has had no leader. So a log of the epoch just before is a prefix of the last leader's, which had every
// committed record. An older log may end in records that were never committed, and a later leader may have committed others at those
// offsets. The other reports cannot rule that out, since a replica may have lost that leader's records. Only the winner's high watermark
// is certain then.
func (u *UnsafeElection) keptBelow(winner ReplicaReport) int64 {
	switch {
	case winner.Partial: // it may lack the value of any key
		return 0
	case winner.LastEpoch >= u.Epoch-1:
		return winner.End
	}
	return min(winner.HW, winner.End)
}

// lossDetail describes the possibly lost offsets and each replica's report.
func lossDetail(e *Event) string {
	var b strings.Builder
	u := e.Unsafe
	first, committed := e.Lost()
	fmt.Fprintf(&b, "broker %d leads: records at offset %d and above may be gone", u.Leader.ID, first)
	if committed > first {
		fmt.Fprintf(&b, ", and %d to %d were committed", first, committed-1)
	}
	for _, r := range u.Reports {
		fmt.Fprintf(&b, "; broker %d: last epoch %d, end %d, high watermark %d", r.Broker.ID, r.LastEpoch, r.End, r.HW)
		if r.Partial {
			b.WriteString(", and lacks values that compaction removed for newer ones")
		}
	}
	return b.String()
}
