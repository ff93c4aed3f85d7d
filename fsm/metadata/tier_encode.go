package metadata

import (
	"fmt"

	"cordwood/logstore/record"
)

type remoteLogFrame struct {
	Partition record.PartitionID `json:"partition"`
	Log       *RemoteLog         `json:"log"`
}

// tier writes the frames of tiered storage. A cluster that does not use it has none.
func (e *frameWriter) tier(i *Image) {
	if i.tier.StoreID != "" {
		e.frame(frameTier, i.tier)
	}
	for id, r := range i.RemoteLogs() {
		e.frame(frameRemoteLog, remoteLogFrame{id, r})
	}
}

func (d *stateReader) tier(body []byte) error {
	var t tierState
	if err := frameBody(body, &t); err != nil {
		return err
	}
	if t.StoreID == "" || d.s.head.tier.StoreID != "" {
		return fmt.Errorf("%w: the state of tiered storage is empty or duplicated", ErrCorruptState)
	}
	d.s.head.tier = t
	return nil
}

func (d *stateReader) remoteLog(body []byte) error {
	var f remoteLogFrame
	if err := frameBody(body, &f); err != nil {
		return err
	}
	image := &d.s.head
	tiered := image.Partition(f.Partition) != nil && image.TopicByID(f.Partition.Topic).Tier != nil
	if !tiered || f.Log == nil || image.RemoteLog(f.Partition) != nil {
		return fmt.Errorf("%w: the remote log of partition %s is invalid or a duplicate", ErrCorruptState, f.Partition)
	}
	d.s.putRemoteLog(f.Partition, f.Log)
	return nil
}

// checkRemoteLogs checks that every partition of a tiered topic has its record.
func (d *stateReader) checkRemoteLogs() error {
	for t := range d.s.head.Topics() {
		if t.Tier == nil || t.Tier.Disabling {
			continue
		}
		for _, p := range t.Partitions {
			if d.s.head.RemoteLog(p.ID) == nil {
				return fmt.Errorf("%w: partition %d of the tiered topic %s has no remote log", ErrCorruptState, p.ID.Partition, t.Name)
			}
		}
	}
	return nil
}
