package main

import (
	"bytes"
	"fmt"
	"io"
	"time"
)

// median returns the median of each figure over the rounds of a cell. ok is false if there was none.
func (all distanceResults) median(cell distanceCell) (r distanceResult, ok bool) {
	if len(all[cell]) == 0 {
		return distanceResult{}, false
	}
	var p50, p99, probed []time.Duration
	var mbs, cpuPerGB []float64
	for _, r := range all[cell] {
		p50 = append(p50, r.p50)
		p99 = append(p99, r.p99)
		probed = append(probed, r.probed)
		mbs = append(mbs, r.mbs)
		cpuPerGB = append(cpuPerGB, r.cpuPerGB)
	}
	return distanceResult{p50: median(p50), p99: median(p99), probed: median(probed), mbs: median(mbs), cpuPerGB: median(cpuPerGB)}, true
}

func (r distanceResult) format(row string) string {
	if row == latencyRow {
		return fmt.Sprintf("%s / %s ms", millis(r.p50), millis(r.p99))
	}
	return fmt.Sprintf("%.1f s/GB of CPU time at %.1f MB/s", r.cpuPerGB, r.mbs)
}

func (p distancePlan) title(row string) string {
	return map[string]string{
		latencyRow:      fmt.Sprintf("p50 / p99 of a commit, %d producers, %d records/s", p.producers, commitRate),
		smallBatchesRow: "50 producers, 16 KiB batches",
		largeBatchesRow: "one producer, 1 MB batches",
		catchUpRow:      "a new replica catching up",
	}[row]
}

// printDistance writes a Markdown table for each round-trip time.
func printDistance(w io.Writer, p distancePlan, results distanceResults) error {
	for _, roundTrip := range p.roundTrips {
		table := [][]string{tableRow(axisLabel(roundTrip)+" between the nodes", p.subjects, subject.String)}
		for _, row := range p.rows {
			table = append(table, tableRow(p.title(row), p.subjects, func(who subject) string {
				return results.formatCell(distanceCell{row, roundTrip, who})
			}))
			if row == latencyRow && roundTrip > 0 {
				table = append(table, tableRow("the same in round trips", p.subjects, func(who subject) string {
					return results.formatInRoundTrips(distanceCell{row, roundTrip, who})
				}))
			}
		}
		table = append(table, tableRow("probed round trip, in the row where it was longest", p.subjects, func(who subject) string {
			return results.formatProbed(p.rows, roundTrip, who)
		}))
		if err := printMarkdown(w, table); err != nil {
			return err
		}
	}
	return nil
}

// formatCell adds to a throughput its ratio to Kafka's.
func (all distanceResults) formatCell(cell distanceCell) string {
	r, ok := all.median(cell)
	if !ok {
		return notMeasured
	}
	kafka, _ := all.median(distanceCell{cell.row, cell.roundTrip, subject{}})
	if cell.subject.isKafka() || kafka.mbs == 0 {
		return r.format(cell.row)
	}
	return fmt.Sprintf("%s (%.1f × Kafka)", r.format(cell.row), r.mbs/kafka.mbs)
}

// formatInRoundTrips divides by the configured round trip, so that a late proxy counts against the system.
func (all distanceResults) formatInRoundTrips(cell distanceCell) string {
	r, ok := all.median(cell)
	if !ok {
		return notMeasured
	}
	return fmt.Sprintf("%.2f / %.2f", float64(r.p50)/float64(cell.roundTrip), float64(r.p99)/float64(cell.roundTrip))
}

func (all distanceResults) formatProbed(rows []string, roundTrip time.Duration, who subject) string {
	var longest time.Duration
	for _, row := range rows {
		r, _ := all.median(distanceCell{row, roundTrip, who})
		longest = max(longest, r.probed)
	}
	if longest == 0 {
		return notMeasured
	}
	return millis(longest) + " ms"
}

// plotDistance returns an SVG image of p50 and p99 against at least two round-trip times, which are evenly spaced. Every cell of
// latencyRow must have a result.
func plotDistance(p distancePlan, results distanceResults) []byte {
	curves := [2]map[subject][]time.Duration{{}, {}} // by panel
	var all []time.Duration
	for _, who := range p.subjects {
		for _, roundTrip := range p.roundTrips {
			r, _ := results.median(distanceCell{latencyRow, roundTrip, who})
			curves[0][who] = append(curves[0][who], r.p50)
			curves[1][who] = append(curves[1][who], r.p99)
			all = append(all, r.p50, r.p99)
		}
	}
	axis := newLatencyAxis(all)
	x := func(i int) float64 { return float64(i) * axesWidth / float64(len(p.roundTrips)-1) }
	drawCurve := func(b *bytes.Buffer, class string, curve []time.Duration) {
		fmt.Fprintf(b, `<polyline class="%s" points="`, class)
		for i, d := range curve {
			if d > 0 { // a logarithmic axis has no place for a round trip of 0
				fmt.Fprintf(b, "%.1f,%.1f ", x(i), axis.y(d))
			}
		}
		fmt.Fprintln(b, `"/>`)
	}
	const title = "Commit latency by round-trip time between the nodes; the grey line is one round trip"
	return drawImage(title, p.subjects, len(curves), func(b *bytes.Buffer, panel int) {
		drawLatencyAxis(b, []string{"p50", "p99"}[panel], axis)
		for i, roundTrip := range p.roundTrips {
			drawColumn(b, x(i), axisLabel(roundTrip))
		}
		drawCurve(b, "limit", p.roundTrips)
		for _, who := range p.subjects {
			drawCurve(b, styleClass(who), curves[panel][who])
		}
	})
}
