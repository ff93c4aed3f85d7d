package sim

import (
	"maps"
	"math"
	"slices"
	"strings"

	"cordwood/fsm/metadata"
	"cordwood/logstore"
	"cordwood/logstore/record"
)

// The invariants of rollbacks. They compare the bytes on the disks, because after a fork an epoch and an offset do not identify a record.
//
//   - F1: replicas that count as matching have equal records, and a committed record changes only in an unsafe election.
//   - F2: a committed record of the lost history that a node brings back stays in its log or in a stray directory, unless a leader has it
//     too. So do the committed records of any log from when it is held. A power loss may take those that were not synced.
//   - F3: no reported first lost offset is too high. An election's report must cover the lost history only if one of its logs takes part,
//     or has reported missing records. Such a log is evidence only for the offsets that no later unsafe election of the lost history has
//     replaced: the rollback has erased every trace of that election.
//   - F4: restored metadata that was adopted reuses no leader epoch.
//   - F5: a log that has rejoined does not take a future unsafe election for one that it has applied.

// diskRecord is a record as it is stored.
type diskRecord struct {
	offset     int64
	epoch      int32
	producer   int64
	key, value string
}

// ledger is what the checks remember.
type ledger struct {
	committed               map[int64]diskRecord // in the present history, by offset
	lostCommitted           map[int64]diskRecord
	everCommitted           map[diskRecord]bool // also those that were deleted since
	everCommittedBeforeFork map[diskRecord]bool
	led                     map[diskRecord]bool // a leader of the present history had them

	// reportedFrom is the lowest offset that unsafe elections have reported since the last leader was checked, or noLossReported.
	reportedFrom int64
	// lostKnownBelow is the offset below which the logs in those elections are evidence of the lost history; 0 if none of them has it.
	lostKnownBelow int64
	checkedEpoch   int32 // of that leader

	elections, lostElections []unsafeElection
}

// unsafeElection is the leader epoch that such an election has begun, and the first offset that it has lost. Until its winner leads,
// that is the reported offset.
type unsafeElection struct {
	epoch int32
	from  int64
}

const noLossReported = math.MaxInt64

func newLedger() ledger {
	return ledger{committed: map[int64]diskRecord{}, everCommitted: map[diskRecord]bool{}, led: map[diskRecord]bool{},
		reportedFrom: noLossReported, checkedEpoch: -1}
}

// fork returns to the records that were committed when the disks were copied.
func (l *ledger) fork(copies *diskCopies) {
	lost := *l
	*l = newLedger()
	l.lostElections, l.lostCommitted, l.everCommittedBeforeFork = lost.elections, lost.committed, lost.everCommitted
	l.committed = maps.Clone(copies.committed)
	l.led, l.reportedFrom = maps.Clone(copies.everCommitted), copies.reportedFrom
}

// lostHistoryKnownBelow returns the offset below which a node's log was up to date with the unsafe elections of the lost history.
func (n *node) lostHistoryKnownBelow() int64 {
	below := int64(math.MaxInt64)
	for _, e := range n.w.rollbacks.lostElections {
		erasedByRollback := e.epoch > n.w.rollbacks.lossEpoch
		if erasedByRollback && e.epoch > n.lossAtFork {
			below = min(below, e.from)
		}
	}
	return below
}

// recordsIn returns the records of the intact batches in segment files.
func recordsIn(files [][]byte) (onDisk []diskRecord) {
	var rr record.RecordReader
	for _, b := range files {
		for {
			h, err := record.NextBatch(b)
			if err != nil || rr.Reset(&h, b) != nil {
				break
			}
			for rr.Next() {
				onDisk = append(onDisk, diskRecord{rr.Record.Offset, h.LeaderEpoch, h.ProducerID, string(rr.Record.Key), string(rr.Record.Value)})
			}
			b = b[h.Size():]
		}
	}
	return onDisk
}

// logState identifies the content of a log well enough to avoid reading it at every step.
type logState struct {
	log            *logstore.Log
	start, end, hw int64
	epoch          int32
	repairs        int
}

func (n *node) logState() logState {
	l := n.replica().Log()
	return logState{l, l.StartOffset(), l.EndOffset(), l.HighWatermark(), l.LastEpoch(), n.w.Counts["rot"]}
}

// storedRecords returns the records in a running node's log, by offset.
func (n *node) storedRecords() map[int64]diskRecord {
	state := n.logState()
	if state == n.cachedAt {
		return n.cachedRecords
	}
	n.cachedAt, n.cachedRecords = state, map[int64]diskRecord{}
	for _, f := range recordsIn(n.liveSegments()) {
		if state.start <= f.offset && f.offset < state.end {
			n.cachedRecords[f.offset] = f
		}
	}
	return n.cachedRecords
}

// liveSegments is segmentFiles without the set-aside segments.
func (n *node) liveSegments() [][]byte {
	return n.segmentFilesIn(partitionDir, func(string) bool { return false })
}

// currentLeader returns the node that leads in the newest leader epoch, or nil.
func (w *World) currentLeader() *node {
	p := w.partitionState()
	if p.Leader == metadata.NoNode {
		return nil
	}
	if n := w.node(p.Leader); n.leader() != nil && n.leader().Epoch() == p.LeaderEpoch {
		return n
	}
	return nil
}

// checkLedger checks replicas and new leaders between two steps (F1, F3, F4), and notes which records each node must keep (F2).
func (w *World) checkLedger() {
	r := &w.rollbacks
	leader := w.currentLeader()
	if leader != nil && w.partitionState().LeaderEpoch != r.checkedEpoch {
		w.checkNewLeader(leader)
	}
	for _, n := range w.nodes {
		p := n.replica()
		if p == nil {
			continue
		}
		changed := n.checkedAt != n.logState() || n.checkedRecord != p.Record()
		n.checkedAt, n.checkedRecord = n.logState(), p.Record()
		if changed && p.Leader() != nil {
			w.noteLeader(n)
		}
		n.lastFlushed, n.mayBeTorn = p.Log().FlushedOffset(), false
		if !r.forked {
			n.lossAtFork = p.Log().AppliedLoss()
		}
		if applied := p.Log().AppliedLoss(); n.rejoinedWithFork && applied > w.partitionState().LeaderEpoch {
			w.fail("F5: node %d would ignore the unsafe elections up to epoch %d", n.id, applied)
		}
		held := p.Log().Held()
		if held && !n.wasHeld {
			n.mustKeep(p.Log().StartOffset(), p.Log().EndOffset(), r.lostCommitted)
		}
		n.wasHeld = held
		if quarantined, _ := p.Stuck(); quarantined != "" {
			w.count("quarantined")
		}
		newest := w.partitionState()
		inSync := leader != nil && n != leader && n.isRegistered() && p.Record() == newest && slices.Contains(newest.ISR, n.id)
		if changed && inSync {
			w.compareReplica(n, leader, min(p.Log().HighWatermark(), leader.replica().Log().HighWatermark()))
		}
	}
}

// noteLeader notes the records of a node that leads, and which of them it has committed.
func (w *World) noteLeader(n *node) {
	r, l := &w.rollbacks, n.replica().Log()
	counts := r.reportedFrom == noLossReported && n.leader().Epoch() >= w.partitionState().LossEpoch
	if counts {
		maps.DeleteFunc(r.committed, func(offset int64, _ diskRecord) bool { return offset < l.StartOffset() })
	}
	onDisk := n.storedRecords()
	for offset := l.StartOffset(); offset < l.EndOffset(); offset++ {
		f, ok := onDisk[offset]
		if !ok {
			continue
		}
		r.led[f] = true
		// A node that returns without a fork may lead with records of the lost history, while the others still count as complete.
		// It may even have records that the lost history has deleted since.
		deletedBeforeFork := n.undetected && r.everCommittedBeforeFork[f]
		undetected := (r.lostCommitted[offset] == f || deletedBeforeFork) && w.partitionState().LossEpoch == r.lossEpoch
		if !counts || undetected || offset >= l.HighWatermark() {
			continue
		}
		if earlier, known := r.committed[offset]; known && earlier != f {
			w.fail("F1: node %d treats %v as committed, but that is %v", n.id, f, earlier)
		}
		r.committed[offset], r.everCommitted[f] = f, true
	}
}

// firstLacking returns the lowest offset of records that a node's log shows not to have, or noLossReported.
func (n *node) firstLacking(records map[int64]diskRecord) int64 {
	l, onDisk := n.replica().Log(), n.storedRecords()
	for _, offset := range slices.Sorted(maps.Keys(records)) {
		f, stored := onDisk[offset]
		switch want := records[offset]; {
		case offset < l.StartOffset():
			if epoch := l.StartEpoch(); epoch != record.NoEpoch && epoch < want.epoch {
				return offset
			}
		case offset >= l.EndOffset(), l.EpochAt(offset) != want.epoch, stored && f != want:
			return offset
		}
	}
	return noLossReported
}

// checkNewLeader checks what the elections since the last leader have reported.
func (w *World) checkNewLeader(n *node) {
	r, epoch := &w.rollbacks, w.partitionState().LeaderEpoch
	if r.adopted && epoch <= r.lostEpoch {
		w.fail("F4: node %d leads epoch %d, which the lost history has used", n.id, epoch)
	}
	first := n.firstLacking(r.committed)
	if first < r.reportedFrom {
		w.fail("F3: node %d leads epoch %d without the committed offset %d; reported is a loss from %d\n%s",
			n.id, epoch, first, r.reportedFrom, w)
	}
	if lost := n.firstLacking(r.lostCommitted); lost < min(r.lostKnownBelow, r.reportedFrom) {
		w.fail("F3: node %d leads epoch %d without offset %d of the lost history; reported is a loss from %d",
			n.id, epoch, lost, r.reportedFrom)
	}
	if r.reportedFrom != noLossReported {
		maps.DeleteFunc(r.committed, func(offset int64, _ diskRecord) bool { return offset >= first })
	}
	for i, e := range r.elections {
		if e.epoch > r.checkedEpoch {
			r.elections[i].from = max(e.from, min(first, n.replica().Log().EndOffset()))
		}
	}
	w.compareUploaded(n)
	r.reportedFrom, r.lostKnownBelow, r.checkedEpoch = noLossReported, 0, epoch
}

// compareUploaded checks that a leader and the remote log have equal records (F1).
func (w *World) compareUploaded(n *node) {
	remote := w.remote()
	if remote == nil {
		return
	}
	onDisk := n.storedRecords()
	for _, key := range w.tier.manifests[remote.Key] {
		for _, uploaded := range recordsIn(w.tier.objects[key].batches) {
			if f, ok := onDisk[uploaded.offset]; ok && f != uploaded && f.offset >= remote.Start {
				w.fail("F1: node %d leads with %v, the store has %v", n.id, f, uploaded)
			}
		}
	}
}

// noteUnsafeElection notes what an election has reported.
func (w *World) noteUnsafeElection(e *metadata.Event, before *metadata.Partition) {
	r := &w.rollbacks
	first, _ := e.Lost()
	if w.node(e.Unsafe.Leader.ID).undetected { // a limit: nothing shows that its high watermark is of another history
		first = 0
	}
	w.note("%s", e.Detail)
	r.reportedFrom = min(r.reportedFrom, first)
	r.elections = append(r.elections, unsafeElection{epoch: w.partitionState().LossEpoch, from: first})
	for _, m := range before.Missing {
		r.lostKnownBelow = max(r.lostKnownBelow, w.node(m.Replica).lostHistoryKnownBelow())
	}
	for _, report := range e.Unsafe.Reports {
		if r.forked && report.Broker == e.Unsafe.Leader && report.Partial {
			w.shadow.partial = true
		}
		if p := w.node(report.Broker.ID).replica(); p != nil && p.Log().Held() {
			r.lostKnownBelow = max(r.lostKnownBelow, w.node(report.Broker.ID).lostHistoryKnownBelow())
			if report.Broker == e.Unsafe.Leader {
				w.count("forked log elected")
			}
		}
	}
}

// reportMissing delivers what a quarantined replica reports, and checks that its first missing offset is not too high (F3).
func (w *World) reportMissing(n *node, items []metadata.Contradiction) {
	if r := w.apply(&metadata.ReportMissing{Broker: n.epoch(), Items: items}); r.Err != nil || r.Items[0] != nil {
		return
	}
	w.count("missing reported")
	leader := w.currentLeader()
	if leader == nil || n.replica() == nil {
		return
	}
	if first := leader.firstLacking(n.storedRecords()); first < items[0].From {
		w.fail("F3: node %d reports missing records from %d, but leader %d lacks offset %d", n.id, items[0].From, leader.id, first)
	}
}

// compareReplica checks that a replica has its leader's records below an offset (F1). Compaction, retention and ranges that were given up
// remove records from one log first.
func (w *World) compareReplica(n, leader *node, end int64) {
	have, want := n.storedRecords(), leader.storedRecords()
	for offset := n.replica().Log().StartOffset(); offset < end; offset++ {
		ours, inBoth := have[offset]
		theirs, ok := want[offset]
		if inBoth && ok && ours != theirs {
			w.fail("F1: node %d has %v, leader %d has %v", n.id, ours, leader.id, theirs)
		}
	}
}

// compareForked checks at the end, when all replicas are in sync, that they have equal records (F1).
func (w *World) compareForked() {
	leader := w.node(w.partitionState().Leader)
	want := leader.replica().Log()
	for _, id := range w.partitionState().Replicas {
		n := w.node(id)
		l := n.replica().Log()
		w.compareReplica(n, leader, l.EndOffset())
		if l.Held() {
			w.fail("F1: node %d is in sync, and its log is still held", id)
		}
		// A replica that began behind the first record of an open transaction does not know of it. Nor does an elected log from which
		// compaction had removed those records; that election has reported a loss from offset 0.
		knownToBoth := min(l.LastStableOffset(), want.LastStableOffset()) > max(l.StartOffset(), want.StartOffset())
		if knownToBoth && !w.shadow.partial && l.LastStableOffset() != want.LastStableOffset() {
			w.fail("F1: node %d has the last stable offset %d, its leader %d", id, l.LastStableOffset(), want.LastStableOffset())
		}
	}
}

// mustKeep obliges a node to keep those records of its log between two offsets that were committed.
func (n *node) mustKeep(start, end int64, committed map[int64]diskRecord) {
	for _, f := range recordsIn(n.liveSegments()) {
		if start <= f.offset && f.offset < end && committed[f.offset] == f && !slices.Contains(n.mustKeepRecords, f) {
			n.mustKeepRecords = append(n.mustKeepRecords, f)
		}
	}
}

// excuseUnsynced precedes a power loss.
func (n *node) excuseUnsynced() {
	p := n.replica()
	if p == nil {
		return
	}
	n.lastFlushed, n.mayBeTorn = p.Log().FlushedOffset(), true
	if len(n.mustKeepRecords) > 0 {
		onDisk := n.storedRecords()
		n.mustKeepRecords = slices.DeleteFunc(n.mustKeepRecords,
			func(f diskRecord) bool { return f.offset >= n.lastFlushed && onDisk[f.offset] == f })
	}
}

// checkNothingDiscarded checks that every node still has the committed records that it must keep (F2).
func (w *World) checkNothingDiscarded() {
	for _, n := range w.nodes {
		inLog := recordsIn(n.liveSegments())
		inStray := recordsIn(n.segmentFilesIn("/data", func(dir string) bool { return strings.HasSuffix(dir, "-stray") }))
		for _, f := range n.mustKeepRecords {
			switch {
			case slices.Contains(inStray, f):
				w.count("kept in a stray directory")
			case w.rollbacks.led[f]:
			case !slices.Contains(inLog, f) || n.replica() != nil && f.offset < n.replica().Log().StartOffset():
				w.fail("F2: node %d has discarded %v, which the lost history had committed\n%s", n.id, f, w)
			}
		}
	}
}
