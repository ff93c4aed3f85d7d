package backup

import (
	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/cmd/cordwood/internal/store"
)

// Job is what the long operations share.
type Job struct {
	Store    store.Store
	Meter    *logcopy.Meter
	Parallel int // partitions or objects at a time
}
