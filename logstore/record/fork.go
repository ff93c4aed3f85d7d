package record

// Fork describes a log that was written under metadata which the cluster has lost, because a majority was rolled back or restored.
type Fork struct {
	// CommonEpoch is the last leader epoch from before the fork, or NoEpoch. The cluster may have used later ones for other records.
	CommonEpoch int32 `json:"commonEpoch"`
	// HighWatermark and LossEpoch are those of the log in the lost history.
	HighWatermark int64 `json:"highWatermark"`
	LossEpoch     int32 `json:"lossEpoch"`
	// Contradicted means that another replica has led since the fork, and lacked records of this log.
	Contradicted bool `json:"contradicted,omitempty"`
}
