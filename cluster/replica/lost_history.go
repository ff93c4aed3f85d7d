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

// rememberQuarantine makes sure that no restart, retention or reassignment deletes the records of a quarantined replica. If nothing has
// shown that the metadata forked, all of its leader epochs count as common. The caller holds writeMu.
func (p *Partition) rememberQuarantine() {
	fork := record.Fork{CommonEpoch: p.log.LastEpoch(), HighWatermark: p.log.RecalledHighWatermark(), LossEpoch: p.log.AppliedLoss()}
	if known := p.log.Fork(); known != nil {
		fork = *known
	}
	if fork.Contradicted {
		return
	}
	fork.Contradicted = true
	if err := p.log.MarkForked(fork); err != nil {
		p.logger().Error("cannot store the quarantine: save the replica's records before this node restarts", "err", err)
	}
}

// markDisputedEpochs gives the log a fork if a log of another history was elected. The caller holds writeMu, and has not yet stored
// that the election is applied.
func (p *Partition) markDisputedEpochs(rec *metadata.Partition) error {
	fork := partition.ForkAfterElection(rec, p.log.Fork(), p.log)
	if fork == nil {
		return nil
	}
	return p.log.MarkForked(*fork)
}

// disputed reports whether the log has records in leader epochs that the cluster may have used for other records.
func (p *Partition) disputed() bool { return partition.Disputed(p.log.Fork(), p.log) }

// disputes reports whether this log and the cluster may have used a leader epoch for different records.
func (p *Partition) disputes(epoch int32) bool {
	fork := p.log.Fork()
	return fork != nil && epoch > fork.CommonEpoch
}

// contradictedFrom returns where the disputed records begin, if another replica has led beside them. The offset is below the log start if
// all records are disputed.
func (p *Partition) contradictedFrom() (offset int64, ok bool) {
	fork := p.log.Fork()
	if !partition.Contradicted(fork, p.remoteLog(), p.log) {
		return 0, false
	}
	return partition.CommonEnd(fork, p.log), true
}

// withoutContradicted lowers a report to the records with which the replica would lead.
func (p *Partition) withoutContradicted(r metadata.ReplicaReportItem) metadata.ReplicaReportItem {
	from, ok := p.contradictedFrom()
	if !ok {
		return r
	}
	r.End, r.LastEpoch, r.RecordEpoch = 0, record.NoEpoch, nil
	if from >= p.log.StartOffset() {
		r.End, r.LastEpoch = from, partition.EpochBefore(from, p.log)
	}
	return r
}

// setAsideContradicted removes the contradicted records of a log that is about to lead. The caller holds writeMu.
func (p *Partition) setAsideContradicted() error {
	from, ok := p.contradictedFrom()
	if !ok {
		return nil
	}
	if err := p.log.CopyToStray(from); err != nil {
		return err
	}
	if from < p.log.StartOffset() {
		return p.log.Reset(0, record.NoEpoch)
	}
	return p.log.Truncate(from)
}
