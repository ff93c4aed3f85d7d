package main

import (
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"cordwood/integration/load"
)

// targetCell identifies a figure of the table.
type targetCell struct {
	row     string
	subject subject
}

// targetResults holds the figures of each round.
type targetResults map[targetCell][]figures

// median returns the median of each figure over the rounds of a cell, or zeros if there was none.
func (all targetResults) median(cell targetCell) figures {
	if len(all[cell]) == 0 {
		return figures{}
	}
	var values, baselines []float64
	for _, f := range all[cell] {
		values = append(values, f.value)
		baselines = append(baselines, f.baseline)
	}
	return figures{value: median(values), baseline: median(baselines)}
}

// printTargets writes a Markdown table with a line for each target and each Cordwood subject. Without such a subject it shows only Kafka.
func printTargets(w io.Writer, rows []targetRow, subjects []subject, results targetResults) error {
	ours := slices.DeleteFunc(slices.Clone(subjects), subject.isKafka)
	if len(ours) == 0 {
		ours = []subject{{rule: "isr"}}
	}
	table := [][]string{{"measure", "system", "figure", "compared with", "ratio", "target", "met"}}
	for _, row := range rows {
		kafka := results.median(targetCell{row.name, subject{}})
		for _, who := range ours {
			f := results.median(targetCell{row.name, who})
			if row.toKafka > 0 {
				table = append(table, row.line(who, f.value, "Kafka", kafka.value, row.toKafka))
			}
			if row.toBaseline > 0 {
				table = append(table, row.line(who, f.value, row.baseline, f.baseline, row.toBaseline))
			}
		}
	}
	return printMarkdown(w, table)
}

// line compares a value with another. Zero stands for one that was not measured.
func (r targetRow) line(who subject, value float64, otherName string, other, target float64) []string {
	sign := "≥"
	if r.atMost {
		sign = "≤"
	}
	ratio, met := notMeasured, "unknown"
	if value > 0 && other > 0 {
		ratio, met = fmt.Sprintf("%.2f", value/other), "no"
		if r.meets(value/other, target) {
			met = "yes"
		}
	}
	return []string{r.title, who.String(), r.format(value), otherName + ": " + r.format(other), ratio, fmt.Sprint(sign, " ", target), met}
}

func (r targetRow) meets(ratio, target float64) bool {
	if r.atMost {
		return ratio <= target
	}
	return ratio >= target
}

func (r targetRow) format(value float64) string {
	switch {
	case value == 0:
		return notMeasured
	case value >= 100:
		return thousands(int(math.Round(value))) + " " + r.unit
	}
	return fmt.Sprintf("%.3g %s", value, r.unit)
}

// describe returns the figures of one run as a line of the progress report.
func (r targetRow) describe(f figures) string {
	if f.baseline == 0 {
		return fmt.Sprintf("%s; %s", r.format(f.value), f.note)
	}
	return fmt.Sprintf("%s, %s %s; %s", r.format(f.value), r.baseline, r.format(f.baseline), f.note)
}

// quantileMillis returns a quantile of unsorted latencies, in milliseconds.
func quantileMillis(latencies []time.Duration, q float64) float64 {
	return load.Quantile(slices.Sorted(slices.Values(latencies)), q).Seconds() * 1e3
}
