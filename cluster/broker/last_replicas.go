package broker

import (
	"fmt"
	"slices"

	"cordwood/cluster/controller"
	"cordwood/logstore"
	"cordwood/logstore/vfs"
)

// LastReplicas returns the partitions of a stopped node that, by its own metadata, have no other replica in their ISR.
// The ELR does not count: it lacks what was acknowledged with acks=1 since it left the ISR.
func LastReplicas(dataDir string) (names []string, err error) {
	owner, err := logstore.ReadOwner(vfs.OS{}, dataDir)
	if err != nil {
		return nil, err
	}
	image, err := controller.StoredImage(dataDir)
	if err != nil {
		return nil, err
	}
	isOther := func(id int32) bool { return id != owner.NodeID }
	for t := range image.Topics() {
		for i, p := range t.Partitions {
			if p.IsReplica(owner.NodeID) && !slices.ContainsFunc(p.ISR, isOther) {
				names = append(names, fmt.Sprintf("%s/%d", t.Name, i))
			}
		}
	}
	return names, nil
}

// MayBeQuarantined reports whether the replica in a partition's directory was quarantined, or has yet to be compared after a fork.
func MayBeQuarantined(partitionDir string) bool { return logstore.HasFork(vfs.OS{}, partitionDir) }
