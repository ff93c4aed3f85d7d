package metadata

import (
	"fmt"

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
	LossEpoch int32              `json:"-"`                // with Unsafe: the leader epoch that the election begins
	Remote    *RemoteLog         `json:"-"`                // with Unsafe, in a tiered partition
	Range     *LostRange         `json:"range,omitempty"`  // of DataLossPossible after a damaged range was given up

	before *Partition // with Unsafe: the partition before the election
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
