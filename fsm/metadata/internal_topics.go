package metadata

import (
	"slices"

	"cordwood/logstore/record"
)

// Names of the internal topics.
const (
	OffsetsTopic      = "__consumer_offsets"
	TransactionsTopic = "__transaction_state"
	SharesTopic       = "__share_group_state"
	// AuditTopic has a record for every administrative change and every denied request. Unlike the others it has time-based retention.
	AuditTopic = "__audit"
)

// InternalTopics lists the internal topics.
var InternalTopics = []string{OffsetsTopic, TransactionsTopic, SharesTopic, AuditTopic}

// InternalTopic reports whether name is an internal topic. Metadata responses flag these, and tools hide them.
func InternalTopic(name string) bool { return slices.Contains(InternalTopics, name) }

// InternalPartitions is the number of partitions of an internal topic. It never changes: the partition that holds a group or a
// transactional id follows from it. The audit topic has one, for a total order.
const InternalPartitions = 50

// auditRetention is how long the audit is kept unless an operator changes that: 30 days, in milliseconds.
const auditRetention = "2592000000"

// internalReplicas is the replication factor of internal topics, given enough nodes.
const internalReplicas = 3

// InternalCleanup returns the cleanup.policy of an internal topic.
func InternalCleanup(name string) string {
	if name == AuditTopic {
		return "delete"
	}
	return "compact"
}

// InternalShape is the desired replication config of internal topics.
type InternalShape struct {
	Replicas int
	MinISR   int32
	Rule     CommitRule
}

// ShapeOfInternal returns the InternalShape for the current cluster size, including fenced brokers, which are expected back. rule is
// the cluster's commit rule for three replicas; with fewer it is isr.
func ShapeOfInternal(i *Image, rule CommitRule) InternalShape {
	s := InternalShape{Replicas: min(internalReplicas, i.PlaceableBrokers()), Rule: RuleISR}
	if s.MinISR = DefaultMinISR(s.Replicas); s.Replicas >= internalReplicas {
		s.Rule = rule
	}
	return s
}

// NewInternalTopicWithID assigns the replicas of a new internal topic. It has disk durability, so that committed offsets survive a
// power loss. See ShapeOfInternal for rule and Place for start.
func NewInternalTopicWithID(i *Image, id record.TopicID, name string, rule CommitRule, start uint64) (NewTopic, error) {
	s := ShapeOfInternal(i, rule)
	partitions := InternalPartitions
	if name == AuditTopic {
		partitions = 1
	}
	assignment, err := Place(i, partitions, s.Replicas, start)
	if err != nil {
		return NewTopic{}, err
	}
	racks := i.LeaderRacks(nil)
	i.LeadFromRacks(assignment, racks, start, nil)
	t := NewTopic{
		ID: id, Name: name, Assignment: assignment, Rule: s.Rule, Durability: DurabilityDisk, Recovery: RecoverWaitAll,
		MinISR: s.MinISR, OrderByRacks: len(racks) > 0,
		Configs: map[string]string{
			SettingCleanupPolicy: InternalCleanup(name), SettingSegmentBytes: "104857600",
		},
	}
	if name == AuditTopic {
		t.Configs[SettingRetentionMS] = auditRetention
	}
	if name == TransactionsTopic {
		t.Configs[SettingUncleanElection] = "false" // whatever the nodes' default: losing a decision would split its transaction
	}
	return t, CheckLevel(i.level, t.NeedsLevel())
}

// excludedAfter returns p.Excluded after a reassignment to target. Automatic growth never removes a replica, so a target that does
// is an operator's, and every registered node outside it was left out on purpose. A balance or decommission excludes no node.
func (s *State) excludedAfter(p *Partition, target []int32) map[int32]string {
	removes := slices.ContainsFunc(p.Members, func(m Replica) bool { return !slices.Contains(target, m.ID) })
	wouldGrow := len(target) < internalReplicas && InternalTopic(s.head.TopicByID(p.ID.Topic).Name)
	if s.head.level < MembershipLevel || !removes || !wouldGrow || s.head.startedByOperation(p.ID, target) {
		return p.Excluded
	}
	excluded := map[int32]string{}
	for b := range s.head.ReplicaHosts() {
		if !slices.Contains(target, b.ID) {
			excluded[b.ID] = b.DirectoryID
		}
	}
	return excluded
}

// WeakSettings returns the configs, as name=value, under which a power loss or an election can lose a partition's committed records
// although no disk is lost.
func WeakSettings(p *Partition, uncleanElection bool) (weak []string) {
	if p.Durability != DurabilityDisk { // until a change to disk is complete
		weak = append(weak, SettingCommitDurability+"="+string(DurabilityMemory))
	}
	if p.Recovery == RecoverProactive {
		weak = append(weak, SettingRecovery+"="+string(RecoverProactive))
	}
	if uncleanElection {
		weak = append(weak, SettingUncleanElection+"=true")
	}
	return weak
}
