package scenarios

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func sampleReport() *Report {
	fault := span{1000 * ms, 7000 * ms}
	measured := Result{Name: "measured", FaultNodes: []int{1}, FromMillis: 1000, ToMillis: 7000, Rows: []Row{
		measure(acksOne, steady(1000, prompt), loss{lost: []int{100, 101}}, fault, 10_000*ms),
		measure(quorumOf3, steady(1000, stopped(1000*ms)), loss{unreadable: 100, reason: "no leader"}, fault, 11_000*ms),
		measure(isrOf3, steady(1000, stalled(span{1000 * ms, 5000 * ms})), loss{}, fault, 10_000*ms),
	}}
	return &Report{StepMillis: millis(step), Scenarios: []Result{measured, {Name: "failed", Error: "a log line with <script>"}}}
}

func TestChartPlacesFaultStallsAndLosses(t *testing.T) {
	c := newChart(sampleReport().Scenarios[0], millis(step))
	require.Equal(t, &box{X: 10, Width: 60}, c.Fault)
	require.Equal(t, mark{10, "0s"}, c.Ticks[0])
	require.Equal(t, []box{{X: 10, Width: 1}}, c.Lanes[0].Losses)
	require.Equal(t, []box{{X: 10, Width: 90, Text: ">10.0s"}}, c.Lanes[1].Stalls)
	require.Equal(t, 90, strings.Count(c.Lanes[1].Never, "M"))
	require.Equal(t, []box{{X: 10, Width: 40, Text: "4.0s"}}, c.Lanes[2].Stalls)
	require.Empty(t, c.Lanes[2].Never)
}

func TestPageIsSelfContainedAndExplainsMissingFigures(t *testing.T) {
	b, err := Page(sampleReport())
	require.NoError(t, err)
	page := string(b)
	for _, unwanted := range []string{"http:", "https:", "src=", "url(", "<script", "NaN", "Inf", "ZgotmplZ"} {
		require.NotContains(t, page, unwanted)
	}
	require.Equal(t, 3, strings.Count(page, `role="img"`))
	require.Contains(t, page, "100 of 100 acknowledged records could not be read back: no leader")
	require.Contains(t, page, "not measured: a log line with &lt;script&gt;")
}
