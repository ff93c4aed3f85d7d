package replica

import (
	"context"
	"fmt"
	"slices"
	"time"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

// maxRemoteChanges is how many changes of remote logs one heartbeat carries.
const maxRemoteChanges = 1000

// remoteCommit is a change of a remote log on its way to the metadata. Heartbeats carry it until this node's image shows that it was
// applied, or no longer can be. No response is involved, so a lost or duplicated one does no harm.
type remoteCommit struct {
	change  *metadata.RemoteLogChange
	sentAt  time.Time  // zero before the first heartbeat
	outcome chan error // receives one value
}

// CommitManifest replaces the manifest of the remote log that from saw, and moves its end to end, which must be committed. It returns nil
// once this node's image shows that. After an error the change may still have been applied.
func (m *Manager) CommitManifest(
	ctx context.Context, id record.PartitionID, from TieredLeader, end int64, endEpoch int32, next metadata.Manifest,
) error {
	change, err := m.manifestChange(id, from, end, endEpoch, next)
	if err != nil {
		return err
	}
	return m.commitRemote(ctx, change)
}

// CommitLogStart raises the log start offset of a tiered partition to a committed offset. It returns like CommitManifest.
func (m *Manager) CommitLogStart(ctx context.Context, id record.PartitionID, from TieredLeader, start int64) error {
	change, err := m.leaderChange(id, from, metadata.OpLogStart, start)
	if err != nil {
		return err
	}
	return m.commitRemote(ctx, change)
}

// CommitSnapshotLost gives up the producer snapshot at the remote end that from saw, which may be a WaitingLeader. It returns like
// CommitManifest.
func (m *Manager) CommitSnapshotLost(ctx context.Context, id record.PartitionID, from TieredLeader) error {
	return m.commitRemote(ctx, &metadata.RemoteLogChange{Op: metadata.OpSnapshotLost, Partition: id, RemoteLogID: from.Remote.ID,
		LeaderEpoch: from.LeaderEpoch, Offset: from.Remote.End})
}

func (m *Manager) manifestChange(
	id record.PartitionID, from TieredLeader, end int64, endEpoch int32, next metadata.Manifest,
) (*metadata.RemoteLogChange, error) {
	change, err := m.leaderChange(id, from, metadata.OpManifest, end)
	if err != nil {
		return nil, err
	}
	if own := from.Log.EpochAt(end - 1); end > from.Remote.End && own != record.NoEpoch && own != endEpoch {
		return nil, fmt.Errorf("%w: offset %d has leader epoch %d in the object and %d in the log", metadata.ErrInvalidRequest,
			end-1, endEpoch, own)
	}
	change.Epoch, change.From, change.Previous, change.Manifest = endEpoch, from.Remote.End, from.Remote.Key, next
	return change, nil
}

// leaderChange returns a change up to offset, if this node still leads as it did in from and offset is committed.
func (m *Manager) leaderChange(
	id record.PartitionID, from TieredLeader, op metadata.RemoteLogOp, offset int64,
) (*metadata.RemoteLogChange, error) {
	p := m.find(id)
	if p == nil {
		_, _, err := m.notHosted(id)
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	leader, err := p.leads(from.LeaderEpoch)
	switch {
	case err != nil:
		return nil, err
	case p.remoteLog() == nil:
		return nil, errNotTiered
	case offset > leader.HighWatermark():
		return nil, fmt.Errorf("%w: %d, the high watermark is %d", record.ErrOffsetOutOfRange, offset, leader.HighWatermark())
	}
	return p.remoteChange(op, offset), nil
}

// commitRemote proposes a change and waits for its outcome.
func (m *Manager) commitRemote(ctx context.Context, change *metadata.RemoteLogChange) error {
	c := m.proposeRemote(change)
	var err error
	select {
	case err := <-c.outcome:
		return err
	case <-m.run.Done():
		err = errClosed
	case <-ctx.Done():
		err = fmt.Errorf("%w: %w", partition.ErrTimedOut, ctx.Err())
	}
	m.tier.mu.Lock()
	defer m.tier.mu.Unlock()
	m.tier.commits = slices.DeleteFunc(m.tier.commits, func(other *remoteCommit) bool { return other == c })
	return err
}

// proposeRemote queues a change for the next heartbeat.
func (m *Manager) proposeRemote(change *metadata.RemoteLogChange) *remoteCommit {
	c := &remoteCommit{change: change, outcome: make(chan error, 1)}
	m.tier.mu.Lock()
	m.tier.commits = append(m.tier.commits, c)
	m.tier.mu.Unlock()
	m.session.changed.Wake()
	return c
}

// remoteChangesDue returns the changes that the next heartbeat carries.
func (m *Manager) remoteChangesDue() (due []metadata.RemoteLogChange) {
	m.tier.mu.Lock()
	defer m.tier.mu.Unlock()
	now := m.now()
	for _, c := range m.tier.commits {
		if !c.sentAt.IsZero() && now.Sub(c.sentAt) < proposeRetry {
			continue
		}
		if len(due) == maxRemoteChanges {
			m.session.changed.Wake()
			break
		}
		c.sentAt = now
		due = append(due, *c.change)
	}
	return due
}

// resolveRemoteCommits ends the commits whose outcome the image shows. The caller holds reconcileMu, so the replicas have applied that
// image.
func (m *Manager) resolveRemoteCommits() {
	image, me := m.image(), metadata.BrokerEpoch{ID: m.opt.NodeID, Epoch: m.brokerEpoch()}
	m.tier.mu.Lock()
	defer m.tier.mu.Unlock()
	m.tier.commits = slices.DeleteFunc(m.tier.commits, func(c *remoteCommit) bool {
		applied, err := image.CheckRemoteLogChange(me, c.change)
		if !applied && err == nil {
			return false
		}
		c.outcome <- err
		return true
	})
}

// tickRemoteLogs does the periodic work for tiered partitions. A change that was obsolete when it was proposed causes no metadata update,
// so only this ends it.
func (m *Manager) tickRemoteLogs() {
	m.tier.mu.Lock()
	idle := len(m.tier.commits)+len(m.tier.unsettled) == 0
	m.tier.mu.Unlock()
	if idle || !m.reconcileMu.TryLock() {
		return
	}
	defer m.reconcileMu.Unlock()
	m.resolveRemoteCommits()
	m.settleRemoteLogs()
}
