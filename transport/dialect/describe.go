package dialect

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
)

// States of a node.
const (
	NodeAlive    = "alive"
	NodeFenced   = "fenced"
	NodeDraining = "draining" // in controlled shutdown
	NodeDead     = "dead"     // unreachable; also fenced, if there is a controller
)

// NodeInfo is the body of TagNodeInfo.
type NodeInfo struct {
	State    string `json:"state"`
	Voter    bool   `json:"voter"`
	Replicas int32  `json:"replicas"`
	Leaders  int32  `json:"leaders"`
	Rack     string `json:"rack"`
	Version  string `json:"version"`
	MinLevel int32  `json:"minLevel"` // metadata levels that the node understands
	MaxLevel int32  `json:"maxLevel"`
	Level    int32  `json:"level"` // the finalised one, the same for all nodes
	// LeaderRate and FollowerRate limit how fast the node replicates throttled replicas, in bytes a second; nil: no limit.
	LeaderRate   *int64 `json:"leaderRate,omitempty"`
	FollowerRate *int64 `json:"followerRate,omitempty"`

	Incarnation string            `json:"incarnation,omitempty"` // id of the process that registered last
	Listeners   map[string]string `json:"listeners,omitempty"`   // advertised addresses, by listener
	Raft        string            `json:"raft,omitempty"`        // advertised address

	// HiddenReplicas counts the node's replicas of topics that the client may not describe. nil: an earlier release, which does not count.
	HiddenReplicas *int32 `json:"hiddenReplicas,omitempty"`

	Decommissioning bool           `json:"decommissioning,omitempty"`
	Roles           metadata.Roles `json:"roles,omitempty"`

	// Partly: the client may not describe the cluster, so most of the other fields are empty.
	Partly bool `json:"partly,omitempty"`
}

// Public returns the fields that need no ACL, because standard Kafka responses reveal them anyway.
func (n *NodeInfo) Public() *NodeInfo {
	return &NodeInfo{State: n.State, Rack: n.Rack, MinLevel: n.MinLevel, MaxLevel: n.MaxLevel, Level: n.Level, Roles: n.Roles, Partly: true}
}

// SetController reports the actual controller when Kafka's field names another node.
func SetController(resp *kmsg.DescribeClusterResponse, id int32) {
	var body []byte
	if id != metadata.NoNode {
		body = EncodeNode(id)
	}
	resp.UnknownTags.Set(TagController, body)
}

// Controller returns the controller, metadata.NoNode if none is known.
func Controller(resp *kmsg.DescribeClusterResponse) (int32, error) {
	switch body, ok := Field(&resp.UnknownTags, TagController); {
	case !ok:
		return resp.ControllerID, nil
	case len(body) == 0:
		return metadata.NoNode, nil
	default:
		return DecodeNode(body)
	}
}

// ReplicaOffsets is the body of TagReplicaOffsets: 16 bytes, big-endian.
type ReplicaOffsets struct {
	Flushed  int64 // end of the prefix on disk; -1 unknown
	LogStart int64 // log start offset; -1 if unknown, as for a remote replica
}

// Encode returns the body of the tagged field.
func (c ReplicaOffsets) Encode() []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(c.Flushed)), uint64(c.LogStart))
}

// DecodeReplicaOffsets decodes TagReplicaOffsets, or returns ErrMalformed.
func DecodeReplicaOffsets(b []byte) (ReplicaOffsets, error) {
	if len(b) != 16 {
		return ReplicaOffsets{}, fmt.Errorf("%w: replica offsets of %d bytes", ErrMalformed, len(b))
	}
	return ReplicaOffsets{Flushed: int64(binary.BigEndian.Uint64(b)), LogStart: int64(binary.BigEndian.Uint64(b[8:]))}, nil
}

// Encode returns the body of the tagged field.
func (n NodeInfo) Encode() []byte { return encodeField(n) }

// EncodePartitionInfo is the body of TagPartitionInfo.
func EncodePartitionInfo(p metadata.PartitionInfo) []byte { return encodeField(p) }

// DecodeNodeInfo reads TagNodeInfo.
func DecodeNodeInfo(b []byte) (NodeInfo, error) { return decodeField[NodeInfo](b) }

// DecodePartitionInfo reads TagPartitionInfo.
func DecodePartitionInfo(b []byte) (metadata.PartitionInfo, error) {
	return decodeField[metadata.PartitionInfo](b)
}
