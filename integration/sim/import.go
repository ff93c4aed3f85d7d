package sim

import (
	"context"
	"errors"
	"slices"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore"
	"cordwood/logstore/record"
)

// In a schedule of imports, two importers copy the log of a source into the partition. Each may take over from the other or promote the
// topic at any time, and neither learns of that. Local producers keep trying, with the producer id of an imported one. The invariants:
//
//   - M1: below the promotion epoch, every committed offset was imported and holds what the source has there.
//   - M2: no import follows a local record in any log, and a leader accepts only the importer that its metadata names.
//   - M3: a consumer gets no filler, and a read_committed one gets exactly the records whose commit marker was imported.
//   - M4: imported producer state ends with its transaction, and no imported transaction outlives promotion or its last batch.
//   - M5: only the importer ends transactions or moves the log start offset of a read-only partition.

// The actions of imports.
const (
	importBatches Action = "import"
	claimImport   Action = "claim"
	promoteImport Action = "promote"
	importStart   Action = "imported log start"
)

// sourceOffsets leaves room for local records below logLimit.
const sourceOffsets = 30

// imports is the source's log and its importers.
type imports struct {
	source    [][]byte      // contiguous batches, with fillers in the gaps
	recordIDs map[int64]int // of its records, by offset
	commitAt  map[int]int64 // by record: the offset that makes it visible to read_committed; absent if none does
	end       int64
	importers [2]importer
	written   map[epochOffset]bool
}

// importer is what one importer believes.
type importer struct {
	epoch int32
	end   int64
}

func importProfile() Profile {
	return Profile{Name: "import", Nodes: 4, Replicas: 3, Steps: 1200, imports: true,
		Weights: baseWeightsWith(map[Action]int{importBatches: 150, claimImport: 3, promoteImport: 2, importStart: 40, RaiseStart: 2,
			Produce: 50, Read: 30,
			Rule: 5, Lag: 8, Election: 6, Unclean: 25, Fence: 8, Kill: 4, Power: 3, Stop: 1, Flush: 100, Move: 4, Cancel: 2,
			Durability: 2}),
		Expect: []string{"imported", "import at another offset", "importer fenced", "import after promotion", "read-only", "promoted",
			"imported transaction aborted", "imported log start", "acked idempotent", "records given up", "rule finished", "move finished"}}
}

// drawSource builds a log with gaps, an idempotent producer and interleaved transactions, of which the last stays open.
func (w *World) drawSource() {
	s := &w.imports
	s.recordIDs, s.commitAt, s.written = map[int64]int{}, map[int]int64{}, map[epochOffset]bool{}
	s.importers = [2]importer{{epoch: 1}, {epoch: 1}}
	open := map[int64][]int{}
	add := func(batch []byte) {
		record.SetOffset(batch, s.end, 99)
		h, _ := record.ParseHeader(batch)
		s.source, s.end = append(s.source, batch), h.EndOffset()
	}
	data := func(producer int64, transactional bool) {
		recordIDs := w.newRecordIDs()
		plain := w.newBatch(recordIDs...)
		h, _ := record.ParseHeader(plain)
		h.ProducerID, h.ProducerEpoch, h.BaseSequence = producer, int16(w.rng.IntN(2)), 0 // an import checks no sequence
		for i, recordID := range recordIDs {
			if s.recordIDs[s.end+int64(i)] = recordID; !transactional {
				s.commitAt[recordID] = s.end
			}
		}
		if transactional {
			h.Attributes |= record.AttrTransactional
			open[producer] = append(open[producer], recordIDs...)
		}
		add(record.AppendBatch(nil, h, plain[record.HeaderSize:]))
	}
	for s.end < sourceOffsets {
		switch producer := pick[int64](w.rng, idemProducer, idemProducer+1); w.rng.IntN(4) {
		case 0:
			add(record.NewFiller(s.end, s.end+w.rng.Int64N(3), 0))
		case 1:
			m := record.EndMarker{ProducerID: producer, Commit: w.rng.IntN(2) == 0, CoordinatorEpoch: 5, Timestamp: epochMilli}
			for _, recordID := range open[producer] {
				if m.Commit {
					s.commitAt[recordID] = s.end
				}
			}
			delete(open, producer)
			add(record.NewEndMarker(m))
		default:
			data(producer, open[producer] != nil || w.rng.IntN(2) == 0)
		}
	}
	data(idemProducer, true)
}

// stepImport runs an action of imports.
func (w *World) stepImport(a Action, n *node) {
	c := &w.imports.importers[w.rng.IntN(2)]
	switch a {
	case importBatches:
		w.sendImport(n, c, w.rng.IntN(3))
	case claimImport:
		w.claimImport(c)
	case promoteImport:
		w.send(&message{kind: string(a), cmd: w.promotion(c)})
	case importStart:
		w.raiseImportedStart(n, c)
	}
}

func (w *World) claimImport(c *importer) {
	epoch := w.partitionState().ImportEpoch
	if w.apply(&metadata.ClaimImports{Topics: []metadata.ImportRef{{Topic: w.id.Topic, Epoch: epoch}}}).Err == nil {
		c.epoch = epoch + 1
	}
}

func (w *World) promotion(c *importer) *metadata.PromoteImports {
	return &metadata.PromoteImports{Topics: []metadata.ImportRef{{Topic: w.id.Topic, Epoch: c.epoch}}, Time: w.now.UnixMilli()}
}

// checkPromotion checks, for a command that has changed the partition's state, that only the current importer promotes (M2).
func (w *World) checkPromotion(cmd metadata.Command, old, p *metadata.Partition) {
	promote, ok := cmd.(*metadata.PromoteImports)
	if !ok {
		return
	}
	w.count("promoted")
	if !old.Importing() || promote.Topics[0].Epoch != old.ImportEpoch {
		w.fail("M2: importer %d promotes a partition with import epoch %d, promoted in %d", promote.Topics[0].Epoch, old.ImportEpoch,
			p.PromotionEpoch)
	}
}

// sendImport sends the importer's next batches to a node that considers itself the leader. It returns nil if it sent nothing.
func (w *World) sendImport(n *node, c *importer, batches int) *produceCall {
	l, p := n.leader(), n.replica()
	if l == nil || p.Paused() {
		return nil
	}
	var records []byte
	for _, batch := range w.imports.source {
		if h, _ := record.ParseHeader(batch); h.EndOffset() > c.end && batches > 0 {
			records, batches = append(records, batch...), batches-1
		}
	}
	epoch, expected, before, rec := l.Epoch(), c.end, p.Log().EndOffset(), p.Record()
	s := &produceCall{to: n, brokerEpoch: n.brokerEpoch, acks: partition.AcksAll, epoch: epoch}
	s.pending = n.replicas.Produce(context.Background(), &partition.ProduceRequest{Acks: s.acks, Timeout: forever,
		Partitions: []partition.ProducePartition{{ID: w.id, Records: records, Import: &partition.Import{Epoch: c.epoch, End: expected}}}})
	after := p.Log().EndOffset()
	w.note("importer %d expects %d at node %d: end %d to %d", c.epoch, expected, n.id, before, after)
	if after > before {
		if !rec.Importing() || rec.ImportEpoch != c.epoch {
			w.fail("M2: node %d accepts importer %d; it knows import epoch %d, promoted in %d",
				n.id, c.epoch, rec.ImportEpoch, rec.PromotionEpoch)
		}
		if c.end = after; !w.partitionState().Importing() {
			w.count("import after promotion")
		}
	}
	for offset := before; offset < after; offset++ {
		source := expected + offset - before
		w.imports.written[epochOffset{epoch, offset}] = true
		if recordID, ok := w.imports.recordIDs[source]; ok {
			w.shadow.written[epochOffset{epoch, offset}] = recordID
		}
	}
	acknowledges := expected + after - before
	s.onResult = func(r partition.ProduceResult) {
		switch {
		case errors.Is(r.Err, partition.ErrImportOffset):
			c.end = r.BaseOffset
			w.count("import at another offset")
		case errors.Is(r.Err, metadata.ErrImportFenced):
			w.count("importer fenced")
		case r.Err == nil && epoch >= w.shadow.givenUpBelowEpoch && acknowledges > int64(len(w.shadow.committed)):
			w.fail("M1: an import up to %d is acknowledged, the committed log ends at %d", acknowledges, len(w.shadow.committed))
		case r.Err == nil:
			w.count("imported")
		}
	}
	w.clients.open = append(w.clients.open, s)
	n.sendSessionUpdates()
	return s
}

// raiseImportedStart moves the log start offset to the start or the last offset of a committed batch.
func (w *World) raiseImportedStart(n *node, c *importer) {
	p := n.replica()
	if n.leader() == nil {
		return
	}
	h, _ := record.ParseHeader(pick(w.rng, w.imports.source...))
	start, rec, to := p.Log().StartOffset(), p.Record(), pick(w.rng, h.BaseOffset, h.LastOffset())
	if to > p.Log().HighWatermark() {
		return
	}
	if err := p.RaiseImportedStart(to, c.epoch); err != nil {
		n.ioError("raise imported log start", err)
	} else if p.Log().StartOffset() > start {
		w.count(string(importStart))
		if !rec.Importing() || rec.ImportEpoch != c.epoch {
			w.fail("M5: node %d lets importer %d delete records; it knows import epoch %d", n.id, c.epoch, rec.ImportEpoch)
		}
	}
}

// checkImported checks that a newly committed offset matches the source (M1), and that no import follows a local record (M2).
func (w *World) checkImported(offset int64, e entry) {
	if !w.Profile.imports {
		return
	}
	imported, below := w.imports.written[epochOffset{e.epoch, offset}], w.partitionState().ImportedBelow()
	want, isRecord := w.imports.recordIDs[offset]
	switch {
	case imported != (e.epoch < below):
		w.fail("M2: offset %d of epoch %d is committed; imported: %v; imports end below epoch %d", offset, e.epoch, imported, below)
	case imported && (isRecord != (e.recordID >= 0) || isRecord && e.recordID != want):
		w.fail("M1: offset %d holds record %d, the source has %d", offset, e.recordID, want)
	}
}

// checkImportState checks on every replica that imported producer state ends in time (M4), and that no leader ends an imported transaction
// (M5).
func (w *World) checkImportState() {
	for _, n := range w.nodes {
		p := n.replica()
		if p == nil || !w.Profile.imports {
			continue
		}
		for _, x := range p.Log().Producers() {
			local := x.ProducerID == idemProducer && x.CoordinatorEpoch == -1 && w.wroteLocally(p.Log().LastEpoch())
			if x.TxnStartOffset < 0 && !local {
				w.fail("M4: node %d keeps the state of imported producer %d: %+v", n.id, x.ProducerID, x)
			}
			if x.TxnStartOffset >= 0 && !w.holdsImportedTxn(p.Log(), x.ProducerID) {
				w.fail("M4: node %d has deleted all batches of producer %d, whose transaction stays open", n.id, x.ProducerID)
			}
		}
		if p.Leader() != nil && !p.Record().Importing() && p.Log().HasOpenTxns() {
			w.fail("M4: node %d leads a promoted partition with an open transaction", n.id)
		}
		if p.Record() != nil && p.Record().Importing() && len(n.replicas.OpenTxns())+len(n.replicas.OldestTxns()) > 0 {
			w.fail("M5: node %d would resolve an imported transaction, or report it as hanging", n.id)
		}
	}
}

// holdsImportedTxn reports whether a log has a transactional batch of an imported producer.
func (w *World) holdsImportedTxn(log *logstore.Log, producer int64) bool {
	return slices.ContainsFunc(w.imports.source, func(batch []byte) bool {
		h, _ := record.ParseHeader(batch)
		last := h.LastOffset()
		return h.ProducerID == producer && h.IsTransactional() && last >= log.StartOffset() && last < log.EndOffset() &&
			w.imports.written[epochOffset{log.EpochAt(last), last}]
	})
}

// wroteLocally reports whether a log that has reached an epoch can hold local records.
func (w *World) wroteLocally(epoch int32) bool { return epoch >= w.partitionState().ImportedBelow() }

// readImported checks that a read_committed consumer gets exactly the committed imported records from a leader (M3).
func (w *World) readImported(n *node) {
	if n.leader() == nil {
		return
	}
	log := n.replica().Log()
	start, stable := log.StartOffset(), log.LastStableOffset()
	importedAt := func(offset int64) bool { return w.imports.written[epochOffset{log.EpochAt(offset), offset}] }
	var want, got []int
	for offset := start; offset < stable; offset++ {
		recordID := w.entryAt(log, offset).recordID
		at, commits := w.imports.commitAt[recordID]
		if recordID >= 0 && (!importedAt(offset) || commits && at < log.EndOffset() && importedAt(max(at, offset))) {
			want = append(want, recordID)
		} else if recordID >= 0 && commits {
			w.count("imported transaction aborted")
		}
	}
	for at := start; at < stable; {
		batches, aborted, err := w.fetchImported(n, at)
		if err != nil {
			return // it is isolated, or its disk has failed
		}
		for len(batches) > 0 {
			h, err := record.NextBatch(batches)
			if err != nil || h.Count == 0 {
				w.fail("M3: a consumer at offset %d of node %d gets an empty or invalid batch: %v", at, n.id, err)
			}
			i := slices.IndexFunc(aborted, func(t partition.AbortedTransaction) bool {
				return t.ProducerID == h.ProducerID && t.FirstOffset <= h.BaseOffset
			})
			if i >= 0 && h.IsControl() {
				aborted = slices.Delete(aborted, i, i+1)
			}
			var r record.RecordReader
			for ok := !h.IsControl() && (i < 0 || !h.IsTransactional()) && r.Reset(&h, batches) == nil; ok && r.Next(); {
				if r.Record.Offset >= at {
					got = append(got, recordIDOf(r.Record.Value))
				}
			}
			at, batches = h.EndOffset(), batches[h.Size():]
		}
	}
	if !slices.Equal(got, want) {
		w.fail("M3: a read_committed consumer of node %d gets %v instead of %v", n.id, got, want)
	}
}

func (w *World) fetchImported(n *node, at int64) (batches []byte, aborted []partition.AbortedTransaction, err error) {
	res := w.fetchCommitted(n, at, 1<<20)
	defer res.Release()
	a := res.Answers[0]
	for _, s := range a.Spans {
		data := make([]byte, s.Len)
		if _, err := s.Src.ReadAt(data, s.Off); err != nil {
			return nil, nil, err
		}
		batches = append(batches, data...)
	}
	if a.Err == nil && len(batches) == 0 {
		w.fail("M3: a consumer is stuck at offset %d of node %d", at, n.id)
	}
	return batches, a.Aborted, a.Err
}

// finishImport runs in a healed cluster. If the topic is still read-only, an importer must be able to copy the rest and promote it.
func (w *World) finishImport(dead []int32) {
	c := &w.imports.importers[0]
	w.claimImport(c)
	for round := 0; w.partitionState().Importing() || !w.healed(); round++ {
		if round > healRounds {
			w.fail("the import makes no progress:\n%s", w)
		}
		w.runHealthy(dead)
		switch {
		case !w.partitionState().Importing() || !w.healed():
		case int64(len(w.shadow.committed)) == w.imports.end:
			w.apply(w.promotion(c))
		default:
			w.sendImport(w.node(w.partitionState().Leader), c, 5)
		}
	}
	w.compareLogs()
	leader := w.node(w.partitionState().Leader)
	if log := leader.replica().Log(); log.LastStableOffset() != log.EndOffset() {
		w.fail("M4: the last stable offset stays at %d, the log ends at %d", log.LastStableOffset(), log.EndOffset())
	}
	w.readImported(leader)
}
