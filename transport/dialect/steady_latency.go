package dialect

// SteadyWanted is the body of TagAckLatency in a request for AckLatency.Steady. Older nodes ignore it.
type SteadyWanted struct {
	WindowMillis int32 `json:"windowMillis"` // of SteadyLatency.Recent
}

// Encode returns the bytes of the tagged field.
func (w SteadyWanted) Encode() []byte { return encodeField(w) }

// DecodeSteadyWanted reads TagAckLatency of a request, else ErrMalformed.
func DecodeSteadyWanted(b []byte) (SteadyWanted, error) { return decodeField[SteadyWanted](b) }

// SteadyLatency is what a steady producer experiences in the partitions that one node leads. Times are seconds. Arrays are indexed by
// rule: leader, quorum, isr.
type SteadyLatency struct {
	SinceStart SteadyPeriod  `json:"sinceStart"`
	Recent     *SteadyPeriod `json:"recent,omitempty"` // nil if the node has not kept the whole window
	Waiting    [3]float64    `json:"waiting"`          // age of the oldest batch that is not acknowledged yet
}

// SteadyPeriod holds the measurements of one period.
type SteadyPeriod struct {
	Rules         [3]SteadyWaits `json:"rules"`
	LeaderChanges int64          `json:"leaderChanges,omitempty"`
}

// SteadyWaits is the distribution of the wait under one rule, weighted by time.
type SteadyWaits struct {
	Buckets   []WaitBucket      `json:"buckets,omitempty"`
	Integral  float64           `json:"integral"` // of the wait over the time in Buckets
	Max       float64           `json:"max"`
	Stalled   float64           `json:"stalled"`
	WaitedFor map[int32]float64 `json:"waitedFor,omitempty"` // by replica
	StalledBy map[int32]float64 `json:"stalledBy,omitempty"` // the part of WaitedFor in stalls
}

// WaitBucket holds the time during which the wait was in [Low, High).
type WaitBucket struct {
	Low    float64 `json:"low"`
	High   float64 `json:"high"`
	Weight float64 `json:"weight"`
}
