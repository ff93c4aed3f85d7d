// Package logmsg holds the log messages that fault tests and torture wait for or count. The nodes log through these constants, so a
// reworded message cannot leave them looking for a line that no longer appears.
package logmsg

// Log messages.
const (
	// CreatingCluster is logged by the node that bootstraps Raft.
	CreatingCluster = "creating the cluster"
	// WaitingForCluster is logged by a node that belongs to no cluster and may not create one yet.
	WaitingForCluster = "waiting for a cluster"
	// BecameController is logged by the Raft leader once it acts as the controller.
	BecameController = "this node is the controller"
	// MembershipChanged is logged by the controller for each change of the Raft configuration.
	MembershipChanged = "raft membership changed"
	// ISRChanged is logged by the controller for the partitions whose ISR has changed in the same way.
	ISRChanged = "ISR changed"
	// DataOpened is logged at startup, once the data directory is locked and inspected.
	DataOpened = "data directory opened"
	// Registered is logged by a node that has received its broker epoch.
	Registered = "registered"
	// Leading is logged, at DEBUG, by a replica that becomes the leader of its partition.
	Leading = "leading"
	// ElectedUnsafely is logged by the replica that an unsafe election has chosen. It repeats the controller's DataLossPossible event.
	ElectedUnsafely = "an unsafe election has chosen this replica: acknowledged records may be lost"
	// NodeGone is logged when gossip declares a peer dead.
	NodeGone = "peer is unreachable"
	// MajorityLost is logged by a node that cannot reach a majority of the voters.
	MajorityLost = "majority of the voters lost: topics, settings and leaders cannot change. Start the missing nodes"
	// MajorityBack follows MajorityLost once there is a controller again.
	MajorityBack = "the cluster has a controller again: the metadata can change"
	// LogTruncated is logged by a follower that removes a divergent suffix.
	LogTruncated = "truncated the log to match the leader's"
	// LogEmptied is logged by a follower whose whole log is below the leader's log start offset.
	LogEmptied = "emptied the log: it starts again at the leader's log start"
	// LogRestarted is logged by a replica of a tiered partition that continues at the remote end offset.
	LogRestarted = "emptied the log: it starts again at the remote end"
	// LogCompacted is logged after each compaction of a log.
	LogCompacted = "log compacted"
)

// TombstonesGoneBelow is the attribute of LogCompacted with the offset below which tombstones have been removed.
const TombstonesGoneBelow = "tombstonesGoneBelow"

// Values of the attribute "reason" of MembershipChanged.
const (
	// ServerJoined is the reason for adding a node as a non-voter.
	ServerJoined = "it joined"
	// VoterReturned is the reason for promoting a node that was a voter before its data directory was replaced.
	VoterReturned = "the node's old voter is of another directory"
	// OldVoterRemoved is the reason for removing the voter of a replaced data directory.
	OldVoterRemoved = "the node votes from another directory now"
)
