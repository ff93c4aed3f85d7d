package dialect

// TierAction is what a TierRequest asks for.
type TierAction string

// The first two belong in ListPartitionReassignments, the others in AlterPartitionReassignments.
const (
	TierDescribe      TierAction = "status"
	TierVerify        TierAction = "check"
	TierRepair        TierAction = "repair"
	TierDeleteOrphans TierAction = "delete-orphans"
	TierDeleteUnknown TierAction = "delete-unknown"
	TierResume        TierAction = "resume"
)

// TierRequest is the body of TagTier in requests. A check, a repair and the deletion of orphans go to the partition's leader.
type TierRequest struct {
	Action    TierAction `json:"action"`
	Topic     string     `json:"topic,omitempty"` // for a status, empty selects all
	Partition int32      `json:"partition,omitempty"`
	Deep      bool       `json:"deep,omitempty"` // a check reads every byte
	From      int64      `json:"from,omitempty"` // a check skips the objects that end at or below it
}

// TierResponse is the body of TagTier in responses.
type TierResponse struct {
	Node       *TierNode       `json:"node,omitempty"`
	Partitions []TierPartition `json:"partitions,omitempty"` // that the node leads
	Waiting    []TierWait      `json:"waiting,omitempty"`
	Hidden     bool            `json:"hidden,omitempty"` // the principal may not describe some tiered topic
	Check      *TierCheck      `json:"check,omitempty"`
	Repaired   string          `json:"repaired,omitempty"` // what a repair did; empty: there was nothing to do
	Deleted    TierOrphans     `json:"deleted,omitzero"`
}

// TierNode is one node's view of the object store.
type TierNode struct {
	URL            string `json:"url"`                         // tier.url; empty if the node has none
	StoreError     string `json:"storeError,omitempty"`        // why the node cannot use the store
	StoreErrorFor  int64  `json:"storeErrorSeconds,omitempty"` // for how long
	DeletionPaused bool   `json:"deletionPaused,omitempty"`
}

// TierPartition is a tiered partition as its leader sees it. The store has [LogStart, RemoteEnd), the leader everything from LocalStart.
type TierPartition struct {
	Topic      string `json:"topic"`
	Partition  int32  `json:"partition"`
	LogStart   int64  `json:"logStartOffset"`
	LocalStart int64  `json:"localStartOffset"` // -1: unknown
	RemoteEnd  int64  `json:"remoteEndOffset"`

	LocalBytes     int64 `json:"localBytes"` // -1: unknown
	RemoteBytes    int64 `json:"remoteBytes"`
	TotalBytes     int64 `json:"totalBytes,omitempty"` // of both tiers, as retention.bytes counts them
	Objects        int   `json:"objects"`
	PendingBytes   int64 `json:"pendingBytes"`   // of closed segments that are not uploaded; -1: unknown
	PendingSeconds int64 `json:"pendingSeconds"` // for which something has been due without an upload

	Blocked    string `json:"blocked,omitempty"`    // why uploads wait
	ProducerID *int64 `json:"producerId,omitempty"` // whose open transaction blocks them; absent without Read on the topic
	Unreadable string `json:"unreadable,omitempty"` // why consumers cannot read some records, although the store responds
	Error      string `json:"error,omitempty"`      // of the latest upload, retention or deletion
}

// TierWait is a replica that cannot follow its leader before it has read from the store.
type TierWait struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Reason    string `json:"reason"`
}

// TierFacts is the part of NodeFacts on tiered storage. Its size does not grow with the partitions.
type TierFacts struct {
	TierNode
	Unreadable TierFaults `json:"unreadable,omitzero"`
	Stalled    TierFaults `json:"stalled,omitzero"` // whose uploads have been due for a long time
	Ahead      TierFaults `json:"ahead,omitzero"`   // in which a check has found TierStoreAhead
}

// TierFaults counts partitions, and describes the first few.
type TierFaults struct {
	Count   int      `json:"count"`
	Details []string `json:"details"`
}

// TierCheck is the result of one step of a partition's check.
type TierCheck struct {
	Objects  int           `json:"objects"` // that this step has checked
	Bytes    int64         `json:"bytes"`   // of those
	Problems []TierProblem `json:"problems,omitempty"`
	Orphans  TierOrphans   `json:"orphans,omitzero"`
	Unknown  TierOrphans   `json:"unknown,omitzero"` // objects with records that the log lacks
	Next     int64         `json:"next,omitempty"`   // TierRequest.From of the next step; 0 after the last
}

// TierOrphans counts objects that nothing refers to, and that no commit can refer to any more.
type TierOrphans struct {
	Objects int   `json:"objects"`
	Bytes   int64 `json:"bytes"`
}

// TierProblem is a fault of a remote log.
type TierProblem struct {
	Kind   string `json:"kind"`
	Detail string `json:"detail"`
}

// The kinds of a TierProblem.
const (
	TierManifestLost  = "manifest-lost" // it is missing or corrupt
	TierObjectMissing = "object-missing"
	TierObjectCorrupt = "object-corrupt"
	TierSnapshotLost  = "snapshot-lost" // the last object is damaged, so no replica can restart at the remote end
	TierGap           = "gap"           // the leader's local log starts above the remote end
	TierStoreAhead    = "store-ahead"   // the store has records that the partition does not know of
)

// ReplicaTiers is the body of TagReplicaTiers. The remote end is read last, so that local retention cannot appear to have passed it.
type ReplicaTiers struct {
	LogStart   int64 `json:"logStart"`
	LocalStart int64 `json:"localStart"`
	RemoteEnd  int64 `json:"remoteEnd"`
}

// Encode returns the body of the tagged field.
func (r TierRequest) Encode() []byte { return encodeField(r) }

// Encode returns the body of the tagged field.
func (r *TierResponse) Encode() []byte { return encodeField(r) }

// Encode returns the body of the tagged field.
func (r ReplicaTiers) Encode() []byte { return encodeField(r) }

// DecodeTierRequest reads TagTier of a request.
func DecodeTierRequest(b []byte) (TierRequest, error) { return decodeField[TierRequest](b) }

// DecodeTierResponse reads TagTier of a response.
func DecodeTierResponse(b []byte) (TierResponse, error) { return decodeField[TierResponse](b) }

// DecodeReplicaTiers reads TagReplicaTiers.
func DecodeReplicaTiers(b []byte) (ReplicaTiers, error) { return decodeField[ReplicaTiers](b) }
