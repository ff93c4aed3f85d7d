package history

import (
	"maps"
	"time"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
	"cordwood/transport/dialect"
)

// lossReportPeriod is how long a possible loss makes the cluster unhealthy. Nothing repairs a loss, so the report has to expire.
const lossReportPeriod = time.Hour

// lossKey is a partition and the cause of its possible loss.
type lossKey struct {
	record.PartitionID
	transaction bool // see dialect.PossibleLoss
	givenUp     bool // damaged ranges
}

// possibleLoss summarizes the recent losses of one lossKey.
type possibleLoss struct {
	from int64     // lowest offset that may have been lost
	end  int64     // of the highest range that was given up; else 0
	at   time.Time // of the last loss; zero if it preceded this node's start
}

// unsafeElection is what one unsafe election has reported.
type unsafeElection struct {
	lossEpoch int32
	from      int64 // first offset that may have been lost
}

// noteLosses records the unsafe elections of a delta, and the ranges that it gives up. The caller holds mu.
func (h *History) noteLosses(d *metadata.Delta, at time.Time) {
	for _, e := range d.Events {
		switch {
		case e.Unsafe != nil:
			from, _ := e.Lost()
			h.lastElections[e.Partition] = unsafeElection{lossEpoch: e.LossEpoch, from: from}
			h.addLoss(lossKey{PartitionID: e.Partition}, possibleLoss{from: from, at: at})
		case e.Range != nil:
			h.addLoss(lossKey{PartitionID: e.Partition, givenUp: true}, possibleLoss{from: e.Range.From, end: e.Range.End, at: at})
		}
	}
}

// LostFrom returns the first offset that the unsafe election with a loss epoch may have lost. If this node knows that election only from
// a snapshot, or a later one has followed, the offset is 0, which is never too high.
func (h *History) LostFrom(id record.PartitionID, lossEpoch int32) int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	if last := h.lastElections[id]; last.lossEpoch == lossEpoch {
		return last.from
	}
	return 0
}

// NoteTransactionLoss records the abort of a transaction with an unknown outcome, which began at an offset.
func (h *History) NoteTransactionLoss(id record.PartitionID, from int64, at time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.addLoss(lossKey{PartitionID: id, transaction: true}, possibleLoss{from: from, at: at})
}

// addLoss records that a partition may have lost records. The caller holds mu.
func (h *History) addLoss(id lossKey, loss possibleLoss) {
	earlier, known := h.losses[id]
	mayBeRecent := earlier.at.IsZero() || loss.at.Sub(earlier.at) < lossReportPeriod // a restart must not hide the lower offset
	if known && mayBeRecent {
		loss.from = min(loss.from, earlier.from)
		loss.end = max(loss.end, earlier.end)
	}
	h.losses[id] = loss
}

// RecentLosses returns the partitions that may have lost records within lossReportPeriod, in no particular order.
func (h *History) RecentLosses(image *metadata.Image, now time.Time) (out []dialect.PossibleLoss) {
	h.mu.Lock()
	losses := maps.Clone(h.losses)
	h.mu.Unlock()
	for id, l := range losses {
		if t := image.TopicByID(id.Topic); t != nil && now.Sub(l.at) < lossReportPeriod {
			out = append(out, dialect.PossibleLoss{Topic: t.Name, Partition: id.Partition, From: l.from, End: l.end, Transaction: id.transaction})
		}
	}
	return out
}
