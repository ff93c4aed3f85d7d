package main

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTargetTableHasMediansRatiosAndVerdicts(t *testing.T) {
	rows := []targetRow{
		{name: "a", title: "rate", unit: "MB/s", toKafka: 2, baseline: "untiered", toBaseline: 0.8},
		{name: "b", title: "p99", unit: "ms", atMost: true, toKafka: 0.5, baseline: "idle", toBaseline: 2},
		{name: "c", title: "failed on Kafka", unit: "ms", atMost: true, toKafka: 1},
		{name: "d", title: "failed on Cordwood", unit: "ms", atMost: true, toKafka: 1},
	}
	kafka, ours := subject{}, subject{rule: "isr"}
	var out strings.Builder
	require.NoError(t, printTargets(&out, rows, []subject{kafka, ours}, targetResults{
		{"a", kafka}: {{value: 600}},
		{"a", ours}:  {{value: 900, baseline: 2000}, {value: 5000, baseline: 1600}, {value: 1200, baseline: 100}},
		{"b", kafka}: {{value: 10}},
		{"b", ours}:  {{value: 4.567, baseline: 2}},
		{"c", ours}:  {{value: 1}},
		{"d", kafka}: {{value: 1}},
	}))
	require.Equal(t, `| measure | system | figure | compared with | ratio | target | met |
|---|---|---|---|---|---|---|
| rate | Cordwood isr | 1,200 MB/s | Kafka: 600 MB/s | 2.00 | ≥ 2 | yes |
| rate | Cordwood isr | 1,200 MB/s | untiered: 1,600 MB/s | 0.75 | ≥ 0.8 | no |
| p99 | Cordwood isr | 4.57 ms | Kafka: 10 ms | 0.46 | ≤ 0.5 | yes |
| p99 | Cordwood isr | 4.57 ms | idle: 2 ms | 2.28 | ≤ 2 | no |
| failed on Kafka | Cordwood isr | 1 ms | Kafka: not measured | not measured | ≤ 1 | unknown |
| failed on Cordwood | Cordwood isr | not measured | Kafka: 1 ms | not measured | ≤ 1 | unknown |

`, out.String())
}

func TestOnlyChosenRowsAndCountedRoundsHaveResultsAndAFailureStopsNoOther(t *testing.T) {
	row := func(name string, err error) targetRow {
		return targetRow{name: name, measure: func(_ context.Context, trial targetTrial) (figures, error) {
			return figures{value: float64(10 + trial.round)}, err
		}}
	}
	var b targetBench
	b.fixedRate.rows = "c,x"
	require.EqualError(t, b.choose([]targetRow{row("a", nil), row("c", nil)}), `-rows: unknown row "x": want a, c`)
	b.fixedRate.rows = "c,a"
	require.NoError(t, b.choose([]targetRow{row("a", errors.New("broken")), row("b", nil), row("c", nil)}))
	require.NoError(t, b.runSuite(t.Context(), plan{kafka: true}, suite{jobs: b.jobs(b.rows...)}), "no row has a target against Kafka")

	c := cluster{subject: subject{rule: "isr"}}
	for round := range 2 {
		b.runJobs(t.Context(), c, round, b.jobs(b.rows...)...)
	}
	require.Equal(t, targetResults{{"c", c.subject}: {{value: 11}}}, b.results)
	require.EqualError(t, errors.Join(b.failures...), "a: Cordwood isr, warm-up: broken\na: Cordwood isr, run 1: broken")
}
