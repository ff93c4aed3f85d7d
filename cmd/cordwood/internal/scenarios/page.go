package scenarios

import (
	"bytes"
	_ "embed"
	"fmt"
	"html/template"
	"math"
	"strings"
)

//go:embed page.html
var pageText string

var pageTemplate = template.Must(template.New("page").Funcs(template.FuncMap{
	"join":    strings.Join,
	"columns": func() []string { return Columns },
	"classes": rowClasses,
	"chart":   newChart,
}).Parse(pageText))

// Page returns a report as one HTML page that loads nothing else.
func Page(r *Report) ([]byte, error) {
	var out bytes.Buffer
	err := pageTemplate.Execute(&out, r)
	return out.Bytes(), err
}

// rowClasses returns the CSS classes that colour a row's rule and highlight its losses and stalls.
func rowClasses(r Row) string {
	classes := strings.ReplaceAll(r.Rule, "=", "")
	if r.Lost == nil {
		classes += " unknown"
	} else if *r.Lost > 0 {
		classes += " lost"
	}
	if r.LongestOutage.Millis >= highlightedMillis {
		classes += " stalled"
	}
	return classes
}

// Every lane has the same logarithmic latency axis, so that lanes of different scenarios can be compared.
const (
	axisMinMillis = 0.1
	axisMaxMillis = 20_000
	// highlightedMillis is the length from which the table highlights an outage.
	highlightedMillis = 1000
)

// chart is the timeline of a scenario. All positions are percentages, so it fits any width without scaling its text.
type chart struct {
	Fault *box // nil: none
	Ticks []mark
	Grid  []mark
	Lanes []lane
}

// box is an interval of the time axis.
type box struct {
	X, Width float64
	Text     string
}

// Middle is where the text of a box goes.
func (b box) Middle() float64 { return round(b.X + b.Width/2) }

type mark struct {
	At   float64
	Text string
}

// lane is the timeline of a row.
type lane struct {
	Row
	Summary string
	Bars    string // SVG path of the latencies, in a square of 100 by 100
	Never   string // the same for records that were never acknowledged
	Stalls  []box
	Losses  []box
}

// timeAxis converts milliseconds to positions. Its value is the time at the right edge.
type timeAxis float64

func (a timeAxis) x(millis float64) float64 { return round(100 * min(millis/float64(a), 1)) }

func (a timeAxis) box(from, to float64) box {
	return box{X: a.x(from), Width: round(a.x(to) - a.x(from))}
}

// latencyY returns the position of a latency, from the top.
func latencyY(millis float64) float64 {
	clamped := min(max(millis, axisMinMillis), axisMaxMillis)
	return round(100 - 100*math.Log(clamped/axisMinMillis)/math.Log(axisMaxMillis/axisMinMillis))
}

func round(position float64) float64 { return math.Round(position*100) / 100 }

func newChart(r Result, stepMillis float64) chart {
	end := r.ToMillis
	for _, row := range r.Rows {
		end = max(end, float64(len(row.Timeline))*stepMillis)
	}
	axis := timeAxis(end)
	c := chart{Grid: []mark{{latencyY(1), "1ms"}, {latencyY(100), "100ms"}, {latencyY(10_000), "10s"}}}
	if len(r.FaultNodes) > 0 {
		c.Fault = new(axis.box(r.FromMillis, r.ToMillis))
	}
	// The axis counts seconds from the start of the fault.
	every := math.Ceil(end / 12_000)
	for second := 0.0; r.FromMillis+second*1000 < 0.98*end; second += every {
		c.Ticks = append(c.Ticks, mark{axis.x(r.FromMillis + second*1000), fmt.Sprintf("%gs", second)})
	}
	for _, row := range r.Rows {
		c.Lanes = append(c.Lanes, newLane(row, axis, stepMillis))
	}
	return c
}

func newLane(row Row, axis timeAxis, stepMillis float64) lane {
	l := lane{Row: row, Summary: fmt.Sprintf("no acks for %s, lost %s", row.LongestOutage.text(), row.lostText())}
	var bars, never strings.Builder
	for i, s := range row.Timeline {
		from, to := float64(i)*stepMillis, float64(i+1)*stepMillis
		const bar = "M%g 100V%gH%gV100z"
		if s.Acknowledged > 0 {
			fmt.Fprintf(&bars, bar, axis.x(from), latencyY(s.MaxMillis), axis.x(to))
		}
		if s.Acknowledged < s.Records {
			fmt.Fprintf(&never, bar, axis.x(from), 0.0, axis.x(to))
		}
		if s.Lost > 0 {
			l.Losses = append(l.Losses, axis.box(from, to))
		}
	}
	l.Bars, l.Never = bars.String(), never.String()
	for _, o := range row.Outages {
		stall := axis.box(o.FromMillis, o.FromMillis+o.Millis)
		if o == row.LongestOutage { // labels of neighbouring outages would overlap
			stall.Text = o.text()
		}
		l.Stalls = append(l.Stalls, stall)
	}
	return l
}
