package broker

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"cordwood/cluster/controller"
	"cordwood/fsm/metadata"
	"cordwood/logstore"
	"cordwood/logstore/vfs"
)

// Recovery is a plan to continue the cluster from one surviving node after a majority of voters have permanently lost their disks.
type Recovery struct {
	NodeID    int32
	ClusterID string
	// Lost are partitions without a replica on this node: their records are lost. Behind are those whose replica here was not known to
	// have every committed record. Whole counts the others.
	Lost, Behind []string
	Whole        int

	dataDir string
	lock    io.Closer
	plan    *controller.Recovery
}

// PlanRecovery determines what the cluster would lose by continuing from this node alone. The node must be stopped. Nothing changes
// before Commit. The caller must close the plan.
func PlanRecovery(dataDir string) (r *Recovery, err error) {
	disk := vfs.OS{}
	owner, err := logstore.ReadOwner(disk, dataDir)
	if err != nil {
		return nil, err
	}
	r = &Recovery{NodeID: owner.NodeID, ClusterID: owner.ClusterID, dataDir: dataDir}
	if r.lock, err = disk.Lock(filepath.Join(dataDir, logstore.LockFile)); err != nil {
		return nil, err
	}
	if r.plan, err = controller.PlanRecovery(dataDir, owner.NodeID, owner.DirectoryID); err != nil {
		return nil, errors.Join(err, r.lock.Close())
	}
	r.classifyPartitions(r.plan.Image())
	return r, nil
}

func (r *Recovery) classifyPartitions(image *metadata.Image) {
	for t := range image.Topics() {
		for i, p := range t.Partitions {
			name := fmt.Sprintf("%s/%d", t.Name, i)
			switch {
			case !slices.Contains(p.Replicas, r.NodeID):
				r.Lost = append(r.Lost, name)
			case p.Rule.ElectBy() == metadata.RuleQuorum && p.LastLeader != r.NodeID, !slices.Contains(p.ISR, r.NodeID):
				r.Behind = append(r.Behind, name)
			default:
				r.Whole++
			}
		}
	}
}

// Commit makes this node the only voter of its cluster. Old data directories of the other voters are refused from now on.
func (r *Recovery) Commit() error {
	if r.plan.Image().TierStoreID() != "" { // see pauseTierDeletion
		if err := logstore.MarkRecovered(vfs.OS{}, r.dataDir); err != nil {
			return err
		}
	}
	return r.plan.Commit()
}

// Close discards the working copy and unlocks the data directory.
func (r *Recovery) Close() error { return errors.Join(r.plan.Discard(), r.lock.Close()) }
