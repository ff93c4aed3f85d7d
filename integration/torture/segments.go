package torture

import (
	"fmt"
	"slices"

	"cordwood/integration/torture/history"
)

// Segments says what happened to the segments of the tested topics. It rests on the replicas that were read from disk after the run, not
// on the topics' configs.
type Segments struct {
	Rolled    Evidence  `json:"rolled"`
	Expired   Evidence  `json:"expired"`
	Compacted Evidence  `json:"compacted"`
	Tiered    *Evidence `json:"tiered,omitempty"` // nil without tiered topics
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
		s := Segments{Rolled: unknown, Expired: unknown, Compacted: unknown}
		if h.Header.Tiered() {
			s.Tiered = &unknown
		}
		return s
	}
	var compactable, deletable, tiered []history.Copy
	for _, c := range h.Copies {
		switch t := &h.Header.Topics[h.Header.Keys[c.Key].Topic]; {
		case t.Compact:
			compactable = append(compactable, c)
		case t.Tiered && t.Retains == 0:
			tiered = append(tiered, c)
		default:
			deletable = append(deletable, c)
		}
	}
	s := Segments{
		Rolled:    countReplicas(h.Copies, hasRolled, "replicas are past their first segment"),
		Expired:   countReplicas(deletable, hasExpired, "replicas no longer start at offset 0"),
		Compacted: countReplicas(compactable, wasCompacted, "replicas of compacted topics have had records removed"),
	}
	if h.Header.Tiered() {
		s.Tiered = new(countReplicas(tiered, hasExpired, "replicas of topics that never expire have left records to the object store"))
		s.Expired = expiredFromStore(h)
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

// expiredFromStore rests on the final read, since a tiered replica's start says nothing about the log start.
func expiredFromStore(h *history.History) Evidence {
	first, firstAtEnd := map[int]int64{}, map[int]int64{}
	lower := func(offsets map[int]int64, s history.Seen) {
		if at, ok := offsets[s.Key]; !ok || s.Offset < at {
			offsets[s.Key] = s.Offset
		}
	}
	for i := range h.Ops {
		for _, m := range h.Ops[i].Mops {
			for _, s := range m.Poll {
				lower(first, s)
				if h.Ops[i].Final {
					lower(firstAtEnd, s)
				}
			}
		}
	}
	expiring, expired := 0, 0
	for key, k := range h.Header.Keys {
		if h.Header.Topics[k.Topic].Retains == 0 {
			continue
		}
		expiring++
		if firstAtEnd[key] > first[key] {
			expired++
		}
	}
	e := Evidence{"no", fmt.Sprintf("in %d of %d partitions the final read began after a record that was read earlier", expired, expiring)}
	if expired > 0 {
		e.Happened = "yes"
	}
	return e
}
