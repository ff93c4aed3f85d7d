package metadata

import (
	"fmt"
	"strings"

	"cordwood/logstore/record"
)

// The kinds of events.
const (
	EventDataLoss           = "DataLossPossible"       // acknowledged records may be lost: an unsafe election, or a range was given up
	EventPartitionOffline   = "PartitionOffline"       // no leader; waiting for an eligible replica
	EventPartitionUnsafe    = "PartitionOfflineUnsafe" // no leader, and no replica is known to have all committed records
	EventReplicaDamaged     = "ReplicaDamaged"
	EventRecordsMissing     = "CommittedRecordsMissing" // a replica has committed records that its leader lacks
	EventReplicaAbandoned   = "ReplicaAbandoned"        // an operator has given up the replica of a lost node
	EventBrokerRegistered   = "BrokerRegistered"
	EventBrokerFenced       = "BrokerFenced"
	EventBrokerUnfenced     = "BrokerUnfenced"
	EventBrokerDraining     = "BrokerDraining"
	EventBrokerUnregistered = "BrokerUnregistered"
	EventLevel              = "LevelFinalised"

	EventRuleBegun          = "RuleChangeBegun"
	EventRuleFinished       = "RuleChangeFinished"
	EventRuleAborted        = "RuleChangeAborted"
	EventDurabilityBegun    = "DurabilityChangeBegun"
	EventDurabilityFinished = "DurabilityChangeFinished"
	EventDurabilityAborted  = "DurabilityChangeAborted"
	EventReassignBegun      = "ReassignmentBegun"
	EventReassignJoint      = "ReassignmentJoint" // joint consensus has begun
	EventReassigned         = "ReassignmentFinished"
	EventReassignCancelled  = "ReassignmentCancelled"

	EventOperationBegun     = "OperationBegun" // a balance or a decommission
	EventOperationFinished  = "OperationFinished"
	EventOperationCancelled = "OperationCancelled"
)

// Event is an outcome of applying a command that operators should see.
type Event struct {
	Kind      string             `json:"kind"`
	Broker    int32              `json:"broker"` // NoNode unless the event is about a broker or one of its replicas
	Partition record.PartitionID `json:"partition"`
	Topic     string             `json:"topic"` // empty unless the event is about a partition
	Detail    string             `json:"detail"`
	Unsafe    *UnsafeElection    `json:"unsafe,omitempty"` // of DataLossPossible after an unsafe election
	Remote    *RemoteLog         `json:"-"`                // with Unsafe, in a tiered partition
	Range     *LostRange         `json:"range,omitempty"`  // of DataLossPossible after a damaged range was given up
}

// Lost is UnsafeElection.Lost for a DataLossPossible event. It accounts for the remote log, which no election loses: a leader that ends
// below it, or has an older epoch there, continues at its end. For a range that was given up, it returns its bounds.
func (e *Event) Lost() (first, committed int64) {
	if e.Range != nil {
		return e.Range.From, e.Range.End
	}
	first, committed = e.Unsafe.Lost()
	if e.Remote == nil {
		return first, committed
	}
	for _, r := range e.Unsafe.Reports {
		if r.Broker == e.Unsafe.Leader && (first < e.Remote.End || r.LastEpoch < e.Remote.EndEpoch) {
			first = e.Remote.End
		}
	}
	committed = first
	for _, r := range e.Unsafe.Reports {
		committed = max(committed, r.HW)
	}
	return first, committed
}

func (s *State) brokerEvent(kind string, id int32, format string, args ...any) {
	s.pending.events = append(s.pending.events, Event{Kind: kind, Broker: id, Detail: fmt.Sprintf(format, args...)})
}

func (s *State) partitionEvent(kind string, p *Partition, broker int32, format string, args ...any) {
	e := Event{Kind: kind, Broker: broker, Partition: p.ID, Detail: fmt.Sprintf(format, args...)}
	if t := s.head.TopicByID(p.ID.Topic); t != nil {
		e.Topic = t.Name
	}
	s.pending.events = append(s.pending.events, e)
}

// Lost returns the offsets that an unsafe election may have lost: all from first on. Those below committed were certainly committed. It
// is a lower bound, because reported high watermarks may be stale, and at least first.
func (u *UnsafeElection) Lost() (first, committed int64) {
	for _, r := range u.Reports {
		if r.Broker == u.Leader {
			first = u.keptBelow(r)
		}
	}
	if u.Fork != nil {
		first = min(first, u.Fork.CommonEnd)
	}
	committed = first
	for _, r := range u.Reports {
		committed = max(committed, r.HW)
	}
	return first, committed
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
