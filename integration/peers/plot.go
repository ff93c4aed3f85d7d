package main

import (
	"bytes"
	"fmt"
	"html"
	"math"
	"slices"
	"time"
)

// A curve has a point every tenth of a nine, from p50 (0.3 nines) to p99.99 (4 nines). So each further nine takes the same width.
const (
	firstTenth, lastTenth = 3, 40
	curvePoints           = lastTenth - firstTenth + 1
)

func curveQuantile(point int) float64 { return max(0.5, 1-math.Pow(10, -float64(firstTenth+point)/10)) }

// Layout of the plot, in pixels.
const (
	plotColumns             = 2
	legendHeight            = 56
	panelWidth, panelHeight = 440, 230
	axesLeft, axesTop       = 64, 30
	axesWidth, axesHeight   = 345, 165
)

// plotStyle follows the viewer's colour scheme. The plot has its own background, because a page need not follow that scheme.
const plotStyle = `<style>
svg{font:13px system-ui,Helvetica,Arial,sans-serif}text{fill:#1f2328}.title{font-weight:700}.back{fill:#fff}.grid{stroke:#d8dee4}
polyline{fill:none;stroke-width:2;stroke-linejoin:round}.baseline{stroke-dasharray:4 3}.limit{stroke:#8c959f;stroke-width:1}
.kafka{stroke:#bc4c00}.isr{stroke:#0969da}.quorum{stroke:#1a7f37}
@media(prefers-color-scheme:dark){text{fill:#e6edf3}.back{fill:#0d1117}.grid{stroke:#30363d}
.kafka{stroke:#f0883e}.isr{stroke:#58a6ff}.quorum{stroke:#3fb950}}
</style>`

const plotTitle = "End-to-end latency by percentile, from the time each record was due"

// plot returns an SVG image with a panel for each scenario and a curve for each result. All panels have the same logarithmic axes.
func plot(scenarios []scenario, results []result) []byte {
	var subjects []subject
	var latencies []time.Duration
	for _, r := range results {
		if !slices.Contains(subjects, r.subject) {
			subjects = append(subjects, r.subject)
		}
		latencies = append(latencies, r.curve...)
	}
	axis := newLatencyAxis(latencies)
	return drawImage(plotTitle, subjects, len(scenarios), func(b *bytes.Buffer, i int) {
		drawPanel(b, scenarios[i], resultsOf(results, scenarios[i]), axis)
	})
}

// drawImage returns an SVG image with a legend and panels. The origin of a panel is the top left corner of its axes.
func drawImage(title string, legend []subject, panels int, draw func(b *bytes.Buffer, panel int)) []byte {
	var b bytes.Buffer
	width, height := plotColumns*panelWidth, legendHeight+(panels+plotColumns-1)/plotColumns*panelHeight
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" role="img" aria-label="%s">`+"\n%s\n",
		width, height, title, plotStyle)
	fmt.Fprintf(&b, `<rect class="back" width="%d" height="%d" rx="6"/><text class="title" x="%d" y="22">%s</text>`+"\n",
		width, height, axesLeft, title)
	drawLegend(&b, legend)
	for i := range panels {
		fmt.Fprintf(&b, `<g transform="translate(%d %d)">`+"\n",
			i%plotColumns*panelWidth+axesLeft, legendHeight+i/plotColumns*panelHeight+axesTop)
		draw(&b, i)
		fmt.Fprintln(&b, "</g>")
	}
	fmt.Fprintln(&b, "</svg>")
	return b.Bytes()
}

func drawLegend(b *bytes.Buffer, subjects []subject) {
	for i, s := range subjects {
		x := axesLeft + 155*i
		fmt.Fprintf(b, `<polyline class="%s" points="%d,42 %d,42"/><text x="%d" y="46">%s</text>`+"\n",
			styleClass(s), x, x+24, x+30, s)
	}
}

func drawPanel(b *bytes.Buffer, s scenario, results []result, axis latencyAxis) {
	x := func(point int) float64 { return float64(point) * axesWidth / (curvePoints - 1) }
	drawLatencyAxis(b, s.String(), axis)
	for nines, label := range []string{"p50", "p90", "p99", "p99.9", "p99.99"} {
		drawColumn(b, x(max(0, 10*nines-firstTenth)), label)
	}
	for _, r := range results {
		fmt.Fprintf(b, `<polyline class="%s" points="`, styleClass(r.subject))
		for point, d := range r.curve {
			fmt.Fprintf(b, "%.1f,%.1f ", x(point), axis.y(d))
		}
		fmt.Fprintln(b, `"/>`)
	}
}

func drawLatencyAxis(b *bytes.Buffer, title string, axis latencyAxis) {
	fmt.Fprintf(b, `<text class="title" y="-10">%s</text>`+"\n", html.EscapeString(title))
	for d := axis.low; d <= axis.high; d *= 10 {
		fmt.Fprintf(b, `<path class="grid" d="M0 %.1fH%d"/><text x="-6" y="%.1f" text-anchor="end">%s</text>`+"\n",
			axis.y(d), axesWidth, axis.y(d)+4, axisLabel(d))
	}
}

// drawColumn draws a vertical grid line with a label below it.
func drawColumn(b *bytes.Buffer, x float64, label string) {
	fmt.Fprintf(b, `<path class="grid" d="M%.1f 0V%d"/><text x="%.1f" y="%d" text-anchor="middle">%s</text>`+"\n",
		x, axesHeight, x, axesHeight+18, label)
}

func styleClass(s subject) string {
	switch {
	case s.isKafka():
		return "kafka"
	case s.baseline:
		return s.rule + " baseline"
	}
	return s.rule
}

// latencyAxis runs between two powers of ten.
type latencyAxis struct{ low, high time.Duration }

// newLatencyAxis returns an axis that covers all latencies, and at least 1 to 10 ms.
func newLatencyAxis(latencies []time.Duration) latencyAxis {
	a := latencyAxis{time.Millisecond, 10 * time.Millisecond}
	for _, d := range latencies {
		for a.low > max(d, time.Microsecond) {
			a.low /= 10
		}
		for a.high < d {
			a.high *= 10
		}
	}
	return a
}

func (a latencyAxis) y(d time.Duration) float64 {
	return axesHeight * math.Log(float64(a.high)/float64(max(d, a.low))) / math.Log(float64(a.high)/float64(a.low))
}

func axisLabel(d time.Duration) string {
	if d >= time.Second {
		return fmt.Sprintf("%g s", d.Seconds())
	}
	return fmt.Sprintf("%g ms", float64(d)/float64(time.Millisecond))
}
