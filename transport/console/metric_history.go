package console

import (
	"encoding/json"
	"math"
)

// Values is a time series. Unknown points are encoded as null.
type Values []float64

// MarshalJSON implements json.Marshaler. Plots need no more than four digits.
func (v Values) MarshalJSON() ([]byte, error) {
	out := make([]*float64, len(v))
	for i := range v {
		if x := v[i]; !math.IsNaN(x) && x != unknown {
			if x != 0 {
				scale := math.Pow(10, 3-math.Floor(math.Log10(math.Abs(x))))
				x = math.Round(x*scale) / scale
			}
			out[i] = &x
		}
	}
	return json.Marshal(out)
}

const unknown = -1

// Past is the metric history of the cluster and of each node by name. All series are aligned with T.
type Past struct {
	T       []int64           `json:"t"` // Unix seconds
	Written Values            `json:"written"`
	In      Values            `json:"in"`
	Out     Values            `json:"out"`
	Leader  Values            `json:"leader"`
	Quorum  Values            `json:"quorum"`
	ISR     Values            `json:"isr"`
	Disks   map[string]Values `json:"disks"`
	CPUs    map[string]Values `json:"cpus"`
	// As in Figures.
	LongestLeader Values `json:"longestLeader"`
	LongestQuorum Values `json:"longestQuorum"`
	LongestISR    Values `json:"longestIsr"`
}

// wantsDay reports whether the requested range is 24h rather than 15m.
func (q *apiRequest) wantsDay() (bool, error) {
	switch q.param("range") {
	case "", "15m":
		return false, nil
	case "24h":
		return true, nil
	}
	return false, badRequest("range must be 15m or 24h")
}

func serveMetricHistory(q *apiRequest) (any, error) {
	day, err := q.wantsDay()
	if err != nil {
		return nil, err
	}
	if _, err := q.loadSnapshot(q); err != nil { // checks Describe on the cluster
		return nil, err
	}
	cluster, nodes := q.opt.Meter.Past(day)
	out := &Past{T: []int64{}, Disks: map[string]Values{}, CPUs: map[string]Values{}}
	for _, p := range cluster {
		out.T = append(out.T, p.At)
		out.Written, out.In = append(out.Written, ifSampled(&p, p.Written)), append(out.In, ifSampled(&p, p.In))
		out.Out = append(out.Out, ifSampled(&p, p.Out))
		out.Leader, out.Quorum, out.ISR = append(out.Leader, p.Leader), append(out.Quorum, p.Quorum), append(out.ISR, p.ISR)
		out.LongestLeader = append(out.LongestLeader, p.LongestLeader)
		out.LongestQuorum = append(out.LongestQuorum, p.LongestQuorum)
		out.LongestISR = append(out.LongestISR, p.LongestISR)
	}
	for id, points := range nodes {
		var disk, cpu Values
		for _, p := range points {
			disk, cpu = append(disk, p.Disk), append(cpu, ifSampled(&p, p.CPU))
		}
		out.Disks[nodeName(id)], out.CPUs[nodeName(id)] = disk, cpu
	}
	return out, nil
}

func ifSampled(p *Point, v float64) float64 {
	if p.Samples == 0 {
		return unknown
	}
	return v
}
