package tier

import (
	"cmp"
	"errors"
	"iter"
	"sync/atomic"
	"time"

	"cordwood/logstore"
	"cordwood/logstore/record"
)

// Blocker is the reason that a partition's closed segments are not being uploaded.
type Blocker string

// The blockers. Users see these values.
const (
	BlockedByStore       Blocker = "store"       // it is unavailable, not the cluster's, or lacks the manifest
	BlockedByTransaction Blocker = "transaction" // an open one holds the last stable offset
	BlockedByReplication Blocker = "replication" // the records are not committed yet
	BlockedByConfig      Blocker = "config"      // remote.log.copy.disable, or tiering is being disabled
	BlockedByLag         Blocker = "lag"         // remote.copy.lag.ms and remote.copy.lag.bytes
	BlockedByCommit      Blocker = "commit"      // the controller does not respond
	BlockedByLog         Blocker = "log"         // the local log cannot be read
	BlockedByGap         Blocker = "gap"         // the local log starts above the remote end
)

// slowCommit is how long a commit may take before it counts as blocked.
const slowCommit = 5 * time.Second

// Status describes both tiers of a partition at its leader.
type Status struct {
	LogStart, LocalStart, RemoteEnd int64
	LocalBytes, RemoteBytes         int64
	TotalBytes                      int64     // of both tiers, with each record counted once
	PendingBytes                    int64     // of closed segments that are not uploaded
	PendingSince                    time.Time // since when a segment has been ready without any upload; zero if none is ready
	Objects                         int

	Blocked    Blocker
	ProducerID int64 // of the transaction that blocks uploads; -1 if none is known

	Err     error // of the latest upload, retention or deletion
	ReadErr error // of a remote read or a check, until that offset is read, checked or deleted
}

// Status returns false unless this node leads the partition and it is tiered. It makes no store request.
func (t *Tier) Status(id record.PartitionID) (Status, bool) {
	p, err := t.opt.Replicas.TieredLeader(id)
	if err != nil {
		return Status{}, false
	}
	var state partitionState
	t.update(id, func(s *partitionState) { state = *s })
	backlog := p.Log.Backlog(p.Remote.End)
	s := Status{
		LogStart: p.Remote.Start, LocalStart: p.Log.StartOffset(), RemoteEnd: p.Remote.End, LocalBytes: p.Log.Size(),
		RemoteBytes: p.Remote.Bytes, PendingBytes: backlog.ClosedBytes, PendingSince: state.pendingSince, Objects: int(p.Remote.Objects),
		Blocked: t.blocker(p, backlog, &state), ProducerID: record.NoProducerID, Err: cmp.Or(state.uploadErr, state.retentionErr),
		TotalBytes: p.Remote.Bytes + backlog.LocalBytes,
	}
	if state.readOffset >= p.Remote.Start {
		s.ReadErr = state.readErr
	}
	if live := liveFindings(state.findings, p.Remote); len(live) > 0 && !isDamage(s.ReadErr) {
		s.ReadErr = live[0]
	}
	if s.Blocked == BlockedByStore {
		s.Err = cmp.Or(t.identity.Load().err, s.Err)
	}
	if txn, ok := p.Log.OldestTxn(); ok && s.Blocked == BlockedByTransaction {
		s.ProducerID = txn.ProducerID
	}
	return s, true
}

func (t *Tier) blocker(p Leader, backlog logstore.Backlog, state *partitionState) Blocker {
	waitsForCommit := !state.committingSince.IsZero() && time.Since(state.committingSince) > slowCommit
	switch {
	case t.hasGap(p):
		return BlockedByGap
	case backlog.ClosedBytes == 0:
		return ""
	case !uploads(p):
		return BlockedByConfig
	case t.identity.Load().err != nil || isStoreError(state.uploadErr):
		return BlockedByStore
	case errors.Is(state.uploadErr, errLocalLog):
		return BlockedByLog
	case waitsForCommit || state.uploadErr != nil:
		return BlockedByCommit
	case backlog.Uncommitted:
		return BlockedByReplication
	case backlog.InTransaction:
		return BlockedByTransaction
	case backlog.Delayed:
		return BlockedByLag
	}
	return ""
}

func isStoreError(err error) bool {
	return err != nil && !errors.Is(err, errLocalLog) && !errors.Is(err, errCommit)
}

// Health describes the store as this node sees it.
type Health struct {
	Ready bool      // the latest probe has read the cluster's identity
	Err   error     // why not; or else why an upload fails in the store, or another operation keeps failing
	Since time.Time // of Err
}

// Health makes no store request.
func (t *Tier) Health() Health {
	if identity := t.identity.Load(); identity.err != nil {
		return Health{Err: identity.err, Since: identity.since}
	}
	h := Health{Ready: true}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.partitions {
		if isStoreError(s.uploadErr) && (h.Err == nil || s.pendingSince.Before(h.Since)) {
			h.Err, h.Since = s.uploadErr, s.pendingSince
		}
	}
	if lasting := t.failures.oldest(); lasting.err != nil && (h.Err == nil || isDamage(h.Err)) {
		h.Err, h.Since = lasting.err, lasting.first
	}
	return h
}

// StoreAhead yields the partitions whose latest check in this leader epoch has found dialect.TierStoreAhead, with its detail.
func (t *Tier) StoreAhead() iter.Seq2[Leader, string] {
	return func(yield func(Leader, string) bool) {
		for p := range t.leaders() {
			detail := ""
			t.update(p.ID, func(s *partitionState) { detail = s.storeAhead })
			if detail != "" && !yield(p, detail) {
				return
			}
		}
	}
}

// PendingBytes returns what was ready to upload on this node at most a second ago.
func (t *Tier) PendingBytes() int64 { return t.counts.pendingBytes.Load() }

// Counters are totals since the node started, except for CacheBytes.
type Counters struct {
	UploadedBytes, UploadedObjects, UploadErrors int64
	DownloadedBytes, ReadErrors                  int64
	DeletedObjects, DeleteErrors                 int64
	CacheBytes                                   int64
}

type counts struct {
	uploadedBytes, uploadedObjects, uploadErrors atomic.Int64
	downloadedBytes, readErrors                  atomic.Int64
	deletedObjects, deleteErrors                 atomic.Int64
	pendingBytes                                 atomic.Int64
}

// Counters returns the current values.
func (t *Tier) Counters() Counters {
	c := &t.counts
	return Counters{
		UploadedBytes: c.uploadedBytes.Load(), UploadedObjects: c.uploadedObjects.Load(), UploadErrors: c.uploadErrors.Load(),
		DownloadedBytes: c.downloadedBytes.Load(), ReadErrors: c.readErrors.Load(),
		DeletedObjects: c.deletedObjects.Load(), DeleteErrors: c.deleteErrors.Load(),
		CacheBytes: t.chunks.size() + t.manifests.size() + t.footers.size() + t.nextRecords.size(),
	}
}
