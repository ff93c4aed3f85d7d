package torture

import (
	"bytes"
	_ "embed"
	"fmt"
	"html/template"
	"slices"
	"strings"
	"time"

	"cordwood/integration/torture/history"
	"cordwood/integration/torture/workload"
)

// page is the data of the report's template.
type page struct {
	*Result
	Headline                 string
	Settings                 [][2]string // flags of the run, with their values
	Length                   time.Duration
	Charts                   []titledChart
	Waits                    []topicOutages
	Coverage                 CoverageText
	Bad                      []Explanation // kinds with violations
	Harmless                 []Explanation // kinds of which every anomaly is allowed
	Fine                     []allowed
	Lost                     []string // what the cluster reported
	Repeat                   string
	Operations, PerMinute    int
	FaultsDone, FaultsFailed int
}

// titledChart is a chart with its title and legend.
type titledChart struct {
	Title, Text   string
	Broad, Narrow template.HTML
}

// topicOutages summarizes the periods without an acknowledgement for a topic.
type topicOutages struct {
	Topic              string
	Times              int
	All, Longest, From time.Duration
	During             string // faults in the longest
}

// allowed are all findings that one rule allows.
type allowed struct{ Rule, Kinds, Topics string }

// Page returns a result as one HTML page that loads nothing else.
func Page(r *Result) []byte {
	h := r.History
	p := page{Result: r, Headline: Headline(r), Length: time.Duration(len(r.Timeline.Steps)) * timelineStep, Waits: outagesOf(r),
		Coverage: DescribeCoverage(h.Coverage), Fine: allowedBy(&r.Report),
		Repeat: "cordwood torture " + strings.Join(h.Header.Flags, " "), Operations: r.Report.Operations, FaultsDone: len(h.Faults)}
	if p.Length > 0 {
		p.PerMinute = int(float64(p.Operations) / p.Length.Minutes())
	}
	for _, f := range h.Header.Flags {
		name, value, _ := strings.Cut(strings.TrimLeft(f, "-"), "=")
		p.Settings = append(p.Settings, [2]string{name, value})
	}
	for _, f := range h.Faults {
		if f.Failed != "" {
			p.FaultsFailed++
		}
	}
	for _, l := range h.Losses {
		p.Lost = append(p.Lost, fmt.Sprintf("%s from offset %d on, reported after %s", keyName(h, l.Key), l.From, tenths(l.At)))
	}
	for _, e := range Explain(r) {
		if e.Violations() > 0 {
			p.Bad = append(p.Bad, e)
		} else {
			p.Harmless = append(p.Harmless, e)
		}
	}
	p.addCharts()
	var out bytes.Buffer
	if err := pageTemplate.Execute(&out, p); err != nil {
		panic(err) // the template and its data are ours
	}
	return out.Bytes()
}

// addCharts draws the whole run, and then each commit rule on scales that the rules share.
func (p *page) addCharts() {
	faults := p.History.Faults
	if len(faults) > 0 {
		p.add("Faults", "The numbers are the ids of the nodes that a fault hit.",
			func(width float64) template.HTML { return faultChart(p.Length, faults, width) })
	}
	all := series{"all topics", p.Timeline.Steps, p.Timeline.Steps, faults}
	p.add("All topics: acknowledged records per second",
		"Green: acknowledged records. Red: operations that failed or whose outcome is unknown. Shaded: a fault was active.",
		func(width float64) template.HTML { return throughputChart(all, width) })

	rules := p.ruleSeries()
	for _, s := range rules {
		p.add(s.subject+": acknowledged records per second",
			"Only writes that wait for the commit. The same clients write under both rules, so a stall under one also slows the other.",
			func(width float64) template.HTML { return throughputChart(s, width) })
	}
	for _, s := range rules {
		p.add(s.subject+": produce latency",
			"Blue: p50. Orange: p99. Logarithmic scale. A send counts in the second of its acknowledgement; a gap means that there was none.",
			func(width float64) template.HTML { return latencyChart(s, width) })
	}
}

// ruleSeries returns a series for each commit rule that the run used. All have the length of the run and the same scale.
func (p *page) ruleSeries() (rules []series) {
	var scale []Step
	for _, rule := range []string{"isr", "quorum"} {
		own := ruleSteps(p.History, rule)
		if own == nil {
			continue
		}
		steps := make([]Step, len(p.Timeline.Steps))
		copy(steps, own)
		scale = append(scale, steps...)
		rules = append(rules, series{subject: "Commit rule " + rule, steps: steps, faults: p.History.Faults})
	}
	for i := range rules {
		rules[i].scale = scale
	}
	return rules
}

func (p *page) add(title, text string, draw func(width float64) template.HTML) {
	p.Charts = append(p.Charts, titledChart{title, text, draw(wide), draw(narrow)})
}

// outagesOf sums up the outages of each topic.
func outagesOf(r *Result) (out []topicOutages) {
	for _, s := range r.Timeline.Silences { // sorted by topic
		topic := r.History.Header.Topics[s.Topic].Name
		if len(out) == 0 || out[len(out)-1].Topic != topic {
			out = append(out, topicOutages{Topic: topic})
		}
		w, took := &out[len(out)-1], s.To-s.From
		w.Times, w.All = w.Times+1, w.All+took
		if took > w.Longest {
			w.Longest, w.From, w.During = took, s.From, during(r.History.Faults, s)
		}
	}
	return out
}

// allowedBy gathers what settings allow, by the rule that does.
func allowedBy(r *history.Report) (out []allowed) {
	var rules []string
	kinds, topics := map[string][]history.Allowance{}, map[string][]string{}
	for _, t := range r.Topics {
		for _, a := range t.Allowed {
			if !slices.Contains(rules, a.Rule) {
				rules = append(rules, a.Rule)
			}
			if !slices.Contains(topics[a.Rule], t.Name) {
				topics[a.Rule] = append(topics[a.Rule], t.Name)
			}
			i := slices.IndexFunc(kinds[a.Rule], func(b history.Allowance) bool { return b.Kind == a.Kind })
			if i < 0 {
				kinds[a.Rule] = append(kinds[a.Rule], a)
			} else {
				kinds[a.Rule][i].Count += a.Count
			}
		}
	}
	for _, rule := range rules {
		var counts []string
		for _, a := range kinds[rule] {
			counts = append(counts, fmt.Sprintf("%s %d", a.Kind, a.Count))
		}
		out = append(out, allowed{rule, strings.Join(counts, ", "), strings.Join(topics[rule], ", ")})
	}
	return out
}

// during lists the faults that were active during an outage, with their nodes.
func during(faults []history.Fault, s Silence) string {
	var names []string
	for _, f := range faults {
		if f.Start < s.To && f.End > s.From {
			names = append(names, fmt.Sprintf("%s %s", f.Name, strings.Trim(fmt.Sprint(f.Nodes), "[]")))
		}
	}
	return strings.Join(names, ", ")
}

func keyName(h *history.History, key int) string {
	if key == history.OffsetsKey {
		return offsetsTopic
	}
	if key == history.DeadLettersKey {
		return workload.DeadLetterTopic
	}
	k := h.Header.Keys[key]
	return fmt.Sprintf("%s/%d", h.Header.Topics[k.Topic].Name, k.Partition)
}

func tenths(d time.Duration) string { return shortTime(d.Round(100 * time.Millisecond)) }

//go:embed page.html
var pageHTML string

// shown is how many lines of a list are visible before it is expanded.
const shown = 3

var pageTemplate = template.Must(template.New("page").Funcs(template.FuncMap{
	"round": tenths,
	"first": func(list []string) []string { return list[:min(shown, len(list))] },
	"rest":  func(list []string) []string { return list[min(shown, len(list)):] },
	"texts": func(examples []Occurrence) (out []string) {
		for _, e := range examples {
			out = append(out, e.String())
		}
		return out
	},
}).Parse(pageHTML))
