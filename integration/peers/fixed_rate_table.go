package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"cordwood/integration/load"
)

// saturated is the machine's CPU utilisation from which latency is mostly time spent waiting for a core.
const saturated = 0.9

// result is what a trial measured.
type result struct {
	trial
	p50, p99, p999 time.Duration
	curve          []time.Duration // latency at each curveQuantile
	records        int
	achieved       float64       // records/s
	cpu            time.Duration // of the three brokers
	utilisation    float64       // of all cores by all processes, 0 to 1
	replay         load.Result   // zero without a backlog
}

// setLatencies sorts its argument. It keeps only quantiles, or the client's heap would grow from trial to trial.
func (r *result) setLatencies(all []time.Duration) {
	slices.Sort(all)
	r.p50, r.p99, r.p999 = load.Quantile(all, 0.5), load.Quantile(all, 0.99), load.Quantile(all, 0.999)
	for i := range curvePoints {
		r.curve = append(r.curve, load.Quantile(all, curveQuantile(i)))
	}
}

func millis(d time.Duration) string { return fmt.Sprintf("%.1f", d.Seconds()*1e3) }

// printFixedRate writes a row for each result, grouped by scenario.
func printFixedRate(w io.Writer, scenarios []scenario, results []result) error {
	if len(results) == 0 {
		return nil
	}
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(tw, "fixed rate, from due time to consumer\tp50 ms\tp99 ms\tp99.9 ms\trecords/s\tmachine CPU\tbroker CPU\tto Kafka\tnotes")
	for _, s := range scenarios {
		rows := resultsOf(results, s)
		if len(rows) > 0 {
			fmt.Fprintf(tw, "%s, %s\t\t\t\t\t\t\t\t\n", s, s.duration)
		}
		for _, r := range rows {
			ratio := "-"
			if share, ok := r.cpuRatio(rows, subject.isKafka); ok {
				ratio = fmt.Sprintf("%.2f", share)
			}
			fmt.Fprintf(tw, "  %s\t%s\t%s\t%s\t%.0f\t%.0f %%\t%.2f s\t%s\t%s\n", r.subject, millis(r.p50), millis(r.p99), millis(r.p999),
				r.achieved, 100*r.utilisation, r.cpu.Seconds(), ratio, strings.Join(r.notes(rows), "; "))
		}
	}
	return tw.Flush()
}

func resultsOf(results []result, s scenario) []result {
	return slices.DeleteFunc(slices.Clone(results), func(r result) bool { return r.scenario != s })
}

// cpuRatio divides r's CPU time by that of a reference system in the same round. ok is false if there is none.
func (r result) cpuRatio(rows []result, isReference func(subject) bool) (ratio float64, ok bool) {
	for _, other := range rows {
		if other.round == r.round && other.subject != r.subject && isReference(other.subject) && other.cpu > 0 {
			return float64(r.cpu) / float64(other.cpu), true
		}
	}
	return 0, false
}

// notes returns the verdicts on r's targets, and the figures that only some rows have.
func (r result) notes(rows []result) []string {
	var notes []string
	check := func(what string, got, limit float64) {
		if limit == 0 || r.subject.isKafka() {
			return
		}
		verdict := ""
		if got > limit {
			verdict = ", missed"
		}
		notes = append(notes, fmt.Sprintf("%s %.2f (target %g%s)", what, got, limit, verdict))
	}
	want := r.scenario.targets
	check("p99/p50", float64(r.p99)/float64(r.p50), want.p99)
	check("p99.9/p50", float64(r.p999)/float64(r.p50), want.p999)
	if share, ok := r.cpuRatio(rows, subject.isKafka); ok {
		check("CPU to Kafka", share, want.cpu)
	}
	if share, ok := r.cpuRatio(rows, func(s subject) bool { return s.baseline && s.rule == r.subject.rule }); ok {
		notes = append(notes, fmt.Sprintf("CPU to baseline %.2f", share))
	}
	if r.replay.Bytes > 0 {
		notes = append(notes, fmt.Sprintf("%d MB replayed at %.0f MB/s", r.replay.Bytes/1e6, r.replay.MBs()))
	}
	if r.utilisation >= saturated {
		notes = append(notes, "CPU saturated")
	}
	return notes
}
