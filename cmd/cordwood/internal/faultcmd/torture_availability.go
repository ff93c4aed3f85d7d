package faultcmd

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"cordwood/integration/torture"
	recorded "cordwood/integration/torture/history"
)

// tortureAvailability is the injection of a fault that stalled acks=all writes under a commit rule for the longest time.
type tortureAvailability struct {
	Fault    string                   `json:"fault"`
	Rule     string                   `json:"rule"`
	Nodes    []int                    `json:"nodes,omitempty"`
	What     string                   `json:"what"`
	From     float64                  `json:"from"`           // seconds since the start
	With     []string                 `json:"with,omitempty"` // other faults that were active
	Seconds  *float64                 `json:"seconds"`        // longest time without an acknowledgement; null: unknown
	Health   string                   `json:"health"`         // healthy, unhealthy or unknown
	Findings []recorded.HealthFinding `json:"findings,omitempty"`

	wait, diagnosis string // for the table
}

func viewAvailability(all []torture.Availability) []tortureAvailability {
	out := []tortureAvailability{}
	for _, a := range all {
		v := tortureAvailability{Fault: a.Fault.Name, Rule: a.Rule, Nodes: a.Fault.Nodes, What: a.Fault.What, From: a.Fault.Start.Seconds(),
			With: a.With, Health: recorded.HealthUnknown, wait: a.Wait(), diagnosis: a.Diagnosis()}
		if a.Longest != nil {
			seconds := a.Longest.Seconds()
			v.Seconds = &seconds
		}
		if a.Health != nil {
			v.Health, v.Findings = a.Health.Verdict, a.Health.Findings
		}
		out = append(out, v)
	}
	return out
}

func (v *TortureView) availability(w io.Writer) {
	if len(v.Availability) == 0 {
		return
	}
	_, _ = fmt.Fprintln(w, "FAULT\tNODES\tTOGETHER WITH\tRULE\tLONGEST WITHOUT ACK\tHEALTH")
	for _, a := range v.Availability {
		nodes := strings.Trim(fmt.Sprint(a.Nodes), "[]")
		_, _ = fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n",
			a.Fault, cmp.Or(nodes, "-"), cmp.Or(strings.Join(a.With, ","), "-"), a.Rule, a.wait, a.diagnosis)
	}
	_, _ = fmt.Fprintln(w)
}
