package broker

import (
	"cordwood/logstore"
	"cordwood/logstore/vfs"
)

// AskAdoption instructs a node to use its data directory even if it may be a stale copy. A node that is waiting in its restore check
// continues within a second.
func AskAdoption(dataDir string) error {
	return withOfflineAudit(dataDir, "node adopt", "adopt a restored data directory of", func() error {
		return logstore.AskAdoption(vfs.OS{}, dataDir)
	})
}
