package sim

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"syscall"
	"time"

	"cordwood/fsm/partition"
	"cordwood/logstore"
	"cordwood/logstore/record"
	"cordwood/logstore/vfs"
)

// This file is about compacted topics. Replicas clean their logs on their own, so they are equal when every key has the same newest value;
// a tombstone counts as none. What a record holds follows from its record id.

const (
	keyCount        = 4
	deleteRetention = 20 * time.Second
	segmentAge      = time.Hour

	maxCompactionLag = 365 * 24 * time.Hour // no schedule lasts so long
)

func keyOf(recordID int) int        { return recordID % keyCount }
func isTombstone(recordID int) bool { return recordID%3 == 0 }

// keyed returns the record of a compacted topic that has a record id.
func keyed(recordID int) record.NewRecord {
	r := record.NewRecord{Timestamp: epochMilli, Key: []byte{'a' + byte(keyOf(recordID))}}
	if !isTombstone(recordID) {
		r.Value = valueOf(recordID)
	}
	return r
}

// txnAwareRecord is a producer's record, or the end of a transaction, as a log has it.
type txnAwareRecord struct {
	offset     int64
	recordID   int
	producerID int64 // of its transaction; -1: it belongs to none
	isMarker   bool  // it ends the transaction of pid
	commit     bool
}

// values is the newest visible value of each key, as a record id; 0 for none.
type values [keyCount]int

// consumerView collects what a consumer sees that reads committed transactions only.
type consumerView struct {
	values values
	newest [keyCount]int64
	open   map[int64][]txnAwareRecord // by producer
}

func (v *consumerView) consume(r txnAwareRecord) {
	switch {
	case r.isMarker:
		if r.commit {
			for _, x := range v.open[r.producerID] {
				v.setValue(x)
			}
		}
		delete(v.open, r.producerID)
	case r.producerID >= 0:
		if v.open == nil {
			v.open = map[int64][]txnAwareRecord{}
		}
		v.open[r.producerID] = append(v.open[r.producerID], r)
	default:
		v.setValue(r)
	}
}

func (v *consumerView) setValue(r txnAwareRecord) {
	if k := keyOf(r.recordID); r.offset >= v.newest[k] {
		v.newest[k], v.values[k] = r.offset, r.recordID
		if isTombstone(r.recordID) {
			v.values[k] = 0
		}
	}
}

// committedView returns what the committed records from start to end amount to, and the first offset of an undecided transaction, or end.
func (w *World) committedView(start, end int64) (v consumerView, stable int64) {
	for i, e := range w.shadow.committed[start:end] {
		r := txnAwareRecord{offset: start + int64(i), recordID: e.recordID, producerID: -1}
		if t := w.txns.of(e.recordID); t != nil {
			r.producerID, r.isMarker, r.commit = t.producerID, e.recordID == t.marker(), t.commit
		}
		if r.isMarker || e.recordID >= 0 {
			v.consume(r)
		}
	}
	stable = end
	for _, open := range v.open {
		stable = min(stable, open[0].offset)
	}
	return v, stable
}

// lastCommitted returns the offsets of the last committed record from start to end that is not aborted, and of the marker of its
// transaction. Each is -1 if there is none. All transactions with a record below end must be decided.
func (w *World) lastCommitted(l *logstore.Log, end int64) (last, marker int64) {
	committed, stored := w.shadow.committed, map[int64]bool{}
	if w.shadow.partial {
		if err := w.scan(l, end, func(x txnAwareRecord) { stored[x.offset] = true }); err != nil {
			w.fail("cannot read a log: %v", err)
		}
	}
	for last = end - 1; last >= l.StartOffset(); last-- {
		recordID := committed[last].recordID
		t := w.txns.of(recordID)
		switch {
		case recordID < 0:
		case w.shadow.partial && !stored[last]: // it was removed for a newer value, which the unsafe election has lost
		case t == nil:
			return last, -1
		case t.commit:
			if i := slices.IndexFunc(committed[last:], func(e entry) bool { return e.recordID == t.marker() }); i >= 0 {
				return last, last + int64(i)
			}
			return last, -1
		}
	}
	return -1, -1
}

// eachBatch calls f with every batch in spans and what it holds from an offset on, and returns where the last whole batch ends.
func (w *World) eachBatch(spans []record.Span, from int64, f func(h *record.Header, all []txnAwareRecord)) (end int64, err error) {
	return walkBatches(spans, from, func(h *record.Header, rr *record.RecordReader) {
		var all []txnAwareRecord
		for rr.Next() {
			if x, ok := w.checkStoredRecord(h, &rr.Record); ok && x.offset >= from {
				all = append(all, x)
			}
		}
		f(h, all)
	})
}

// walkBatches calls f with every whole batch in spans, and returns where the last one ends, or from.
func walkBatches(spans []record.Span, from int64, f func(*record.Header, *record.RecordReader)) (end int64, err error) {
	var rr record.RecordReader
	var b []byte
	for _, s := range spans {
		data := make([]byte, s.Len)
		if _, err := s.Src.ReadAt(data, s.Off); err != nil {
			return from, err
		}
		b = append(b, data...)
	}
	for end = from; len(b) > 0; {
		h, err := record.ParseHeader(b)
		if errors.Is(err, record.ErrShortBatch) || err == nil && h.Size() > int64(len(b)) {
			return end, nil // cut at the limit
		}
		if err == nil {
			err = record.Verify(&h, b)
		}
		if err == nil {
			err = rr.Reset(&h, b)
		}
		if err != nil {
			return end, err
		}
		f(&h, &rr)
		end, b = h.EndOffset(), b[h.Size():]
	}
	return end, nil
}

// checkStoredRecord checks a record against what was written at its leader epoch and offset. ok is false for an epoch marker.
func (w *World) checkStoredRecord(h *record.Header, r *record.Record) (x txnAwareRecord, ok bool) {
	x = txnAwareRecord{offset: r.Offset, producerID: -1}
	if h.IsTransactional() {
		x.producerID = h.ProducerID
	}
	x.recordID, ok = w.shadow.written[epochOffset{h.LeaderEpoch, r.Offset}]
	if h.IsControl() {
		kind, err := record.ParseControlKey(r.Key)
		x.isMarker, x.commit = h.HasProducer(), kind == record.ControlCommit
		if t := w.txns.of(x.recordID); err != nil || x.isMarker && (!ok || t == nil || t.commit != x.commit || t.producerID != x.producerID) {
			w.fail("the marker at %d is not what was written there in epoch %d", r.Offset, h.LeaderEpoch)
		}
		return x, x.isMarker
	}
	if !ok || int(r.Key[0]-'a') != keyOf(x.recordID) || (r.Value == nil) != isTombstone(x.recordID) ||
		r.Value != nil && recordIDOf(r.Value) != x.recordID {
		w.fail("%q=%q at %d is not what was written there in epoch %d: %d", r.Key, r.Value, r.Offset, h.LeaderEpoch, x.recordID)
	}
	return x, true
}

// scan calls f with everything that a log holds from its start to end.
func (w *World) scan(l *logstore.Log, end int64, f func(x txnAwareRecord)) error {
	for at := l.StartOffset(); at < end; {
		info, err := l.Read(at, 1<<20, l.EndOffset(), true) // end may be inside an empty batch
		if err != nil {
			return err
		}
		next, err := w.eachBatch(info.Spans, at, func(_ *record.Header, all []txnAwareRecord) {
			for _, x := range all {
				if x.offset < end {
					f(x)
				}
			}
		})
		for _, s := range info.Spans {
			s.Release()
		}
		if err != nil {
			return err
		}
		if next == at {
			return errEmpty
		}
		at = next
	}
	return nil
}

// checkValues checks that a replica of a compacted topic has the committed values up to its high watermark. A replica that is still
// copying a compacted log lacks values until it reaches the offset Compacted().Whole, and must not be relied on before.
func (w *World) checkValues(n *node) {
	if !w.Profile.Compact || w.shadow.partial || w.rollbacks.forked || n.replica() == nil {
		return
	}
	l := n.replica().Log()
	start, hw := l.StartOffset(), l.HighWatermark()
	if hw < l.Compacted().Whole || hw > int64(len(w.shadow.committed)) || l.AppliedLoss() != w.partitionState().LossEpoch {
		return
	}
	var have consumerView
	present := map[int64]bool{}
	err := w.scan(l, hw, func(x txnAwareRecord) {
		have.consume(x)
		present[x.offset] = true
	})
	if err != nil {
		w.fail("node %d cannot read its log: %v", n.id, err)
	}
	want, stable := w.committedView(start, hw)
	if have.values != want.values {
		w.fail("node %d has the values %v below %d, committed are %v", n.id, have.values, hw, want.values)
	}
	// An unsafe election lowers the high watermark below markers that were already committed.
	exact := l.AppliedLoss() <= 0 || w.healing && hw == l.EndOffset()
	if got := l.LastStableOffset(); got < stable || got > stable && exact {
		w.fail("node %d has the last stable offset %d below %d, it should be %d", n.id, got, hw, stable)
	}
	if w.Profile.maxLag || !exact {
		return
	}
	last, marker := w.lastCommitted(l, stable)
	if last >= 0 && !present[last] || marker >= 0 && marker < hw && !present[marker] {
		w.fail("node %d lacks the last record below %d, at offset %d, or its transaction marker at %d", n.id, stable, last, marker)
	}
}

// compact lets a node compact its log. Meanwhile others go on, and it serves them.
func (w *World) compact(n *node) {
	if n.replica() == nil || n.cleaning {
		return
	}
	n.cleaning = true
	defer func() { n.cleaning = false }()
	brokerEpoch := n.brokerEpoch
	before, marked := n.countTombstonesAndMarkers(n.logEnd())
	l := n.replicas.CleanStep(func(int) error {
		if !w.Profile.Scripted && !w.healing && w.rng.IntN(3) == 0 {
			write, read := Produce, Read
			if w.Profile.Groups {
				write, read = Coordinate, Group
			}
			w.step(pick(w.rng, Ask, Deliver, Deliver, write, Replay, read))
			w.check()
		}
		return nil
	})
	if l == nil || n.replica() == nil || n.brokerEpoch != brokerEpoch {
		return
	}
	if why := l.Uncleanable(); strings.Contains(why, syscall.ENOSPC.Error()) || strings.Contains(why, record.ErrDirFull.Error()) {
		w.count("no room to clean")
		return
	} else if why != "" {
		w.fail("node %d cannot compact its log: %s", n.id, why)
	}
	w.count("cleaned")
	tombstones, markers := n.countTombstonesAndMarkers(n.logEnd())
	if tombstones < before {
		w.count("tombstone gone")
	}
	if markers < marked {
		w.count("marker gone")
	}
	w.note("node %d compacts its log: %+v", n.id, l.Compacted())
	n.sendSessionUpdates()
	w.checkValues(n)
}

// countTombstonesAndMarkers counts the tombstones and the markers of transactions in a node's log below end, except those at the given
// offsets.
func (n *node) countTombstonesAndMarkers(end int64, except ...int64) (tombstones, markers int) {
	if n.w.Profile.Groups || n.w.rollbacks.forked {
		return 0, 0
	}
	err := n.w.scan(n.replica().Log(), end, func(x txnAwareRecord) {
		switch {
		case slices.Contains(except, x.offset):
		case x.isMarker:
			markers++
		case isTombstone(x.recordID):
			tombstones++
		}
	})
	if err != nil {
		n.w.fail("node %d cannot read its log: %v", n.id, err)
	}
	return tombstones, markers
}

// reader is a consumer that reads from the log start to the end, at whoever leads.
type reader struct {
	active   bool
	from, at int64
	began    time.Time
	view     consumerView
}

// consumeRandom lets the consumer fetch once from a node that leads or, with follower reads, from any replica.
func (w *World) consumeRandom(n *node) { w.consumeUpTo(n, int32(pick(w.rng, 1, 300, 1<<20))) }

// fetchCommitted is one fetch of a read_committed consumer.
func (w *World) fetchCommitted(n *node, at int64, maxBytes int32) partition.FetchResult {
	return n.replicas.Fetch(context.Background(), &partition.FetchRequest{
		ReplicaID: -1, BrokerEpoch: -1, Sequence: -1, Committed: true, MaxBytes: maxBytes, Rack: w.rackOf(n.id), Listener: listener,
		Partitions: []partition.FetchPartition{{
			ID: w.id, FetchOffset: at, LastFetchedEpoch: -1, CurrentLeaderEpoch: -1, LogStartOffset: -1, AckOffset: -1, MaxBytes: 1 << 20,
		}},
	}).Wait(context.Background())
}

// eachVisible calls f with the records that a read_committed consumer gets from a response, and returns where they end.
func (w *World) eachVisible(a *partition.FetchPartitionResult, from int64, f func(txnAwareRecord)) (end int64, err error) {
	skip := map[int64]bool{}
	aborted := slices.SortedFunc(slices.Values(a.Aborted), func(a, b partition.AbortedTransaction) int {
		return cmp.Compare(a.FirstOffset, b.FirstOffset)
	})
	return w.eachBatch(a.Spans, from, func(h *record.Header, all []txnAwareRecord) {
		for len(aborted) > 0 && aborted[0].FirstOffset <= h.LastOffset() { // as clients do it
			skip[aborted[0].ProducerID] = true
			aborted = aborted[1:]
		}
		for _, x := range all {
			switch {
			case x.isMarker:
				delete(skip, x.producerID)
			case x.producerID < 0 || !skip[x.producerID]:
				f(x)
			}
		}
	})
}

// consumeUpTo is consumeRandom with a limit in bytes. A limit of 1 returns one batch.
func (w *World) consumeUpTo(n *node, maxBytes int32) {
	if w.rollbacks.forked || n.leader() == nil && (!w.Profile.followerReads || n.replica() == nil) {
		return
	}
	r := &w.reader
	if !r.active {
		start := n.replica().Log().StartOffset()
		*r = reader{active: true, from: start, at: start, began: w.now}
	}
	res := w.fetchCommitted(n, r.at, maxBytes)
	defer res.Release()
	a := &res.Answers[0]
	if a.Err != nil {
		return
	}
	end, err := w.eachVisible(a, r.at, r.view.setValue)
	if err != nil {
		w.fail("a consumer cannot read at %d of node %d: %v", r.at, n.id, err)
	}
	if end == r.at && r.at < a.LastStableOffset && a.HighWatermark >= n.replica().Log().Compacted().Whole {
		w.fail("a consumer stays at %d of node %d, the last stable offset is %d", r.at, n.id, a.LastStableOffset)
	}
	if r.at = end; end < int64(len(w.shadow.committed)) {
		return
	}
	r.active = false
	committed, stable := w.committedView(r.from, min(end, int64(len(w.shadow.committed))))
	if w.shadow.partial || end > stable {
		return
	}
	late := w.now.Sub(r.began) >= deleteRetention
	for k, want := range committed.values {
		if have := r.view.values[k]; have != want && (want != 0 || !late) {
			w.fail("a consumer that read from %d to %d has value %d of key %d, committed is %d", r.from, end, have, k, want)
		}
	}
	w.count("read to the end")
}

// compareValues checks at the end that every replica has the newest committed value of each key, and that no acknowledged record is lost.
func (w *World) compareValues() {
	if w.shadow.partial {
		return
	}
	for _, n := range w.nodes {
		if p := n.replica(); p != nil {
			if end := p.Log().EndOffset(); end < p.Log().Compacted().Whole {
				w.fail("node %d ends at %d and lacks values, its log has to reach %d", n.id, end, p.Log().Compacted().Whole)
			}
			w.checkValues(n)
		}
	}
	seen := map[int]bool{}
	for _, e := range w.shadow.committed {
		if e.recordID >= 0 && seen[e.recordID] {
			w.fail("record %d is there twice", e.recordID)
		}
		seen[e.recordID] = true
	}
	for off, recordID := range w.shadow.acked {
		if w.shadow.committed[off].recordID != recordID {
			w.fail("acknowledged record %d at %d is lost", recordID, off)
		}
	}
}

// compactHealed compacts a healed cluster until nothing is left to remove: then no tombstone remains where every replica has cleaned,
// unless it was the last record during the replica's last pass.
func (w *World) compactHealed(dead []int32) {
	w.endOpenTxns(dead)
	for range 8 {
		w.now = w.now.Add(deleteRetention)
		for _, n := range w.nodes {
			w.compact(n)
		}
		w.runHealthy(dead)
	}
	for round := 0; !w.healed(); round++ {
		if round > healRounds {
			w.fail("no progress after compaction:\n%s", w)
		}
		w.runHealthy(dead)
	}
	w.compareValues()
	w.reader = reader{}
	for w.consumeRandom(w.node(w.partitionState().Leader)); w.reader.active; {
		w.consumeRandom(w.node(w.partitionState().Leader))
	}
	if len(dead) > 0 {
		return
	}
	safe := w.logEnd(w.partitionState().Leader)
	for _, id := range w.partitionState().Replicas {
		safe = min(safe, w.log(id).Compacted().Cleaned)
	}
	for _, id := range w.partitionState().Replicas {
		last, marker := int64(-1), int64(-1)
		if l := w.log(id); !w.Profile.maxLag {
			last, marker = w.lastCommitted(l, min(l.Compacted().Cleaned, int64(len(w.shadow.committed))))
		}
		if tombstones, markers := w.node(id).countTombstonesAndMarkers(safe, last, marker); tombstones+markers > 0 {
			w.fail("node %d keeps %d tombstones and %d markers below %d forever", id, tombstones, markers, safe)
		}
	}
	w.count("healed and cleaned")
}

// copyDisk keeps a copy of a node's disk, as an operator's backup does.
func (n *node) copyDisk() {
	if n.up() {
		n.diskCopy = n.disk.Copy()
	}
}

// restoreDisk replaces a node's disk by the copy.
func (n *node) restoreDisk() {
	if n.diskCopy == nil {
		return
	}
	if n.up() {
		n.crash(vfs.CrashKeep)
	}
	n.w.note("node %d gets an old disk", n.id)
	n.w.count("old disk")
	n.w.deletions.forgetGone()
	n.disk, n.diskCopy, n.hasOlderDisk = n.diskCopy.Crash(vfs.CrashLose, 1), nil, true
	n.bootCount++
}
