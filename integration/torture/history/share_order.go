package history

import (
	"cmp"
	"slices"
)

const ruleRemovedOnOneReplica = "a leader may have removed the earlier record, which its successor still had"

// checkKeyOrder finds a record that a member received while an earlier one with its key was not finished for good.
//
// A late delivery of the earlier record proves nothing, as in checkShareGroup. But once its finish is committed, no leader can confirm an
// acknowledgement of it. So none that was sent after the later record had been received may be confirmed.
func (c *checker) checkKeyOrder() {
	var deliveries []*ShareEvent
	for i := range c.h.Shares {
		if e := &c.h.Shares[i]; e.What == Delivery && e.RecordKey != "" {
			deliveries = append(deliveries, e)
		}
	}
	sameKey := func(a, b *ShareEvent) int {
		return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.RecordKey, b.RecordKey))
	}
	slices.SortStableFunc(deliveries, func(a, b *ShareEvent) int { return cmp.Or(sameKey(a, b), cmp.Compare(a.Offset, b.Offset)) })

	// Of one key, the confirmed deliveries that were acknowledged last: among all so far, and among those at lower offsets.
	var last, lastEarlier *ShareEvent
	for i, e := range deliveries {
		switch {
		case i == 0 || sameKey(deliveries[i-1], e) != 0:
			last, lastEarlier = nil, nil
		case deliveries[i-1].Offset < e.Offset:
			lastEarlier = last
		}
		if lastEarlier != nil && e.Start < lastEarlier.End {
			c.reportOutOfOrder(lastEarlier, e)
		}
		if e.Type == OK && (last == nil || e.End > last.End) {
			last = e
		}
	}
}

func (c *checker) reportOutOfOrder(earlier, later *ShareEvent) {
	rule := c.rules.rewound(later.Key, later.Start, earlier.End)
	topic := &c.h.Header.Topics[c.h.Header.Keys[later.Key].Topic]
	removes := topic.Compact || topic.Retains > 0
	if deliveredAgain := earlier.Start > later.Start; rule == "" && removes && deliveredAgain && c.rules.locksForgotten(earlier.Start) != "" {
		rule = ruleRemovedOnOneReplica
	}
	c.addFinding(ShareOutOfOrder, later.Key, rule, func() Example {
		return c.shareExample(Seen{Key: later.Key, Value: later.Value, Offset: later.Offset},
			"was received at %v, but offset %d has the same key, and its %s of %v was confirmed",
			later.Start, earlier.Offset, earlier.Ack, earlier.End)
	})
}
