package broker

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"cordwood/cluster/controller"
	"cordwood/fsm/metadata"
	"cordwood/logstore"
	"cordwood/logstore/vfs"
)

// Recovery is a plan to continue the cluster from one surviving node after a majority of voters have permanently lost their disks.
type Recovery struct {
	NodeID    int32
	ClusterID string
	// Lost are the partitions without a replica on this node: their records are lost unless another node has kept its disk. Behind are
	// all others, since any of them may have committed records without this node.
	Lost, Behind []string
	// Whole is always 0: a survivor cannot know that a replica is complete.
	Whole int
	// KnownAtRisk counts the partitions that may lose records even if this node's metadata is current.
	KnownAtRisk int
	// LastContact is when this node last heard from a controller; zero if unknown.
	LastContact time.Time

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
	r.LastContact = r.plan.LastContact()
	r.KnownAtRisk = knownAtRisk(r.plan.ImageBefore(), r.NodeID)
	r.classifyPartitions(r.plan.Image())
	return r, nil
}

func (r *Recovery) classifyPartitions(image *metadata.Image) {
	for t := range image.Topics() {
		for i, p := range t.Partitions {
			name := fmt.Sprintf("%s/%d", t.Name, i)
			if slices.Contains(p.Replicas, r.NodeID) {
				r.Behind = append(r.Behind, name)
			} else {
				r.Lost = append(r.Lost, name)
			}
		}
	}
}

func knownAtRisk(image *metadata.Image, node int32) (partitions int) {
	for t := range image.Topics() {
		for _, p := range t.Partitions {
			inSync := slices.Contains(p.Replicas, node) && slices.Contains(p.ISR, node)
			quorumFollower := p.Rule.ElectBy() == metadata.RuleQuorum && p.LastLeader != node
			if !inSync || quorumFollower {
				partitions++
			}
		}
	}
	return partitions
}

// Commit makes this node the only voter of its cluster. Old data directories of the other voters are refused from now on.
func (r *Recovery) Commit() error {
	if r.plan.Image().TierStoreID() != "" { // see pauseTierDeletion
		if err := logstore.MarkRecovered(vfs.OS{}, r.dataDir); err != nil {
			return err
		}
	}
	return withOfflineAudit(r.dataDir, "cluster recover", "recover from one surviving node", r.plan.Commit)
}

// Close discards the working copy and unlocks the data directory.
func (r *Recovery) Close() error { return errors.Join(r.plan.Discard(), r.lock.Close()) }
