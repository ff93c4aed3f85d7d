package history

import (
	"cmp"
	"slices"
	"time"
)

// expiry is what retention may have deleted from a log, and from when on.
//
// Retention never excuses a record that no client read: the workload reads every record of an expiring topic before it writes enough to
// make that record expire. It only excuses a slow consumer that finds its position deleted, and a replica that lacks old records. The
// bound for both comes from what clients wrote and from Topic.Retains, never from the log start offset that the cluster reports. So a
// node that deletes too much cannot excuse itself.
type expiry struct {
	retains int64
	writes  []written // by offset
}

// written means that a record at this offset or a higher one was first sent at this time.
type written struct {
	offset int64
	since  time.Duration
}

// readExpired derives what retention may have deleted from the sends whose offsets are known.
func (c *checker) readExpired() {
	for k, l := range c.logs {
		retains := c.h.Header.Topics[c.h.Header.Keys[k].Topic].Retains
		if retains == 0 {
			continue
		}
		var writes []written
		for i := range l.values {
			v := &l.values[i]
			if offset := slices.Max(append(l.ends(v), v.ackedOffset)); offset >= 0 && v.writer != none {
				writes = append(writes, written{offset, c.h.Ops[v.writer].Start})
			}
		}
		slices.SortFunc(writes, func(a, b written) int { return cmp.Compare(a.offset, b.offset) })
		for i := len(writes) - 2; i >= 0; i-- {
			writes[i].since = min(writes[i].since, writes[i+1].since)
		}
		l.expiry = &expiry{retains, writes}
	}
}

// expiredAt reports whether retention may have deleted an offset by some time.
func (l *keyLog) expiredAt(offset int64, at time.Duration) bool {
	if l.expiry == nil {
		return false
	}
	writes := l.expiry.writes
	i, _ := slices.BinarySearchFunc(writes, offset+l.expiry.retains, func(w written, o int64) int { return cmp.Compare(w.offset, o) })
	return i < len(writes) && writes[i].since <= at
}

// mayStartAfter reports whether a replica of a key may start above an offset at the end of the run. A history without Topic.Retains says
// nothing about retention, so there it may.
func (c *checker) mayStartAfter(k int, offset int64) bool {
	declared := slices.ContainsFunc(c.h.Header.Topics, func(t Topic) bool { return t.Retains > 0 })
	return !declared || c.logs[k].expiredAt(offset, limit)
}
