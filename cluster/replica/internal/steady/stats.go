package steady

import (
	"iter"
	"math"
	"slices"
)

// Rule is a condition for an acknowledgement.
type Rule int

// The rules.
const (
	Leader Rule = iota // acks=1
	Quorum
	ISR
	Rules // their number
)

func (r Rule) String() string { return [Rules]string{"leader", "quorum", "isr"}[r] }

// Stats is what one or more trackers have measured.
type Stats struct {
	Rules [Rules]Waits
	// LeaderChanges counts the leaders that took over a partition in use.
	LeaderChanges int64
}

// Add merges o into s.
func (s *Stats) Add(o *Stats) {
	for rule := range s.Rules {
		s.Rules[rule].add(&o.Rules[rule])
	}
	s.LeaderChanges += o.LeaderChanges
}

// Reset empties s and keeps its memory.
func (s *Stats) Reset() {
	for rule := range s.Rules {
		w := &s.Rules[rule]
		*w = Waits{weights: w.weights[:0], WaitedFor: w.WaitedFor[:0]}
	}
	s.LeaderChanges = 0
}

// Waits is the distribution of the wait under one rule, weighted by time. All values are seconds.
type Waits struct {
	first   int       // the bucket of weights[0]
	weights []float64 // only the range of buckets in use

	Integral  float64 // of the wait over the time in the buckets
	Max       float64
	Stalled   float64 // see StallAfter
	WaitedFor []Share
}

// Share is the time for which a rule's oldest pending batch waited for one replica.
type Share struct {
	Replica int32
	Seconds float64
	Stalled float64 // the part of Seconds in stalls, which ordinary waits would hide over a long period
}

// Bucket holds the time during which the wait was in [Low, High).
type Bucket struct{ Low, High, Weight float64 }

// A wait's bucket is its exponent and the first two bits of its mantissa, so four buckets divide each power of two.
const (
	bucketShift = 50
	resolution  = 1.0 / (1 << 16) // shorter waits share its bucket
)

func bucketOf(wait float64) int { return int(math.Float64bits(max(wait, resolution)) >> bucketShift) }

func lowerBound(bucket int) float64 { return math.Float64frombits(uint64(bucket) << bucketShift) }

// Buckets returns the buckets that have weight, in ascending order.
func (w *Waits) Buckets() iter.Seq[Bucket] {
	return func(yield func(Bucket) bool) {
		for i, weight := range w.weights {
			if weight > 0 && !yield(Bucket{lowerBound(w.first + i), lowerBound(w.first + i + 1), weight}) {
				return
			}
		}
	}
}

func (w *Waits) addWeight(bucket int, weight float64) {
	switch {
	case len(w.weights) == 0:
		w.first = bucket
	case bucket < w.first:
		w.weights = slices.Insert(w.weights, 0, make([]float64, w.first-bucket)...)
		w.first = bucket
	}
	for bucket-w.first >= len(w.weights) {
		w.weights = append(w.weights, 0)
	}
	w.weights[bucket-w.first] += weight
}

// addConstant adds a period of the given length throughout which the wait was the same.
func (w *Waits) addConstant(wait, length float64) {
	w.addWeight(bucketOf(wait), length)
	w.Integral += wait * length
	w.Max = max(w.Max, wait)
}

// addRamp adds a period whose records were all acknowledged together: the first waited for high, the last for low.
func (w *Waits) addRamp(low, high float64) {
	for bucket, from := bucketOf(low), low; from < high; bucket++ {
		to := min(high, lowerBound(bucket+1))
		w.addWeight(bucket, to-from)
		from = to
	}
	w.Integral += (high - low) * (high + low) / 2
	w.Max = max(w.Max, high)
}

func (w *Waits) charge(share Share) {
	for i := range w.WaitedFor {
		if w.WaitedFor[i].Replica == share.Replica {
			w.WaitedFor[i].Seconds += share.Seconds
			w.WaitedFor[i].Stalled += share.Stalled
			return
		}
	}
	w.WaitedFor = append(w.WaitedFor, share)
}

func (w *Waits) add(o *Waits) {
	for i, weight := range o.weights {
		if weight > 0 {
			w.addWeight(o.first+i, weight)
		}
	}
	w.Integral += o.Integral
	w.Max = max(w.Max, o.Max)
	w.Stalled += o.Stalled
	for _, share := range o.WaitedFor {
		w.charge(share)
	}
}
