package broker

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
}

// possibleLoss summarizes the recent losses of one lossKey.
type possibleLoss struct {
	from int64     // lowest offset that may have been lost
	at   time.Time // of the last loss; zero if it preceded this node's start
}

// noteLosses records the unsafe elections of a delta. The caller holds mu.
func (h *history) noteLosses(d *metadata.Delta, at time.Time) {
	for _, e := range d.Events {
		if e.Unsafe == nil {
			continue
		}
		from, _ := e.Lost()
		h.addLoss(lossKey{PartitionID: e.Partition}, from, at)
	}
}

// addLoss records that a partition may have lost records from an offset on. The caller holds mu.
func (h *history) addLoss(id lossKey, from int64, at time.Time) {
	if earlier, ok := h.losses[id]; ok && at.Sub(earlier.at) < lossReportPeriod {
		from = min(from, earlier.from)
	}
	h.losses[id] = possibleLoss{from, at}
}

// recentLosses returns the partitions that may have lost records within lossReportPeriod, in no particular order.
func (h *history) recentLosses(image *metadata.Image, now time.Time) (out []dialect.PossibleLoss) {
	h.mu.Lock()
	losses := maps.Clone(h.losses)
	h.mu.Unlock()
	for id, l := range losses {
		if t := image.TopicByID(id.Topic); t != nil && now.Sub(l.at) < lossReportPeriod {
			out = append(out, dialect.PossibleLoss{Topic: t.Name, Partition: id.Partition, From: l.from, Transaction: id.transaction})
		}
	}
	return out
}
