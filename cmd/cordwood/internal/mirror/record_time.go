package mirror

import "cordwood/logstore/record"

// When older releases of Redpanda compact the first record of a batch, they raise its base timestamp and keep the deltas, which moves the
// timestamps of all remaining records. So for such a source, timestamps are compared only while both batches have their first record.

// recordTime is the timestamp of a record.
type recordTime struct {
	millis       int64
	mayHaveMoved bool // its batch has lost its first record
}

func (t recordTime) matches(other recordTime, fromRedpanda bool) bool {
	return t.millis == other.millis || fromRedpanda && (t.mayHaveMoved || other.mayHaveMoved)
}

// batchTimes must see each record of one batch, in order.
type batchTimes struct{ hasFirst bool }

func (b *batchTimes) of(h *record.Header, r *record.Record) recordTime {
	b.hasFirst = b.hasFirst || r.Offset == h.BaseOffset
	return recordTime{millis: r.Timestamp, mayHaveMoved: !b.hasFirst}
}
