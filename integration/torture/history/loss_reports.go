package history

import "fmt"

// isFalseReport reports whether the cluster had no reason to report a loss. Such a report allows no anomaly, and is one itself.
func (h *Header) isFalseReport(l Loss) bool { return h.AllFaultsKnown && l.Unexplained }

// checkLossReports finds false reports. One about an internal topic counts for the first key, since a finding needs one.
func (c *checker) checkLossReports() {
	for _, l := range c.h.Losses {
		if !c.h.Header.isFalseReport(l) {
			continue
		}
		var where string
		switch l.Key {
		case OffsetsKey:
			where = "the topic of committed offsets"
		case DeadLettersKey:
			where = "the dead-letter topic"
		default:
			where = c.key(l.Key)
		}
		c.addFinding(FalseLossReport, max(l.Key, 0), "", func() Example {
			return Example{Offsets: []int64{l.From}, Text: fmt.Sprintf(
				"at %v the cluster reported a possible loss in %s from offset %d, but no fault could have destroyed data", l.At, where, l.From)}
		})
	}
}
