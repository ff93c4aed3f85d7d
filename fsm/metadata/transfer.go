package metadata

import (
	"cordwood/logstore/record"
)

// LeaderTransfer prepares a leadership transfer: the leader pauses appends until the transferee has caught up.
type LeaderTransfer struct {
	Partition   record.PartitionID `json:"partition"`
	LeaderEpoch int32              `json:"leaderEpoch"`
	To          int32              `json:"to"`
	PauseMS     int32              `json:"pauseMs,omitempty"` // the leader resumes appends after this timeout
	// PartitionEpoch is set in the leader's report that it is ready, which holds only in that partition epoch. Earlier releases leave it out.
	PartitionEpoch *int32 `json:"partitionEpoch,omitempty"`
}
