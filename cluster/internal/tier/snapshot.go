package tier

import (
	"context"
	"errors"
	"fmt"
	"path"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore"
	"cordwood/logstore/record"
)

// ProducerSnapshot returns the producer state at the remote end, for a replica that restarts there. It does not need the manifest. The
// error is partition.ErrSnapshotLost only if the store is the cluster's.
func (t *Tier) ProducerSnapshot(ctx context.Context, id record.PartitionID, rec *metadata.RemoteLog) (snapshot []byte, err error) {
	err = confirmed(func() (err error) {
		snapshot, err = t.remoteLog(rec.ID, id.Partition).readLastSnapshot(ctx, rec)
		return err
	})
	if !isDamage(err) {
		return snapshot, err
	}
	if err := t.checkIdentity(ctx); err != nil {
		return nil, err
	}
	if current := t.image().RemoteLog(id); current == nil || current.LastObject != rec.LastObject {
		return nil, err // retention may have deleted it; the next attempt uses the current one
	}
	return nil, fmt.Errorf("%w: %w", partition.ErrSnapshotLost, err)
}

func (r remoteLog) readLastSnapshot(ctx context.Context, rec *metadata.RemoteLog) ([]byte, error) {
	name := path.Base(rec.LastObject)
	f, err := r.findFooter(ctx, name)
	if err != nil {
		return nil, err
	}
	if f.End != rec.End {
		return nil, r.named(name, fmt.Errorf("%w: it ends at offset %d instead of %d", logstore.ErrCorruptObject, f.End, rec.End))
	}
	return r.readSnapshot(ctx, name, f)
}

// snapshotError returns partition.ErrSnapshotLost if a replica could not restart at the remote end, and no repair has allowed it to.
func (s *inspection) snapshotError(ctx context.Context) error {
	if s.Remote.LastObject == "" || s.Remote.SnapshotLost {
		return nil
	}
	_, err := s.t.ProducerSnapshot(ctx, s.ID, s.Remote)
	if isDamage(err) && !errors.Is(err, partition.ErrSnapshotLost) { // it is no longer the last object
		return nil
	}
	return err
}

// giveUpSnapshot lets replicas restart without a lost snapshot. It returns what it did, if anything.
//
// That is the operator's decision, because the object may come back, and a replica without it appends a retry of an older batch again.
// No record is given up, and none that was aborted becomes visible: objects list their own aborted transactions.
func (s *inspection) giveUpSnapshot(ctx context.Context) (done []string, err error) {
	if err := s.snapshotError(ctx); !errors.Is(err, partition.ErrSnapshotLost) {
		return nil, err
	}
	commit := func(ctx context.Context) error { return s.t.opt.Replicas.CommitSnapshotLost(ctx, s.Leader) }
	if err := s.t.commit(ctx, s.Leader, commit); err != nil {
		return nil, err
	}
	return []string{fmt.Sprintf("let replicas restart at offset %d without the producer state", s.Remote.End)}, nil
}
