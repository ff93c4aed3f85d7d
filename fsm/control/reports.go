package control

import (
	"cmp"
	"slices"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// reports holds the log end reports of the latest known leader epoch, by partition and broker.
type reports map[record.PartitionID]*partitionReports

type partitionReports struct {
	epoch int32
	by    map[int32]metadata.ReplicaReport
	// items are the same reports as sent, with the fields that elections do not carry into the raft log.
	items map[int32]metadata.ReplicaReportItem
}

// add stores a report. A newer leader epoch drops the reports of older ones.
func (r reports) add(broker metadata.BrokerEpoch, item metadata.ReplicaReportItem) {
	p := r[item.Partition]
	if p == nil || p.epoch < item.Epoch {
		p = &partitionReports{epoch: item.Epoch, by: map[int32]metadata.ReplicaReport{}, items: map[int32]metadata.ReplicaReportItem{}}
		r[item.Partition] = p
	}
	if p.epoch != item.Epoch {
		return
	}
	p.by[broker.ID] = metadata.ReplicaReport{Broker: broker, LastEpoch: item.LastEpoch, End: item.End, HW: item.HW, Partial: item.Partial}
	p.items[broker.ID] = item
}

// voteFor returns the report with which a replica votes for a candidate.
//
// A leader that wrote nothing reports its own epoch, which no follower knows, so its log ranks above an exact copy of it. Two logs whose
// last records have the same offset and epoch are identical, so such a replica may vote with the candidate's position: whatever was
// committed on its log is on the candidate's.
func (r reports) voteFor(id record.PartitionID, voter, candidate metadata.ReplicaReport) metadata.ReplicaReport {
	recordEpoch := r[id].items[voter.Broker.ID].RecordEpoch
	if recordEpoch != nil && *recordEpoch == candidate.LastEpoch && voter.End == candidate.End {
		voter.LastEpoch = *recordEpoch
	}
	return voter
}

// electionFork returns nil unless a log of a lost history takes part in an election, and another replica may have led beside it.
//
// A high watermark of one history says nothing about what the other has committed since the fork. Even without a write, each may have
// committed a different uncommitted tail from before it. The exception is a replica of the cluster's history whose last record has the same
// leader epoch as the last common record of every forked log. One leader wrote that epoch, so the logs are equal as far as all of them have
// it, and the cluster's history has kept what lies below that replica's high watermark.
func (r reports) electionFork(p *metadata.Partition, winner int32, current []metadata.ReplicaReport) *metadata.ElectionFork {
	items := r[p.ID].items
	var forked []metadata.ReplicaReportItem
	var commonEnds []int64
	for _, report := range current {
		if item := items[report.Broker.ID]; item.CommonEpoch != nil {
			forked = append(forked, item)
			commonEnds = append(commonEnds, item.CommonEnd)
		}
	}
	if len(forked) == 0 || len(p.Replicas) == 1 {
		return nil
	}
	fork := &metadata.ElectionFork{WinnerCommonEpoch: items[winner].CommonEpoch}
	for _, report := range current {
		item := items[report.Broker.ID]
		recordEpoch := *cmp.Or(item.RecordEpoch, &item.LastEpoch)
		endsElsewhere := func(log metadata.ReplicaReportItem) bool {
			return log.CommonEndEpoch == nil || *log.CommonEndEpoch != recordEpoch
		}
		if item.CommonEpoch == nil && !slices.ContainsFunc(forked, endsElsewhere) {
			fork.KnownCommonBelow = max(fork.KnownCommonBelow, item.HW)
		}
	}
	fork.KnownCommonBelow = min(fork.KnownCommonBelow, slices.Min(commonEnds))
	return fork
}

// of returns the reports with current leader and broker epochs, sorted by node id.
func (r reports) of(p *metadata.Partition, image *metadata.Image) []metadata.ReplicaReport {
	have := r[p.ID]
	if have == nil || have.epoch != p.LeaderEpoch {
		return nil
	}
	var out []metadata.ReplicaReport
	for _, id := range p.Voters() {
		if rep, ok := have.by[id]; ok && rep.Broker.Epoch == image.BrokerEpoch(id) {
			out = append(out, rep)
		}
	}
	slices.SortFunc(out, func(a, b metadata.ReplicaReport) int { return cmp.Compare(a.Broker.ID, b.Broker.ID) })
	return out
}

// reportOf finds the report of a node.
func reportOf(reports []metadata.ReplicaReport, node int32) (metadata.ReplicaReport, bool) {
	i := slices.IndexFunc(reports, func(r metadata.ReplicaReport) bool { return r.Broker.ID == node })
	if i < 0 {
		return metadata.ReplicaReport{}, false
	}
	return reports[i], true
}
