package dialect

import "cordwood/fsm/partition"

// AckLatency is the body of TagAckLatency: a partition.AckLatency with the bounds of its buckets, so that a reader needs no
// table of its own. Times are microseconds.
type AckLatency struct {
	Bounds      []int64         `json:"bounds"` // upper bounds; the last bucket is unbounded
	Leader      AckTimes        `json:"leader"`
	Quorum      AckTimes        `json:"quorum"`
	ISR         AckTimes        `json:"isr"`
	CompletedBy map[int32]int64 `json:"completedBy,omitempty"`
	Skipped     int64           `json:"skipped"`
	Raised      int64           `json:"raised"`
	// Steady is present if the request had a SteadyWanted and the node knows it.
	Steady *SteadyLatency `json:"steady,omitempty"`
}

// AckTimes is a partition.AckHistogram.
type AckTimes struct {
	Counts []int64 `json:"counts"` // by bucket, not cumulative
	Sum    int64   `json:"sum"`
}

// EncodeAckLatency returns the body of TagAckLatency in a response.
func EncodeAckLatency(a *partition.AckLatency) []byte { return AckLatencyOf(a).Encode() }

// AckLatencyOf converts a node's counts.
func AckLatencyOf(a *partition.AckLatency) AckLatency {
	w := AckLatency{CompletedBy: a.CompletedBy, Skipped: a.Skipped, Raised: a.Raised}
	for _, b := range partition.AckBounds {
		w.Bounds = append(w.Bounds, b.Microseconds())
	}
	w.Leader, w.Quorum, w.ISR = timesOf(&a.Leader), timesOf(&a.Quorum), timesOf(&a.ISR)
	return w
}

// Encode returns the bytes of the tagged field.
func (a AckLatency) Encode() []byte { return encodeField(a) }

func timesOf(h *partition.AckHistogram) AckTimes {
	return AckTimes{Counts: h.Counts[:], Sum: h.Sum.Microseconds()}
}

// DecodeAckLatency reads TagAckLatency, else ErrMalformed.
func DecodeAckLatency(b []byte) (AckLatency, error) { return decodeField[AckLatency](b) }

// Quantile returns the q-quantile in milliseconds, interpolated within its bucket. For the unbounded bucket it returns the lower bound. ok
// is false if the histogram is empty.
func (t *AckTimes) Quantile(q float64, bounds []int64) (millis float64, ok bool) {
	all := int64(0)
	for _, n := range t.Counts {
		all += n
	}
	if all == 0 {
		return 0, false
	}
	rank, below, low := q*float64(all), int64(0), 0.0
	for i, n := range t.Counts {
		if i >= len(bounds) {
			return low, true
		}
		high := float64(bounds[i]) / 1000
		if float64(below+n) >= rank && n > 0 {
			return low + (high-low)*(rank-float64(below))/float64(n), true
		}
		below, low = below+n, high
	}
	return low, true
}
