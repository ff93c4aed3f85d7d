package replica

import (
	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore"
	"cordwood/logstore/record"
)

// After `cordwood cluster recover` or a fork, a surviving log may hold the only copy of records of which the metadata knows nothing. They
// are set aside wherever they would otherwise be deleted.

// keepLostHistory sets aside the records from an offset on, if they are older than a recovery or a fork. The caller holds writeMu, and is
// about to remove them.
func (p *Partition) keepLostHistory(rec *metadata.Partition, from int64) error {
	if p.log.Fork() == nil && !rec.RecoveredSince(p.log.LastEpoch()) {
		return nil
	}
	return p.log.CopyToStray(from)
}

// mayHoldLostRecords reports whether an unassigned log may have committed records that the partition's replicas lack: there was an
// unsafe election since the log was last open, one is due, or the cluster has lost the assignment itself.
func mayHoldLostRecords(f *logstore.Found, image *metadata.Image) bool {
	rec := image.Partition(f.ID)
	return rec != nil && (f.Forked() || rec.LossEpoch > f.AppliedLoss() || image.Safety(rec) == metadata.OfflineUnsafe)
}

// rememberQuarantine makes sure that no restart, retention or reassignment deletes the records of a quarantined replica. All of its leader
// epochs count as common, because nothing has shown that the metadata forked. The caller holds writeMu.
func (p *Partition) rememberQuarantine() {
	if p.log.Fork() != nil {
		return
	}
	fork := record.Fork{CommonEpoch: p.log.LastEpoch(), HighWatermark: p.log.RecalledHighWatermark(), LossEpoch: p.log.AppliedLoss()}
	if err := p.log.MarkForked(fork); err != nil {
		p.logger().Error("cannot store the quarantine: save the replica's records before this node restarts", "err", err)
	}
}

// disputed reports whether the log has records in leader epochs that the cluster may have used for other records. The caller holds mu.
func (p *Partition) disputed() bool { return partition.Disputed(p.log.Fork(), p.log) }

// ambiguous reports whether another replica has led beside this log's disputed epochs. This one must then not lead, because followers
// would take their own records of those epochs for its. The caller holds mu.
func (p *Partition) ambiguous() bool { return p.contradicted && p.disputed() }
