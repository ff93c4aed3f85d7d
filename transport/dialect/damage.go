package dialect

import "cordwood/fsm/partition"

// DamageAction is what a DamageRequest asks for.
type DamageAction string

// DamageScrubStatus belongs in ListPartitionReassignments, the others in AlterPartitionReassignments.
const (
	DamageScrub       DamageAction = "scrub"
	DamageScrubStatus DamageAction = "scrub-status"
	DamageGiveUp      DamageAction = "give-up"
)

// DamageRequest is the body of TagDamage in requests. A scrub concerns the node that receives it, and ends when nobody requests its status
// any more. Giving up needs the partition's leader.
type DamageRequest struct {
	Action    DamageAction `json:"action"`
	Scrub     string       `json:"scrub,omitempty"` // an id that the client chooses, so that a retry starts no second scrub
	Topic     string       `json:"topic,omitempty"` // for a scrub, empty selects all topics and raft's files
	Partition int32        `json:"partition,omitempty"`
	Offsets   OffsetRange  `json:"offsets,omitzero"` // the damaged ranges that overlap them are given up
	// Node is the addressee. A node of an earlier release forwards the request to the controller, which must not respond in its place.
	Node *int32 `json:"node,omitempty"`
}

// DamageResponse is the body of TagDamage in responses.
type DamageResponse struct {
	Scrub   *ScrubStatus  `json:"scrub,omitempty"`
	GivenUp []OffsetRange `json:"givenUp,omitempty"`
}

// OffsetRange is the offsets [From, End).
type OffsetRange struct {
	From int64 `json:"from"`
	End  int64 `json:"end"`
}

// ScrubStatus is the state of a requested scrub on one node. The fields after Finished are set once it is true. They follow the repairs.
type ScrubStatus struct {
	Replicas   int   `json:"replicas"` // that the node's metadata assigned to it when the scrub was requested
	Bytes      int64 `json:"bytes"`    // read so far
	TotalBytes int64 `json:"totalBytes"`
	Finished   bool  `json:"finished"`

	Findings []ScrubFinding `json:"findings,omitempty"` // a bounded list, the worst first, without the topics that ACLs hide
	Damaged  int            `json:"damaged,omitempty"`  // replicas that are damaged or have lost records, listed or not
	Unread   int            `json:"unread,omitempty"`
	Repaired int            `json:"repaired,omitempty"`

	RaftRebuilt int    `json:"raftRebuilt,omitempty"` // snapshots
	RaftDamage  string `json:"raftDamage,omitempty"`
	RaftError   string `json:"raftError,omitempty"` // why raft's files were not checked
}

// ScrubFinding is a replica that a scrub did not simply find intact.
type ScrubFinding struct {
	Topic     string         `json:"topic"`
	Partition int32          `json:"partition"`
	Found     int            `json:"found"`             // damaged ranges, including those that were known
	Rebuilt   int            `json:"rebuilt"`           // indexes, snapshots and state files
	Ranges    []DamagedRange `json:"ranges,omitempty"`  // that are not repaired; a bounded list
	GivenUp   []OffsetRange  `json:"givenUp,omitempty"` // since the scrub was requested; a bounded list
	Damaged   string         `json:"damaged,omitempty"` // why the end of the log is in doubt
	Error     string         `json:"error,omitempty"`   // why it was not read completely

	Uncertified bool `json:"uncertified,omitempty"` // it may lack records that it has acknowledged; counts as unread

	Quarantined string `json:"quarantined,omitempty"` // why its records are not the leader's; counts as unread
}

// RepairBlocker is why a damaged range is not repaired yet.
type RepairBlocker = partition.RepairBlocker

// The values of RepairBlocker, which fsm/partition explains.
const (
	RepairPending        = partition.RepairPending
	RepairAwaitsReplicas = partition.RepairAwaitsReplicas
	RepairAwaitsUpgrade  = partition.RepairAwaitsUpgrade
	RepairAwaitsDisk     = partition.RepairAwaitsDisk
	RepairAwaitsOperator = partition.RepairAwaitsOperator
)

// DamagedRange is a run of offsets that a replica cannot serve until it is repaired.
type DamagedRange struct {
	OffsetRange
	Unreadable bool          `json:"unreadable,omitempty"` // the disk has returned an error instead of wrong bytes
	Blocker    RepairBlocker `json:"blocker"`
	Detail     string        `json:"detail,omitempty"` // explains Blocker
}

// ReplicaIntegrity is the body of TagReplicaIntegrity: what a node knows of the contents of its own replica.
type ReplicaIntegrity struct {
	Damaged   []DamagedRange `json:"damaged"`             // by offset
	Truncated bool           `json:"truncated,omitempty"` // further ranges follow the listed ones
	Scrubbed  int64          `json:"scrubbed"`            // when its last complete scrub began, Unix milliseconds; 0: never

	// Older nodes omit the following.
	Epochs      []EpochEnd `json:"epochs,omitempty"`      // the newest first; a bounded list
	Quarantined string     `json:"quarantined,omitempty"` // why it has stopped fetching
	Failed      string     `json:"failed,omitempty"`      // why its log is offline
}

// EpochEnd is a leader epoch of a log, with the exclusive end of its records.
type EpochEnd struct {
	Epoch int32 `json:"epoch"`
	End   int64 `json:"end"`
}

// DamageFacts is what a node knows of damage on its disk. The lists are bounded and omit the topics that ACLs hide; the counts do not.
type DamageFacts struct {
	Ranges       []ReplicaRange `json:"ranges,omitempty"`
	Unrepaired   int            `json:"unrepaired,omitempty"`   // damaged ranges
	AwaitUpgrade int            `json:"awaitUpgrade,omitempty"` // those of them with the blocker partition.RepairAwaitsUpgrade

	SetAside      []SetAsideFile `json:"setAside,omitempty"`
	SetAsideFiles int            `json:"setAsideFiles,omitempty"`
	SetAsideBytes int64          `json:"setAsideBytes,omitempty"`

	FoundInDay int    `json:"foundInDay,omitempty"` // damaged ranges that this process has found in the last 24 hours
	RaftDamage string `json:"raftDamage,omitempty"`

	ScrubPeriod   int64 `json:"scrubPeriodSeconds"`      // 0: the node scrubs only on request
	ScrubAge      int64 `json:"scrubAgeSeconds"`         // the longest time for which a replica is known to have had no scrub
	NeverScrubbed int   `json:"neverScrubbed,omitempty"` // replicas

	ScrubsFailed int    `json:"scrubsFailed,omitempty"` // replicas, and raft's files, of which a scrub could not read everything
	ScrubError   string `json:"scrubError,omitempty"`   // of one of them; it names no topic
}

// ReplicaRange is a damaged range of a node's replica.
type ReplicaRange struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	DamagedRange
}

// SetAsideFile holds bytes that a repair or a cut has taken out of a log.
type SetAsideFile struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      int64  `json:"from"` // its first offset
	Path      string `json:"path"`
	Bytes     int64  `json:"bytes"`
}

// Encode returns the body of the tagged field.
func (q DamageRequest) Encode() []byte { return encodeField(q) }

// DecodeDamageRequest reads TagDamage of a request.
func DecodeDamageRequest(b []byte) (DamageRequest, error) { return decodeField[DamageRequest](b) }

// Encode returns the body of the tagged field.
func (r DamageResponse) Encode() []byte { return encodeField(r) }

// DecodeDamageResponse reads TagDamage of a response.
func DecodeDamageResponse(b []byte) (DamageResponse, error) { return decodeField[DamageResponse](b) }

// Encode returns the body of the tagged field.
func (r ReplicaIntegrity) Encode() []byte { return encodeField(r) }

// DecodeReplicaIntegrity reads TagReplicaIntegrity.
func DecodeReplicaIntegrity(b []byte) (ReplicaIntegrity, error) {
	return decodeField[ReplicaIntegrity](b)
}
