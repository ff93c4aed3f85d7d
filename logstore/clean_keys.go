package logstore

import (
	"iter"

	"cordwood/logstore/record"
)

// recordKey is what compaction needs to know of a record.
type recordKey struct {
	hash      keyHash
	offset    int64
	null      bool // the record has no key
	tombstone bool
}

// keyGroup is how many records hashKeys decodes ahead.
const keyGroup = 256

// hashKeys yields the keys of a batch up to the first error, which p.reader keeps. Nearly every lookup in the offset map misses the CPU
// cache. The processor overlaps those misses only if no decoding lies between them, so the records are decoded in groups.
func (p *pass) hashKeys(h *record.Header, b []byte) iter.Seq[recordKey] {
	return func(yield func(recordKey) bool) {
		_ = p.reader.Reset(h, b)
		for p.hashNextGroup() {
			for _, k := range p.keys {
				if !yield(k) {
					return
				}
			}
		}
	}
}

// hashNextGroup fills p.keys, and reports whether there are any.
func (p *pass) hashNextGroup() bool {
	p.keys = p.keys[:0]
	for len(p.keys) < keyGroup && p.reader.Next() {
		r := &p.reader.Record
		p.keys = append(p.keys, recordKey{hash: p.newest.hash(r.Key), offset: r.Offset, null: r.Key == nil, tombstone: r.Value == nil})
	}
	p.newest.prefetch(p.keys)
	return len(p.keys) > 0
}
