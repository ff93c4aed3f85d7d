package configs

// rackAwareSelector is Kafka's replica.selector.class for replication.replica_selector rack.
const rackAwareSelector = "org.apache.kafka.common.replica.RackAwareReplicaSelector"

// FollowerReads reports whether consumers may fetch from a follower in their rack.
func (r Replication) FollowerReads() bool { return r.ReplicaSelector == "rack" }

// SelectorClass returns ReplicaSelector as Kafka's replica.selector.class, which is empty if the leader serves all consumers.
func (r Replication) SelectorClass() string {
	if r.FollowerReads() {
		return rackAwareSelector
	}
	return ""
}
