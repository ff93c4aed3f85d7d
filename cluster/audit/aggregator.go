package audit

import (
	"time"

	"cordwood/transport/dialect"
)

const (
	aggregateInterval = time.Minute
	// Limits on distinct events. Beyond them events share one record, so a client that enumerates names cannot flood the log.
	maxKeysPerAddress = 100
	maxKeys           = 2000
	// maxChanges is how many changes of a key are written in full before it is aggregated. An operator's few resets of a group differ
	// only in their offsets, as do the endless commits of a consumer without a group protocol.
	maxChanges = 10
)

// others replaces the fields of events beyond the limits.
const others = "(others)"

// aggregator counts repeated events. It is not safe for concurrent use.
type aggregator struct {
	byKey     map[eventKey]*aggregate
	addresses map[string]int // number of keys per client address
}

// eventKey holds the fields by which events are aggregated.
type eventKey struct {
	principal, address, clientID, api, action, outcome, err string
	resource                                                dialect.AuditResource
}

type aggregate struct {
	last       dialect.AuditRecord // latest suppressed event
	suppressed int
	changes    int       // written in full
	until      time.Time // end of the current interval
}

func newAggregator() *aggregator {
	return &aggregator{byKey: map[eventKey]*aggregate{}, addresses: map[string]int{}}
}

// add counts an event and reports whether to write it now. Otherwise due returns it later.
func (t *aggregator) add(r *dialect.AuditRecord, now time.Time) bool {
	c := t.byKey[keyOf(r)]
	if c == nil && t.addresses[r.Address] >= maxKeysPerAddress {
		r.ClientID, r.API, r.Action, r.Error, r.Resource = others, others, others, "", dialect.AuditResource{Type: others, Name: others}
		c = t.byKey[keyOf(r)]
	}
	if c == nil && len(t.byKey) >= maxKeys {
		*r = dialect.AuditRecord{Node: r.Node, Time: r.Time, Principal: others, Address: others, API: others, Action: others,
			Resource: dialect.AuditResource{Type: others, Name: others}, Outcome: r.Outcome}
		c = t.byKey[keyOf(r)]
	}
	if c == nil {
		t.byKey[keyOf(r)] = &aggregate{until: now.Add(aggregateInterval), changes: 1}
		t.addresses[r.Address]++
		return true
	}
	isChange := r.Outcome == dialect.AuditDone && len(r.After) > 0
	if isChange && c.changes < maxChanges {
		c.changes++
		return true
	}
	c.last, c.suppressed = *r, c.suppressed+1
	return false
}

func keyOf(r *dialect.AuditRecord) eventKey {
	return eventKey{r.Principal, r.Address, r.ClientID, r.API, r.Action, r.Outcome, r.Error, r.Resource}
}

// due returns one record per key whose interval has ended or, with all, per key with suppressed events. next is the earliest end of
// an interval, or zero if there is none.
func (t *aggregator) due(now time.Time, all bool) (lines []dialect.AuditRecord, next time.Time) {
	for k, c := range t.byKey {
		if now.Before(c.until) && !(all && c.suppressed > 0) {
			if next.IsZero() || c.until.Before(next) {
				next = c.until
			}
			continue
		}
		if c.suppressed == 0 {
			delete(t.byKey, k)
			if t.addresses[k.address]--; t.addresses[k.address] == 0 {
				delete(t.addresses, k.address)
			}
			continue
		}
		if c.suppressed > 1 {
			c.last.Count = c.suppressed
		}
		lines = append(lines, c.last)
		c.last, c.suppressed, c.until = dialect.AuditRecord{}, 0, now.Add(aggregateInterval)
		if next.IsZero() || c.until.Before(next) {
			next = c.until
		}
	}
	return lines, next
}
