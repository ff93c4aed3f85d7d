package metadata

import (
	"slices"

	"cordwood/logstore/record"
)

// Missing records that a replica holds committed records which the leader lacks. That happens only if a data directory was rolled back
// unnoticed. Until an operator chooses a leader, acks=all is rejected, so that the two logs don't diverge further.
type Missing struct {
	Replica int32 `json:"replica"`
	From    int64 `json:"from"` // offset at which the logs diverge
	End     int64 `json:"end"`  // high watermark of the replica: below it records were committed
}

// Contradiction is a follower's report that its leader's log diverges below the follower's high watermark.
type Contradiction struct {
	Partition   record.PartitionID `json:"partition"`
	LeaderEpoch int32              `json:"leaderEpoch"` // of the leader that lacks them: compare-and-set
	From        int64              `json:"from"`
	End         int64              `json:"end"`
}

// ReportMissing carries the contradictions that one broker has found; each succeeds or fails independently. Since metadata level 4.
type ReportMissing struct {
	Broker BrokerEpoch     `json:"broker"`
	Items  []Contradiction `json:"items"`
}

func (s *State) reportMissing(c *ReportMissing) Result {
	if err := s.checkEpoch(c.Broker); err != nil {
		return Result{Err: err}
	}
	return Result{Items: each(c.Items, func(i Contradiction) error {
		old, err := s.lookup(i.Partition)
		if err != nil {
			return err
		}
		if err := checkLeaderEpoch(old, i.LeaderEpoch); err != nil {
			return err
		}
		b := c.Broker.ID
		if !old.IsReplica(b) || old.Leader == b || old.Leader == NoNode || i.From >= i.End {
			return reject(ErrInvalidRequest, "node %d reports records from %d to %d that leader %d lacks", b, i.From, i.End, old.Leader)
		}
		m := Missing{Replica: b, From: i.From, End: i.End}
		if slices.Contains(old.Missing, m) {
			return nil
		}
		next := old.clone()
		next.Missing = append(next.missingExcept(b), m)
		s.commit(old, next, noDataLoss, bumpAlways)
		s.partitionEvent(EventRecordsMissing, next, b, "node %d has committed records from %d to %d that leader %d lacks: "+
			"acks=all is rejected until an operator chooses a log", b, i.From, i.End, old.Leader)
		return nil
	})}
}

// missingExcept returns p.Missing without the entry of one replica.
func (p *Partition) missingExcept(replica int32) []Missing {
	return slices.DeleteFunc(slices.Clone(p.Missing), func(m Missing) bool { return m.Replica == replica })
}

// pruneMissing drops the entries of next.Missing that are obsolete: the leader changed, or the replica lost data, was removed or
// rejoined the ISR.
func pruneMissing(old, next *Partition, lost lostIn) {
	if next.Leader != old.Leader && next.Leader != NoNode || next.LossEpoch != old.LossEpoch {
		next.Missing = nil
	}
	next.Missing = slices.DeleteFunc(next.Missing, func(m Missing) bool {
		follows := slices.Contains(next.ISR, m.Replica) && !slices.Contains(old.ISR, m.Replica) // it has the leader's log now
		return follows || lost(m.Replica) || !next.IsReplica(m.Replica)
	})
	if len(next.Missing) == 0 {
		next.Missing = nil
	}
}
