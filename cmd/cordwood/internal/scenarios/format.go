package scenarios

import (
	"fmt"
	"strconv"

	"cordwood/transport/client"
)

// Columns are the headings of Row.Cells.
var Columns = []string{"rule", "replicas", "min ISR", "p50", "p99", "max", "no acks for", "lost", "stored"}

// Cells returns the row as both tables show it.
func (r Row) Cells() []string {
	return []string{r.Rule, strconv.Itoa(r.Replicas), strconv.Itoa(r.MinISR), latencyText(r.P50), latencyText(r.P99), latencyText(r.Max),
		r.LongestOutage.text(), r.lostText(), client.Bytes(r.StoredBytes)}
}

func (r Row) lostText() string {
	if r.Lost == nil {
		return "unknown"
	}
	return strconv.Itoa(*r.Lost)
}

// Label distinguishes the row from the others of its scenario.
func (r Row) Label() string {
	return fmt.Sprintf("%s, %d replicas, min ISR %d", r.Rule, r.Replicas, r.MinISR)
}

func (o Outage) text() string {
	if !o.Resumed {
		return ">" + millisText(o.Millis)
	}
	return millisText(o.Millis)
}

func latencyText(millis *float64) string {
	if millis == nil {
		return "never"
	}
	return millisText(*millis)
}

func millisText(millis float64) string {
	switch {
	case millis < 10:
		return fmt.Sprintf("%.1fms", millis)
	case millis < 1000:
		return fmt.Sprintf("%.0fms", millis)
	}
	return fmt.Sprintf("%.1fs", millis/1000)
}

// Settings describes the load in one line.
func (r *Report) Settings() string {
	return fmt.Sprintf("%g records/s of %d bytes for each rule, %s durability, %d nodes, %gs for each fault",
		r.Rate, r.SizeBytes, r.Durability, nodeCount, r.Seconds)
}

// Notes returns the warnings of a scenario, and explains the figures that are missing from it.
func (r Result) Notes() (notes []string) {
	if r.Error != "" {
		notes = append(notes, "not measured: "+r.Error)
	}
	notes = append(notes, r.Warnings...)
	for _, row := range r.Rows {
		if row.Lost == nil {
			notes = append(notes, fmt.Sprintf("%s: %d of %d acknowledged records could not be read back: %s",
				row.Label(), row.Unreadable, row.Acknowledged, row.UnknownReason))
		}
	}
	return notes
}
