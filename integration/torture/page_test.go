package torture

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/torture/history"
)

func TestPageLoadsNothingAndEscapesItsData(t *testing.T) {
	require.NotContains(t, string(Page(Judge(&history.History{}))), "NaN", "an empty history")

	h := &history.History{Header: history.Header{Version: history.Version, Nodes: 3, Seed: 7, Program: "v1 & more",
		Flags:  []string{"--seed=7"},
		Topics: []history.Topic{{Name: "<t>", Replicas: 3, MinISR: 2, Rule: "isr", Durability: "memory", MinAcks: "0", Acks: "all"}},
		Keys:   []history.Key{{}}}}
	lost := sendOp(0, history.OK, 0, time.Second)
	lost.Mops[0].Send.Offset = 4
	h.Ops = []history.Op{lost, sendOp(0, history.Info, 2*time.Second, 9*time.Second)}
	h.Faults = []history.Fault{{Name: "kill", Nodes: []int{1, 2}, What: "<script>", Start: time.Second, End: 3 * time.Second, Failed: "a & b"}}
	h.Losses = []history.Loss{{Key: 0, From: 9, To: noEnd, At: 10 * time.Second}, {Key: history.OffsetsKey, From: 3, To: noEnd}}
	r := Judge(h)
	r.Unsettled = errors.New("<t>/0 has no leader")
	require.Equal(t, history.VerdictViolated, r.Report.Verdict)
	page := string(Page(r))
	require.NotRegexp(t, regexp.MustCompile(`(?i)<script|src=|href=|url\(|@import|https?:`), page)
	require.NotContains(t, page, "<t>")
	require.Contains(t, page, "&lt;t&gt;")
	require.Contains(t, page, "<h3>unseen: 1</h3>\n<p>"+history.Unseen.Meaning())
	require.Contains(t, page, "<li>&lt;t&gt;/0, offset 4: ")
	require.Contains(t, page, "<h2>Commit rule isr: produce latency</h2>")
	require.NotContains(t, page, "Commit rule quorum")
	require.Contains(t, page, "version <b>v1 &amp; more</b>")
	require.Contains(t, page, "seed <b>7</b>")
	require.Contains(t, page, "__consumer_offsets from offset 3 on")
	require.Contains(t, page, "kill on nodes 1 2, 1s to 3s: &lt;script&gt; (a &amp; b)")
	require.Contains(t, page, "&lt;t&gt;/0 from offset 9 on, reported after 10s")
	require.Contains(t, page, "cordwood torture --seed=7")
	require.Contains(t, page, "&lt;t&gt;/0 has no leader")
}

func TestAxesHaveRoundNumbers(t *testing.T) {
	for most, want := range map[float64]string{
		1: "1 x 1", 5: "5 x 1", 6: "3 x 2", 57: "3 x 20", 101: "3 x 50", 610: "4 x 200", 5001: "3 x 2000",
	} {
		steps, size := roundScale(most)
		require.Equal(t, want, fmt.Sprintf("%d x %g", steps, size), most)
	}
	for d, want := range map[time.Duration]string{
		0: "0s", 10 * time.Second: "10s", time.Minute: "1m", 90 * time.Second: "1m30s", 80 * time.Minute: "1h20m", 2 * time.Hour: "2h",
	} {
		require.Equal(t, want, shortTime(d))
	}
}

func TestPageFoldsWhatRepeats(t *testing.T) {
	const rule = "acks=1 may lose"
	r := &Result{
		History: &history.History{Header: history.Header{Topics: []history.Topic{{Name: "a"}, {Name: "b"}}, Keys: []history.Key{{}}}},
		Report: history.Report{
			Topics: []history.TopicReport{
				{Topic: history.Topic{Name: "a"}, Verdict: history.VerdictOK, Because: "nothing wrong with 7 acknowledged records",
					Allowed: []history.Allowance{{Kind: history.Unseen, Count: 2, Rule: rule}}},
				{Topic: history.Topic{Name: "b"}, Verdict: history.VerdictOK, Because: "nothing wrong with 8 acknowledged records",
					Allowed: []history.Allowance{{Kind: history.Unseen, Count: 3, Rule: rule}, {Kind: history.Duplicate, Count: 1, Rule: rule}}},
			},
			Anomalies: []history.Anomaly{{Kind: history.Gap, Count: 12, Examples: make([]history.Example, 10)}, {Kind: history.Gap, Count: 1}},
		},
		Timeline: Timeline{Silences: []Silence{{0, time.Second, 3 * time.Second}, {0, 5 * time.Second, 9 * time.Second}, {1, 0, time.Second}}},
	}
	page := string(Page(r))
	require.NotContains(t, page, "nothing wrong")
	require.Equal(t, 1, strings.Count(page, rule))
	require.Contains(t, page, "unseen 5, duplicate 1")
	require.Contains(t, page, "<h3>gap: 13</h3>")
	require.Contains(t, page, "<summary>7 more of these</summary>")
	require.Equal(t, []topicOutages{{"a", 2, 6 * time.Second, 4 * time.Second, 5 * time.Second, ""},
		{"b", 1, time.Second, time.Second, 0, ""}},
		outagesOf(r))
}
