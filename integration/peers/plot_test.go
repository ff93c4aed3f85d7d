package main

import (
	"encoding/xml"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// curvesOf describes each curve by its panel, class, and first and last point. Every panel must have these labels.
func curvesOf(t *testing.T, svg []byte, labels []string) []string {
	t.Helper()
	var image struct {
		Panels []struct {
			Texts  []string `xml:"text"`
			Curves []struct {
				Class  string `xml:"class,attr"`
				Points string `xml:"points,attr"`
			} `xml:"polyline"`
		} `xml:"g"`
	}
	require.NoError(t, xml.Unmarshal(svg, &image))
	var curves []string
	for _, panel := range image.Panels {
		require.Equal(t, labels, panel.Texts[1:])
		for _, c := range panel.Curves {
			points := strings.Fields(c.Points)
			curves = append(curves, strings.Join([]string{panel.Texts[0], c.Class, points[0], points[len(points)-1]}, " | "))
		}
	}
	return curves
}

func TestPlotHasPanelPerScenarioAndCurvePerResult(t *testing.T) {
	first, second := scenario{workloads[0], 100}, scenario{workloads[1], 200}
	constant := func(s scenario, who subject, d time.Duration) result {
		r := result{trial: trial{s, who, 1}}
		r.setLatencies([]time.Duration{d})
		return r
	}
	curves := curvesOf(t, plot([]scenario{first, second}, []result{
		constant(first, subject{}, time.Second),
		constant(first, subject{rule: "isr"}, 10*time.Millisecond),
		constant(second, subject{rule: "quorum", baseline: true}, 100*time.Microsecond),
	}), []string{"0.1 ms", "1 ms", "10 ms", "100 ms", "1 s", "p50", "p90", "p99", "p99.9", "p99.99"})
	require.Equal(t, []string{
		"12 partitions, 100 records/s | kafka | 0.0,0.0 | 345.0,0.0",
		"12 partitions, 100 records/s | isr | 0.0,82.5 | 345.0,82.5",
		"1,000 partitions, 200 records/s | quorum baseline | 0.0,165.0 | 345.0,165.0",
	}, curves)
}

func TestCurveMatchesPercentileLabels(t *testing.T) {
	for point, want := range map[int]float64{0: 0.5, 7: 0.9, 17: 0.99, 27: 0.999, curvePoints - 1: 0.9999} {
		require.InDelta(t, want, curveQuantile(point), 1e-12)
	}
}
