package api

import "cordwood/transport/dialect"

// incrementalFilter selects the partitions of a response, and records what was sent.
type incrementalFilter struct {
	s       *fetchSession
	full    bool
	same    bool // the session's list is unchanged since the request
	starved bool // the size limits excluded a partition that has records
	hadData map[fetchKey]bool
}

// newFilter locks the session until done is called. If s is nil, every partition is included.
func (s *fetchSession) newFilter(o *openFetch) *incrementalFilter {
	t := &incrementalFilter{s: s, full: o.full}
	if s != nil {
		s.mu.Lock()
		t.same = s.generation == o.generation
	}
	return t
}

// mustInclude reports whether the i-th partition belongs in the response. more means that the log has records at or after the fetch offset.
func (t *incrementalFilter) mustInclude(i int, key fetchKey, p *dialect.FetchPart, more bool) bool {
	if t.s == nil {
		return true
	}
	if !t.same {
		at, ok := t.s.index[key]
		if !ok {
			return t.full || p.Bytes > 0
		}
		i = at
	}
	now := sentState{hw: p.HighWatermark, logStart: p.LogStartOffset}
	include := t.full || p.Bytes > 0 || p.ErrorCode != 0 || p.Redirect || p.Diverging != nil || now != t.s.sent[i]
	if p.ErrorCode != 0 || p.Redirect {
		now = nothingSent // so that the next offsets are reported
	}
	t.s.sent[i] = now
	t.starved = t.starved || more && p.Bytes == 0
	if p.Bytes > 0 {
		if t.hadData == nil {
			t.hadData = map[fetchKey]bool{}
		}
		t.hadData[key] = true
	}
	return include
}

// done unlocks the session. If a partition was starved, those that returned records move to the end of the list, for fairness.
func (t *incrementalFilter) done() {
	if t.s == nil {
		return
	}
	if t.starved && len(t.hadData) > 0 {
		t.s.reorder(func(i int) order {
			if t.hadData[t.s.list.keys[i]] {
				return last
			}
			return kept
		})
	}
	t.s.mu.Unlock()
}
