package metadata

import "cordwood/logstore/record"

// RemoteLogOp is what a RemoteLogChange does.
type RemoteLogOp string

// The changes of a remote log.
const (
	// OpManifest replaces the manifest, and moves the remote end offset from From to Offset. They are equal if objects were only deleted.
	OpManifest RemoteLogOp = "manifest"
	// OpLogStart raises the log start offset to Offset. If that is above the remote end offset, it moves that too.
	OpLogStart RemoteLogOp = "start"
	// OpDisable ends the tiering of a partition whose replicas all begin at Offset, the log start offset.
	OpDisable RemoteLogOp = "disable"
	// OpSnapshotLost gives up the producer snapshot at Offset, the remote end offset.
	OpSnapshotLost RemoteLogOp = "snapshot-lost"
)

// RemoteLogChange is a leader's change of its partition's remote log.
type RemoteLogChange struct {
	Op          RemoteLogOp        `json:"op"`
	Partition   record.PartitionID `json:"partition"`
	RemoteLogID string             `json:"remoteLogId"`
	LeaderEpoch int32              `json:"leaderEpoch"`

	Offset int64 `json:"offset"`
	Epoch  int32 `json:"epoch"` // of the record before Offset; used only if the remote end offset moves

	// OpManifest is a compare-and-set on the remote end offset and the manifest's key.
	From     int64    `json:"from,omitempty"`
	Previous string   `json:"previous,omitempty"`
	Manifest Manifest `json:"manifest,omitzero"`
}

// CommitRemoteLogs carries the changes of one leader node; each succeeds or fails independently. Since metadata level 13.
type CommitRemoteLogs struct {
	Broker  BrokerEpoch       `json:"broker"`
	Changes []RemoteLogChange `json:"changes"`
}

func (*CommitRemoteLogs) Kind() Kind { return KindCommitRemoteLogs }

// CheckRemoteLogChange reports whether the image already shows a change. If not, the error says why it can no longer be applied, or is nil
// if it can. A leader uses it to learn the outcome from its own image, since responses get lost.
//
// Only the current leader may change a remote log. A deposed one may have committed records that an unsafe election has given up. If it
// could still upload them, the remote log would claim offsets that the new leader has already reused. With this check the remote end offset
// that a leader finds when it is elected is final, and it compares its log with that before it accepts a record.
func (i *Image) CheckRemoteLogChange(broker BrokerEpoch, c *RemoteLogChange) (applied bool, err error) {
	p, r := i.Partition(c.Partition), i.RemoteLog(c.Partition)
	switch {
	case p == nil:
		return false, reject(ErrUnknownPartition, "partition %s", c.Partition)
	case r == nil || r.ID != c.RemoteLogID:
		return false, reject(ErrInvalidUpdate, "partition %s no longer has remote log %s", c.Partition, c.RemoteLogID)
	case r.shows(c):
		return true, nil
	case p.LeaderEpoch != c.LeaderEpoch:
		return false, checkLeaderEpoch(p, c.LeaderEpoch)
	case p.Leader != broker.ID || p.LeaderBrokerEpoch != broker.Epoch:
		return false, reject(ErrStaleBrokerEpoch, "node %d with broker epoch %d does not lead partition %s", broker.ID, broker.Epoch, c.Partition)
	}
	return false, r.check(c)
}

// shows reports whether r has the effect of c.
func (r *RemoteLog) shows(c *RemoteLogChange) bool {
	switch c.Op {
	case OpManifest:
		return r.Key == c.Manifest.Key && r.Key != c.Previous && r.End >= c.Offset
	case OpLogStart:
		return r.Start >= c.Offset
	case OpSnapshotLost:
		return r.SnapshotLost && r.End == c.Offset
	}
	return false
}

// check validates a change by the current leader.
func (r *RemoteLog) check(c *RemoteLogChange) error {
	if c.Offset > r.End && (c.Epoch < r.EndEpoch || c.Epoch > c.LeaderEpoch) {
		return reject(ErrInvalidRequest, "epoch %d at the new remote end %d is not between %d, the last one, and %d, the leader's",
			c.Epoch, c.Offset, r.EndEpoch, c.LeaderEpoch)
	}
	switch c.Op {
	case OpManifest:
		return r.checkManifest(c)
	case OpLogStart:
		return nil
	case OpSnapshotLost:
		if r.End != c.Offset {
			return reject(ErrInvalidUpdate, "the remote log ends at %d, not at %d", r.End, c.Offset)
		}
		return nil
	case OpDisable:
		if !r.Disabling || r.Start != c.Offset {
			return reject(ErrInvalidUpdate, "tiering is not being disabled at log start %d", c.Offset)
		}
		return nil
	}
	return reject(ErrInvalidRequest, "unknown change %q of a remote log", c.Op)
}

func (r *RemoteLog) checkManifest(c *RemoteLogChange) error {
	m := &c.Manifest
	switch {
	case r.Key != c.Previous || r.End != c.From:
		return reject(ErrInvalidUpdate, "the remote log ends at %d with manifest %q, not at %d with %q", r.End, r.Key, c.From, c.Previous)
	case c.Offset < r.End:
		return reject(ErrInvalidRequest, "the remote end cannot move back from %d to %d", r.End, c.Offset)
	case c.Offset > r.End && r.Disabling:
		return reject(ErrInvalidUpdate, "tiering is being disabled")
	case m.Key == r.Key:
		return reject(ErrInvalidRequest, "the new manifest has the key %q of the previous one", m.Key)
	case r.Start < c.Offset && (m.Key == "" || m.LastObject == "" || m.Objects < 1):
		return reject(ErrInvalidRequest, "the manifest has no object for offsets %d to %d", r.Start, c.Offset-1)
	}
	return nil
}

func (s *State) commitRemoteLogs(c *CommitRemoteLogs) Result {
	return Result{Items: each(c.Changes, func(change RemoteLogChange) error {
		applied, err := s.head.CheckRemoteLogChange(c.Broker, &change)
		if err == nil && !applied {
			s.changeRemoteLog(&change)
		}
		return err
	})}
}

// changeRemoteLog applies a valid change.
func (s *State) changeRemoteLog(c *RemoteLogChange) {
	next := *s.head.RemoteLog(c.Partition)
	switch c.Op {
	case OpDisable:
		s.finishDisabling(c.Partition)
		return
	case OpManifest:
		next.Manifest = c.Manifest
	case OpLogStart:
		next.Start = c.Offset
		if next.Disabling && s.head.Level() >= RepairLevel {
			s.fenceBackfills(c.Partition)
		}
	case OpSnapshotLost:
		next.SnapshotLost = true
	}
	// For a log start too: a short leader restarts at the remote end, and must not acknowledge offsets below the log start.
	if c.Offset > next.End {
		next.End, next.EndEpoch = c.Offset, c.Epoch
		next.SnapshotLost = false
	}
	if next.Start >= next.End {
		next.LastObject = "" // it is about to be deleted
	}
	s.putRemoteLog(c.Partition, &next)
}

// fenceBackfills starts a leader epoch. A replica that has not seen a new log start may still copy records below it from the store, after
// it has reported a higher local start. If disabling ended on that report, the metadata would forget the log start, and that replica would
// serve deleted records once it leads. Reports of the new epoch come from replicas that know the log start.
func (s *State) fenceBackfills(id record.PartitionID) {
	old := s.head.Partition(id)
	next := old.clone()
	next.raiseEpoch(old)
	s.commit(old, next, noDataLoss, bumpIfChanged)
}
