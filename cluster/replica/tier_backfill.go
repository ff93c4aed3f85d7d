package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore"
	"cordwood/logstore/record"
)

const backfillRetry = time.Second

var errBackfillObsolete = errors.New("the records are no longer needed")

// backfill is the state of a replica that may have to copy records from the store before tiering is disabled; see
// partition.BackfillStart. The partition's mu guards it.
type backfill struct {
	leaderEpoch int32 // in which a follower has received leaderStart
	leaderStart int64

	running bool // or queued
	retryAt time.Time
	err     error // of the last attempt
}

// noteLeaderStart takes the local start of a leader that has accepted this follower's log. The caller holds mu.
func (p *Partition) noteLeaderStart(a partition.FollowerResponse) {
	if remote := p.remoteLog(); remote == nil || !remote.Disabling {
		return
	}
	if p.backfill == nil {
		p.backfill = &backfill{}
	}
	p.backfill.leaderEpoch, p.backfill.leaderStart = a.LeaderEpoch, a.LogStart
	p.node.watchRemote(p)
}

// backfillStart is partition.BackfillStart in the current role. The caller holds mu.
func (p *Partition) backfillStart() (start int64, needed bool) {
	peerStart := record.NoOffset
	switch {
	case p.leader != nil:
		peerStart, _ = p.leader.LocalStarts(p.log)
	case p.role == partition.RoleFollow && p.backfill != nil && p.backfill.leaderEpoch == p.rec.LeaderEpoch:
		peerStart = p.backfill.leaderStart
	}
	return partition.BackfillStart(p.remoteLog(), peerStart, p.log)
}

// awaitsRemote says what the replica needs from the store, if anything. The caller holds mu.
func (p *Partition) awaitsRemote() string {
	if p.backfill == nil || p.restart != nil {
		return p.restart.String()
	}
	start, needed := p.backfillStart()
	if !needed {
		return ""
	}
	end := p.log.StartOffset()
	reason := fmt.Sprintf("it copies offsets %d to %d from the store before tiering ends", start, end-1)
	if p.backfill.err == nil {
		return reason
	}
	return fmt.Sprintf("%s: %v; to give them up, run cordwood topic delete-records %s/%d --before %d",
		reason, p.backfill.err, p.topic, p.id.Partition, end)
}

// scheduleBackfill queues a backfill that is due, and reports whether one is needed.
func (m *Manager) scheduleBackfill(p *Partition) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, needed := p.backfillStart(); !needed {
		return false
	}
	if p.backfill == nil {
		p.backfill = &backfill{leaderEpoch: record.NoEpoch}
	}
	if !p.backfill.running && !m.now().Before(p.backfill.retryAt) {
		p.backfill.running = true
		m.tier.mu.Lock()
		m.tier.backfills = append(m.tier.backfills, p)
		m.tier.mu.Unlock()
		m.tier.downloadQueued.Wake()
	}
	return true
}

// backfillNext runs one backfill, and returns false if none may start. Half of the workers stay free for producer snapshots.
func (m *Manager) backfillNext(ctx context.Context) bool {
	m.tier.mu.Lock()
	if len(m.tier.backfills) == 0 || m.tier.backfilling == snapshotDownloads/2 {
		m.tier.mu.Unlock()
		return false
	}
	p := m.tier.backfills[0]
	m.tier.backfills = m.tier.backfills[1:]
	m.tier.backfilling++
	m.tier.mu.Unlock()
	m.tier.downloadQueued.Wake()

	err := m.runBackfill(ctx, p)
	if errors.Is(err, errBackfillObsolete) {
		err = nil
	}
	p.mu.Lock()
	firstFailure := err != nil && p.backfill.err == nil
	p.backfill.running, p.backfill.err = false, err
	if err != nil {
		p.backfill.retryAt = m.now().Add(backfillRetry)
	}
	p.mu.Unlock()
	if firstFailure && ctx.Err() == nil {
		p.logger().Warn("failed to copy records from the object store: the disabling of tiering waits", "err", err)
	}
	m.tier.mu.Lock()
	defer m.tier.mu.Unlock()
	m.tier.backfilling--
	return true
}

// neededBackfill returns the remote log and where the backfill starts, or nil.
func (p *Partition) neededBackfill() (*metadata.RemoteLog, int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if start, needed := p.backfillStart(); needed {
		return p.remoteLog(), start
	}
	return nil, record.NoOffset
}

func (m *Manager) runBackfill(ctx context.Context, p *Partition) (err error) {
	remote, start := p.neededBackfill()
	if remote == nil {
		return errBackfillObsolete
	}
	if m.opt.RemoteBatches == nil {
		return errNoStore
	}
	read := func(offset int64) ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, snapshotDownloadTimeout)
		defer cancel()
		return m.opt.RemoteBatches(ctx, p.id, remote, offset)
	}
	startEpoch := record.NoEpoch // the store may no longer have the record before the log start
	if start > remote.Start {
		batches, err := read(start - 1)
		if err != nil {
			return err
		}
		h, err := record.ParseHeader(batches)
		if err != nil {
			return err
		}
		startEpoch = h.LeaderEpoch
	}
	prefix := p.log.NewPrefix(start, startEpoch)
	defer func() { err = errors.Join(err, prefix.Close()) }()
	if err := prefix.Fill(read); err != nil {
		return err
	}
	if err := p.installPrefix(prefix, start); err != nil {
		return err
	}
	p.logger().Info("copied records from the object store before tiering ends", "logStart", start)
	if current := p.remoteLog(); current != nil { // its log start may have risen meanwhile
		err = p.raiseLocalStart(current)
	}
	p.resumeAfterRepair()
	return errors.Join(err, p.rebuildState())
}

func (p *Partition) installPrefix(prefix *logstore.Prefix, start int64) error {
	p.writeMu.Lock()
	defer p.writeMu.Unlock()
	if _, needed := p.neededBackfill(); needed != start {
		return errBackfillObsolete
	}
	return prefix.Install()
}
