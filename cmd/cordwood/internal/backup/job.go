package backup

import (
	"time"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/logstore/store"
)

// Job is what the long operations share.
type Job struct {
	Store    store.Store
	Meter    *logcopy.Meter
	Parallel int // partitions or objects at a time
	// CheckpointInterval is the least time between two checkpoints of Create. If it is 0, only a failure writes one.
	CheckpointInterval time.Duration
}
