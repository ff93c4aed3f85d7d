package torture

import (
	"fmt"
	"slices"

	"cordwood/integration/torture/history"
)

// Segments says what happened to the segments of the tested topics. It rests on the replicas that were read from disk after the run, not
// on the topics' configs.
type Segments struct {
	Rolled    Evidence `json:"rolled"`
	Expired   Evidence `json:"expired"`
	Compacted Evidence `json:"compacted"`
}

// Evidence says whether something happened, and how that is known.
type Evidence struct {
	Happened string `json:"happened"` // yes, no or unknown
	Detail   string `json:"detail"`
}

// String returns the evidence as text, such as "yes (3 of 6 replicas no longer start at offset 0)".
func (e Evidence) String() string { return fmt.Sprintf("%s (%s)", e.Happened, e.Detail) }

// segmentsOf examines the replicas of a history.
func segmentsOf(h *history.History) Segments {
	if len(h.Copies) == 0 {
		unknown := Evidence{"unknown", "the nodes' disks were not read"}
		return Segments{unknown, unknown, unknown}
	}
	var compactable, deletable []history.Copy
	for _, c := range h.Copies {
		if h.Header.Topics[h.Header.Keys[c.Key].Topic].Compact {
			compactable = append(compactable, c)
		} else {
			deletable = append(deletable, c)
		}
	}
	s := Segments{
		Rolled:    countReplicas(h.Copies, hasRolled, "replicas are past their first segment"),
		Expired:   countReplicas(deletable, hasExpired, "replicas no longer start at offset 0"),
		Compacted: countReplicas(compactable, wasCompacted, "replicas of compacted topics have had records removed"),
	}
	counted := slices.ContainsFunc(h.Copies, func(c history.Copy) bool { return c.Segments > 0 })
	if !counted {
		s.Rolled = Evidence{"unknown", "the history does not count segments"}
	}
	return s
}

func countReplicas(replicas []history.Copy, shows func(history.Copy) bool, what string) Evidence {
	n := 0
	for _, c := range replicas {
		if shows(c) {
			n++
		}
	}
	e := Evidence{"no", fmt.Sprintf("%d of %d %s", n, len(replicas), what)}
	if n > 0 {
		e.Happened = "yes"
	}
	return e
}

func hasExpired(c history.Copy) bool { return c.Start > 0 }

// hasRolled also holds for a replica with one segment, if the segments before it have expired.
func hasRolled(c history.Copy) bool { return c.Segments > 1 || hasExpired(c) }

func wasCompacted(c history.Copy) bool {
	return slices.ContainsFunc(c.Batches, func(b history.Batch) bool { return !b.Control && int64(len(b.Values)) <= b.Last-b.Base })
}
