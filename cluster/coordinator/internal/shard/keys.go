package shard

import "slices"

// keyedWrite lists the keys that the appends up to one have changed. An append may stay uncommitted for as long as the partition is below
// its minimum ISR. The state of all other keys is then the same whether a failover keeps it or not, so they can still be read.
type keyedWrite struct {
	append uint64
	keys   []string
}

// trackKeys records the keys of the latest append, and forgets those of committed ones.
func (s *Shard[R, M]) trackKeys(keys []string) {
	if len(keys) == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keyedWrites = append(s.keyedWrites, keyedWrite{s.responses.written, keys})
	popWhile(&s.keyedWrites, func(w keyedWrite) bool { return w.append <= s.responses.committed })
}

// keyIsCommitted reports whether all writes of a key are committed. The empty key stands for unknown ones.
func (s *Shard[R, M]) keyIsCommitted(key string) bool {
	if key == "" {
		return false
	}
	s.mu.Lock()
	committed, failed := s.responses.committed, s.responses.failed
	s.mu.Unlock()
	changesKey := func(w keyedWrite) bool { return w.append > committed && slices.Contains(w.keys, key) }
	return !failed && !slices.ContainsFunc(s.keyedWrites, changesKey)
}
