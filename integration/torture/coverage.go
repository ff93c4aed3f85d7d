package torture

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"cordwood/integration/torture/history"
)

// coverage returns which faults of a finished run took effect.
func (r *runner) coverage() *history.Coverage {
	if r.schedule == nil {
		return &history.Coverage{Ran: map[string]int{}, NotRun: []history.NotRun{}}
	}
	c := r.schedule.Coverage()
	c.Requested += len(r.unsupported)
	c.NotRun = append(c.NotRun, r.unsupported...)
	return &c
}

// CoverageText is the coverage of a run in the words of its reports.
type CoverageText struct {
	Summary string   // such as "3 of 4 fault kinds ran"; empty if the coverage is unknown
	NotRun  []string // the other kinds, in one line for each reason
	Advice  string   // empty if no kind lacked time
}

// DescribeCoverage puts a coverage into words. It may be nil.
func DescribeCoverage(c *history.Coverage) CoverageText {
	if c == nil {
		return CoverageText{}
	}
	text := CoverageText{Summary: fmt.Sprintf("%d of %d fault kinds ran", len(c.Ran), c.Requested), NotRun: byReason(c.NotRun)}
	if c.Requested == 0 {
		text.Summary = "no faults were requested"
	}
	if c.CoveringSeconds > 0 {
		text.Advice = fmt.Sprintf("--duration %s should have time for every kind that is possible here",
			shortTime(time.Duration(c.CoveringSeconds)*time.Second))
	}
	return text
}

// byReason returns one line for each reason, such as "reassign, replace: needs 4 nodes".
func byReason(faults []history.NotRun) []string {
	var reasons []string
	names := map[string][]string{}
	for _, f := range faults {
		if names[f.Reason] == nil {
			reasons = append(reasons, f.Reason)
		}
		names[f.Reason] = append(names[f.Reason], f.Name)
	}
	lines := []string{}
	for _, reason := range reasons {
		slices.Sort(names[reason])
		lines = append(lines, strings.Join(names[reason], ", ")+": "+reason)
	}
	return lines
}
