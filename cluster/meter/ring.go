package meter

import (
	"cordwood/fsm/partition"
	"cordwood/transport/dialect"
)

// Step length in seconds and step count of the two resolutions.
const (
	secondStep = 1
	seconds    = 900
	dayStep    = 10
	daySteps   = 8640
)

// acks holds one acknowledgement latency histogram per commit rule.
type acks [3][len(partition.AckBounds) + 1]uint32

func (a *acks) add(s *dialect.Sample) {
	for rule := range a {
		for i, n := range s.Acks[rule] {
			if i < len(a[rule]) {
				a[rule][i] += uint32(n)
			}
		}
	}
}

// longest holds the longest wait under each rule, in microseconds.
type longest struct {
	waits      [3]float32
	incomplete bool // a node of an older version appended batches
}

func longestOf(s *dialect.Sample) (l longest) {
	for rule := range min(len(s.Longest), len(l.waits)) {
		l.waits[rule] = float32(s.Longest[rule])
	}
	l.incomplete = len(s.Acks[0]) > 0 && len(s.Longest) == 0
	return l
}

func (l *longest) merge(o longest) {
	for rule, wait := range o.waits {
		l.waits[rule] = max(l.waits[rule], wait)
	}
	l.incomplete = l.incomplete || o.incomplete
}

// millis returns a rule's longest wait, or -1 if there was none or it is unknown.
func (l *longest) millis(rule int) float64 {
	if l.incomplete || l.waits[rule] <= 0 {
		return -1
	}
	return float64(l.waits[rule]) / 1000
}

// sum aggregates the samples of one step. The relative error of float32 is below one millionth.
type sum struct {
	at                 uint32 // step number since the Unix epoch; identifies stale ring slots
	samples            uint32
	written, in, out   float32
	cpu, memory, conns float32
	disk               float32 // maximum latency in microseconds, or -1
}

func (x *sum) add(s *dialect.Sample) {
	if x.samples == 0 || float32(s.Disk) > x.disk {
		x.disk = float32(s.Disk)
	}
	x.samples++
	x.written += float32(s.Written)
	x.in += float32(s.In)
	x.out += float32(s.Out)
	x.cpu += float32(s.CPU)
	x.memory += float32(s.Memory)
	x.conns += float32(s.Conns)
}

// merge adds another step to this one.
func (x *sum) merge(o *sum) {
	if x.samples == 0 || o.disk > x.disk {
		x.disk = o.disk
	}
	x.samples += o.samples
	x.written += o.written
	x.in += o.in
	x.out += o.out
	x.cpu += o.cpu
	x.memory += o.memory
	x.conns += o.conns
}

// ring is a ring buffer of time steps. Samples may arrive in any order within its span.
type ring struct {
	step    int64 // seconds
	slots   []sum
	acks    []acks    // parallel to slots; nil except for the cluster's rings
	longest []longest // likewise
}

func newRing(step int64, steps int, withAcks bool) *ring {
	l := &ring{step: step, slots: make([]sum, steps)}
	if withAcks {
		l.acks, l.longest = make([]acks, steps), make([]longest, steps)
	}
	return l
}

// add counts a sample of the second at.
func (l *ring) add(at int64, s *dialect.Sample) {
	n := uint32(at / l.step)
	i := int(n) % len(l.slots)
	slot := &l.slots[i]
	if slot.at > n {
		return // a later step has reused the slot
	}
	if slot.at < n {
		*slot = sum{at: n}
		if l.acks != nil {
			l.acks[i], l.longest[i] = acks{}, longest{}
		}
	}
	slot.add(s)
	if l.acks != nil {
		l.acks[i].add(s)
		l.longest[i].merge(longestOf(s))
	}
}

// points returns count points before the second end, each merged from `each` steps.
func (l *ring) points(end int64, count, each int) []Point {
	out := make([]Point, 0, count)
	last := end / l.step
	for first := last - int64(count*each); first < last; first += int64(each) {
		x, a, waits := sum{}, acks{}, longest{}
		for n := first; n < first+int64(each); n++ {
			i := int(n) % len(l.slots)
			if l.slots[i].at != uint32(n) {
				continue
			}
			x.merge(&l.slots[i])
			if l.acks != nil {
				waits.merge(l.longest[i])
				for rule := range a {
					for k, c := range l.acks[i][rule] {
						a[rule][k] += c
					}
				}
			}
		}
		p := point(first*l.step, float64(int64(each)*l.step), &x, &a)
		p.LongestLeader, p.LongestQuorum, p.LongestISR = waits.millis(0), waits.millis(1), waits.millis(2)
		out = append(out, p)
	}
	return out
}

// Point is one step of a time series. Rates are per second.
type Point struct {
	At      int64   // when it began, in Unix seconds
	Samples int     // 0 means no data; the other fields are then 0 or -1
	Written float64 // records
	In, Out float64 // bytes that producers wrote, and consumers read
	// p99 acknowledgement latency in milliseconds, actual or hypothetical, under each commit rule; -1 without batches. Set only for the
	// cluster.
	Leader, Quorum, ISR float64
	Disk                float64 // the slowest write or flush, in milliseconds; -1: there was none
	CPU                 float64 // cores
	Memory, Conns       float64
	// The longest wait that ended or went on, in milliseconds by rule; -1 if there was none or it is unknown. Set only for the cluster.
	LongestLeader, LongestQuorum, LongestISR float64
}

func point(at int64, seconds float64, x *sum, a *acks) Point {
	p := Point{At: at, Samples: int(x.samples), Leader: -1, Quorum: -1, ISR: -1, Disk: -1}
	if x.samples == 0 {
		return p
	}
	n := float64(x.samples)
	p.Written, p.In, p.Out = float64(x.written)/seconds, float64(x.in)/seconds, float64(x.out)/seconds
	p.CPU, p.Memory, p.Conns = float64(x.cpu)/n/1000, float64(x.memory)/n, float64(x.conns)/n
	if x.disk >= 0 {
		p.Disk = float64(x.disk) / 1000
	}
	p.Leader, p.Quorum, p.ISR = p99(&a[0]), p99(&a[1]), p99(&a[2])
	return p
}

// p99 returns the 99th percentile of a latency histogram in milliseconds, or -1 if it is empty.
func p99(counts *[len(partition.AckBounds) + 1]uint32) float64 {
	t := dialect.AckTimes{Counts: make([]int64, len(counts))}
	for i, n := range counts {
		t.Counts[i] = int64(n)
	}
	if ms, ok := t.Quantile(0.99, bounds); ok {
		return ms
	}
	return -1
}

var bounds = func() (out []int64) {
	for _, b := range partition.AckBounds {
		out = append(out, b.Microseconds())
	}
	return out
}()
