package history

import (
	"fmt"
	"time"
)

// The reasons why an anomaly is no violation.
const (
	ruleReported   = "the cluster reported that it may have lost this"
	ruleRepeats    = "a producer without idempotence sent it again"
	ruleGroups     = "the records of one operation need not be adjacent"
	ruleAcksZero   = "acks=0 waits for no response, and its client crashed"
	ruleWriteOrder = "writes are not isolated from each other, and their order was inferred"
	ruleLateEnd    = "under transaction protocol version 1, a delayed EndTxn request ends the next transaction"
)

// alwaysAllowed are the rules that hold even on a healthy cluster, because Kafka gives no stronger guarantee.
var alwaysAllowed = map[string]bool{ruleGroups: true, ruleWriteOrder: true}

// failoverWindow is how long before the start of a fault, and after its end, a leader may acknowledge records that are lost with it. By
// then lagging followers have left the ISR, sessions have timed out, and preferred leaders are back.
const failoverWindow = time.Minute

// rules decides what the settings of each topic allow.
type rules struct {
	h        *History
	acksRule []string // by topic: why it may lose acknowledged records when the leader changes, or ""
	losses   [][]Loss // by key

	offsets []Loss // of committed offsets

	deadLettersLost bool // the cluster reported a loss in the dead-letter topic

	acksZero []bool       // by topic: its producers use acks=0
	crashed  map[int]bool // processes of which a client crashed
}

func rulesOf(h *History) *rules {
	r := &rules{h: h, losses: make([][]Loss, len(h.Header.Keys)), crashed: map[int]bool{}}
	for i := range h.Ops {
		if h.Ops[i].F == Crash {
			r.crashed[h.Ops[i].Process] = true
		}
	}
	for i := range h.Header.Topics {
		t := &h.Header.Topics[i]
		acksRule := ""
		if !t.commits() {
			acksRule = fmt.Sprintf("acks=%s may lose acknowledged records when a fault replaces the leader", t.Acks)
		}
		r.acksRule = append(r.acksRule, acksRule)
		n, _ := parseAcks(t.Acks)
		r.acksZero = append(r.acksZero, n == 0)
	}
	for _, l := range h.Losses {
		if h.Header.isFalseReport(l) {
			continue
		}
		if l.Key == DeadLettersKey {
			r.deadLettersLost = true
			continue
		}
		if l.Key == OffsetsKey {
			r.offsets = append(r.offsets, l)
			continue
		}
		if t := &h.Header.Topics[h.Header.Keys[l.Key].Topic]; t.Durability == "memory" || l.Media {
			r.losses[l.Key] = append(r.losses[l.Key], l)
		}
	}
	return r
}

// allowsAcksLoss returns the rule that allows a record of op to be lost with the leader that acknowledged it, or "".
func (r *rules) allowsAcksLoss(key int, op *Op) string {
	acksRule := r.acksRule[r.h.Header.Keys[key].Topic]
	if acksRule == "" {
		return ""
	}
	for i := range r.h.Faults {
		f := &r.h.Faults[i]
		never := f.End < f.Start || f.End == 0
		if f.Start <= op.End+failoverWindow && (never || f.End+failoverWindow >= op.Start) {
			return acksRule
		}
	}
	if r.crashed[op.Process] && r.acksZero[r.h.Header.Keys[key].Topic] {
		return ruleAcksZero
	}
	return ""
}

// reportedLoss returns the rule that allows a record at one of the offsets to be lost or replaced, or "". The cluster must have reported
// the loss after since, when the record was sent or seen.
func (r *rules) reportedLoss(key int, since time.Duration, offsets ...int64) string {
	for _, l := range r.losses[key] {
		for _, o := range offsets {
			if l.From <= o && o < l.To && since <= l.At {
				return ruleReported
			}
		}
	}
	return ""
}

// allowsLoss returns the rule that allows a record of op at these offsets to be lost, or "".
func (r *rules) allowsLoss(key int, op *Op, offsets ...int64) string {
	if rule := r.allowsAcksLoss(key, op); rule != "" {
		return rule
	}
	return r.reportedLoss(key, op.Start, offsets...)
}

// allowsLateEnd returns the rule that allows a part of op to have the outcome of the previous transaction, or "". Version 1 uses one
// epoch for both, so no broker can tell their requests apart.
func allowsLateEnd(op *Op, outcome string) string {
	if t := op.Transaction; t != nil && t.Version == 1 && t.LateEnd == outcome {
		return ruleLateEnd
	}
	return ""
}

// allowsDuplicate returns the rule that allows a record of op to be at all of these offsets, or "".
func (r *rules) allowsDuplicate(key int, op *Op, offsets ...int64) string {
	if op.Repeats || r.h.Header.Topics[r.h.Header.Keys[key].Topic].Repeats {
		return ruleRepeats
	}
	return r.reportedLoss(key, op.Start, offsets...)
}
