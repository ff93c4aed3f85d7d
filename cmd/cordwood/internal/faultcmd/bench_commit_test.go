package faultcmd

import (
	"bytes"
	"encoding/xml"
	"errors"
	"io"
	"strings"
	"testing"
	"text/tabwriter"

	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/clitest"
	"cordwood/transport/client"
)

// measuredBench is a result with made up figures.
func measuredBench() *benchView {
	v := &benchView{APIVersion: cli.APIVersion, Rate: 2000, SizeBytes: 1024, Seconds: 10, Rounds: 5, Nodes: []int32{1, 2, 3}, SlowNode: 3,
		SlowMillis: 40}
	for i, name := range []string{"leader", "quorum", "isr"} {
		rule, _ := benchRules(name, "")
		x := benchRuleResult{Rule: name, Acks: rule.acks, Records: 20000, PerSecond: 2000, P50: 1, P99: 2, P999: 3, Max: 4 + float64(40*i),
			CompletedBy: rule.acknowledgedBy(map[int32]int64{2: 3, 3: 1}, v.Nodes[0])}
		for n, q := range benchQuantiles {
			x.Curve = append(x.Curve, benchPoint{q, float64(n + i)})
		}
		commit := client.Commit{Rule: "isr", Durability: "memory", MinAcks: "all"}
		for _, s := range rule.settings {
			if s.Name == "commit.rule" {
				commit.Rule = s.Value
			}
		}
		x.fillGuarantees(commit)
		v.Rules = append(v.Rules, x)
	}
	return v
}

func TestBenchTableShowsWhatEachRuleSurvives(t *testing.T) {
	v := measuredBench()
	var b bytes.Buffer
	tw := tabwriter.NewWriter(&b, 0, 8, 2, ' ', 0)
	v.Table(tw, false)
	require.NoError(t, tw.Flush())
	clitest.Golden(t, "bench-commit.txt", b.String())
}

func TestBenchPageIsSelfContained(t *testing.T) {
	page := string(benchPage(measuredBench()))
	for _, outside := range []string{"http:", "https:", "src=", "href=", "url(", "<script"} {
		if strings.Contains(page, outside) {
			t.Errorf("the page has %s", outside)
		}
	}
	if n := strings.Count(page, "<polyline"); n != 3 {
		t.Errorf("%d curves", n)
	}
	if strings.Contains(page, "NaN") || strings.Contains(page, "Inf") {
		t.Error("the page has figures that are none")
	}
	from, to := strings.Index(page, "<svg"), strings.Index(page, "</svg>")
	d := xml.NewDecoder(strings.NewReader(page[from : to+len("</svg>")]))
	for {
		if _, err := d.Token(); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
	}
}
