package torture

import (
	"fmt"
	"slices"

	"cordwood/integration/torture/history"
)

// Explanation describes all anomalies of one kind, in all partitions.
type Explanation struct {
	Kind    history.Kind `json:"kind"`
	Count   int          `json:"count"`
	Allowed int          `json:"allowed"` // how many of Count the topics' settings allow
	Meaning string       `json:"meaning"` // one sentence
	// Examples has violations if there are any, and else allowed anomalies. Those with an offset come first.
	Examples []Occurrence `json:"examples"`
}

// Occurrence is one anomaly and its place in a log.
type Occurrence struct {
	Partition string `json:"partition"` // such as orders/0
	Offset    int64  `json:"offset"`    // -1: the record never got one
	Text      string `json:"text"`
	Allowed   string `json:"allowed,omitempty"` // the rule that allows it
}

// String returns the place and the text.
func (o Occurrence) String() string {
	if o.Offset < 0 {
		return fmt.Sprintf("%s, offset unknown: %s", o.Partition, o.Text)
	}
	return fmt.Sprintf("%s, offset %d: %s", o.Partition, o.Offset, o.Text)
}

// Violations returns how many of the anomalies no setting allows.
func (e Explanation) Violations() int { return e.Count - e.Allowed }

// Explain returns one explanation for each kind of anomaly in a result, in the order of history.Kinds.
func Explain(r *Result) []Explanation {
	all := []Explanation{}
	for _, a := range r.Report.Anomalies { // sorted by kind
		if len(all) == 0 || all[len(all)-1].Kind != a.Kind {
			all = append(all, Explanation{Kind: a.Kind, Meaning: a.Kind.Meaning()})
		}
		e := &all[len(all)-1]
		e.Count += a.Count
		e.Allowed += a.Allowed
		for _, x := range a.Examples {
			e.Examples = append(e.Examples, Occurrence{keyName(r.History, a.Key), firstOffset(x), x.Text, x.Allowed})
		}
	}
	for i := range all {
		all[i].Examples = bestExamples(all[i])
	}
	return all
}

func firstOffset(x history.Example) int64 {
	for _, offset := range x.Offsets {
		if offset >= 0 {
			return offset
		}
	}
	return -1
}

// bestExamples selects and orders Explanation.Examples.
func bestExamples(e Explanation) []Occurrence {
	var placed, unplaced []Occurrence
	for _, o := range e.Examples {
		switch {
		case o.Allowed != "" && e.Violations() > 0:
		case o.Offset < 0:
			unplaced = append(unplaced, o)
		default:
			placed = append(placed, o)
		}
	}
	return slices.Concat(placed, unplaced)
}
