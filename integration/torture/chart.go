package torture

import (
	"fmt"
	"html/template"
	"math"
	"strings"
	"time"

	"cordwood/integration/torture/history"
)

// Sizes and margins of a chart, in units of its view box. Each chart is drawn twice: for a desktop, and for a phone, on which the text of
// the first would be too small to read.
const (
	wide, narrow          = 960.0, 370.0
	chartHeight           = 190.0
	chartLeft, chartRight = 96.0, 20.0
	chartTop, chartBottom = 14.0, 28.0
	barHeight, barGap     = 16.0, 4.0
	gridLines             = 5  // at most
	timeWidth             = 64 // of a label on the time axis, with its surroundings
)

// chart draws lines over the time of a run.
type chart struct {
	b        strings.Builder
	length   time.Duration // of the run
	maxValue float64       // value at the top
	width    float64
	height   float64
}

func (c *chart) x(at time.Duration) float64 {
	share := min(1, max(0, at.Seconds()/max(1, c.length.Seconds())))
	return chartLeft + share*(c.width-chartLeft-chartRight)
}

func (c *chart) y(v float64) float64 {
	return c.height - chartBottom - min(1, max(0, v/c.maxValue))*(c.height-chartTop-chartBottom)
}

// grid draws the axes. parts divides the vertical one, and name labels its values.
func (c *chart) grid(parts int, name func(v float64) string) {
	for i := range parts + 1 {
		v := c.maxValue * float64(i) / float64(parts)
		fmt.Fprintf(&c.b, `<line x1="%g" y1="%.1f" x2="%g" y2="%.1f" class="grid"/><text x="%g" y="%.1f" class="left">%s</text>`,
			chartLeft, c.y(v), c.width-chartRight, c.y(v), chartLeft-6, c.y(v)+4, name(v))
	}
	c.times()
}

// times labels the time axis.
func (c *chart) times() {
	const minute, hour = 60, 3600
	step, maxValue := time.Second, time.Duration((c.width-chartLeft)/timeWidth)
	for _, s := range []time.Duration{2, 5, 10, 20, 30, minute, 2 * minute, 5 * minute, 10 * minute, 20 * minute, 30 * minute,
		hour, 2 * hour, 4 * hour, 8 * hour} {
		if c.length/step > maxValue {
			step = s * time.Second
		}
	}
	for at := time.Duration(0); at <= c.length; at += step {
		fmt.Fprintf(&c.b, `<text x="%.1f" y="%.1f" class="mid">%s</text>`, c.x(at), c.height-8, shortTime(at))
	}
}

// shortTime writes a time without its empty parts: 2m instead of 2m0s.
func shortTime(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// roundScale returns how many steps of a round size reach maxValue: 1, 2 or 5 times a power of ten.
func roundScale(maxValue float64) (steps int, size float64) {
	size = 1
	for i := 0; maxValue > gridLines*size; i++ {
		size *= []float64{2, 2.5, 2}[i%3]
	}
	return max(1, int(math.Ceil(maxValue/size))), size
}

// line draws one value per step. A negative value leaves a gap.
func (c *chart) line(class string, steps []Step, value func(Step) float64) {
	var points []string
	flush := func() {
		if len(points) == 1 {
			points = append(points, points[0]) // a dot; the second after a stall often has no neighbours
		}
		if len(points) > 0 {
			fmt.Fprintf(&c.b, `<polyline class="%s" points="%s"/>`, class, strings.Join(points, " "))
		}
		points = nil
	}
	for i, s := range steps {
		v := value(s)
		if v < 0 {
			flush()
			continue
		}
		points = append(points, fmt.Sprintf("%.1f,%.1f", c.x(time.Duration(i)*timelineStep+timelineStep/2), c.y(v)))
	}
	flush()
}

// shade marks the times with active faults.
func (c *chart) shade(faults []history.Fault) {
	for _, f := range faults {
		from, to := c.x(f.Start), c.x(f.End)
		fmt.Fprintf(&c.b, `<rect x="%.1f" y="%g" width="%.1f" height="%g" class="shade"><title>%s</title></rect>`,
			from, chartTop, max(1, to-from), c.height-chartTop-chartBottom, template.HTMLEscapeString(faultLine(f)))
	}
}

func (c *chart) svg(label string) template.HTML {
	return template.HTML(fmt.Sprintf(`<svg viewBox="0 0 %g %g" role="img" aria-label="%s">%s</svg>`, //nolint:gosec // escaped
		c.width, c.height, template.HTMLEscapeString(label), c.b.String()))
}

// series is the data of a chart.
type series struct {
	subject string // which sends it shows
	steps   []Step
	scale   []Step // the vertical axis fits these, so that charts with the same scale can be compared
	faults  []history.Fault
}

// throughputChart draws acknowledged records per second.
func throughputChart(t series, width float64) template.HTML {
	c := &chart{length: time.Duration(len(t.steps)) * timelineStep, maxValue: 1, width: width, height: chartHeight}
	for _, s := range t.scale {
		c.maxValue = max(c.maxValue, float64(s.Acknowledged), float64(s.Failed))
	}
	steps, size := roundScale(c.maxValue)
	c.maxValue = float64(steps) * size
	c.shade(t.faults)
	c.grid(steps, func(v float64) string { return fmt.Sprintf("%.0f/s", v) })
	c.line("acked", t.steps, func(s Step) float64 { return float64(s.Acknowledged) })
	c.line("failed", t.steps, func(s Step) float64 { return float64(s.Failed) })
	return c.svg(t.subject + ": acknowledged records and failed operations per second")
}

// latencyChart draws produce latency on a logarithmic scale: each grid line is ten times the one below. The lowest one is
// the last that is below all values.
func latencyChart(t series, width float64) template.HTML {
	const minDecades = 3.0 // decades
	c := &chart{length: time.Duration(len(t.steps)) * timelineStep, maxValue: minDecades, width: width, height: chartHeight}
	lowest := time.Second
	for _, s := range t.scale {
		for s.P50 > 0 && s.P50 < lowest && lowest > time.Microsecond {
			lowest /= 10
		}
	}
	decades := func(d time.Duration) float64 {
		if d <= 0 {
			return -1
		}
		return max(0, math.Log10(float64(d)/float64(lowest)))
	}
	for _, s := range t.scale {
		c.maxValue = max(c.maxValue, math.Ceil(decades(s.P99)))
	}
	c.shade(t.faults)
	c.grid(int(c.maxValue), func(v float64) string {
		d := time.Duration(math.Round(float64(lowest) * math.Pow(10, v)))
		if d >= time.Minute {
			return fmt.Sprintf("%.0fs", d.Seconds())
		}
		return d.String()
	})
	c.line("p50", t.steps, func(s Step) float64 { return decades(s.P50) })
	c.line("p99", t.steps, func(s Step) float64 { return decades(s.P99) })
	return c.svg(t.subject + ": p50 and p99 produce latency")
}

// faultChart draws a bar for each fault, in a row for each kind.
func faultChart(length time.Duration, faults []history.Fault, width float64) template.HTML {
	rows := map[string]int{}
	var names []string
	for _, f := range faults {
		if _, ok := rows[f.Name]; !ok {
			rows[f.Name] = len(rows)
			names = append(names, f.Name)
		}
	}
	c := &chart{length: length, maxValue: 1, width: width, height: chartTop + float64(len(names))*(barHeight+barGap) + chartBottom}
	for i, n := range names {
		fmt.Fprintf(&c.b, `<text x="%g" y="%.1f" class="left">%s</text>`,
			chartLeft-6, chartTop+float64(i)*(barHeight+barGap)+barHeight-4, template.HTMLEscapeString(n))
	}
	for _, f := range faults {
		from, to := c.x(f.Start), c.x(f.End)
		y := chartTop + float64(rows[f.Name])*(barHeight+barGap)
		fmt.Fprintf(&c.b, `<rect x="%.1f" y="%.1f" width="%.1f" height="%g" class="bar"><title>%s</title></rect>`,
			from, y, max(2, to-from), barHeight, template.HTMLEscapeString(faultLine(f)))
		ids := strings.Trim(fmt.Sprint(f.Nodes), "[]")
		if to-from > 7*float64(len(ids)+1) {
			fmt.Fprintf(&c.b, `<text x="%.1f" y="%.1f" class="in">%s</text>`, from+4, y+barHeight-4, ids)
		}
	}
	c.times()
	return c.svg("faults over time, with the ids of the nodes they hit")
}

// faultLine describes a fault in words.
func faultLine(f history.Fault) string {
	const step = 100 * time.Millisecond
	s := fmt.Sprintf("%s on nodes %s, %s to %s", f.Name, strings.Trim(fmt.Sprint(f.Nodes), "[]"), f.Start.Round(step), f.End.Round(step))
	if f.What != "" {
		s += ": " + f.What
	}
	if f.Failed != "" {
		s += " (" + f.Failed + ")"
	}
	return s
}
