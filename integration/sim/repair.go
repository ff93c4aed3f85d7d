package sim

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"path"
	"slices"
	"strings"
	"time"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore"
	"cordwood/logstore/record"
)

// Invariants of the repair of damaged ranges:
//
//   - R1: a verified read returns no damaged batch.
//   - R2: no batch is given up while a replica's disk has an intact copy, except between two damaged headers: see the limits in
//     docs/guarantees.md.
//
// All other invariants hold too, with the batches that were given up as empty ones.

const (
	scrubLog     Action = "scrub"          // a node reads its whole log
	repairRanges Action = "repair"         // and requests batches from the others
	rotAndRepair Action = "rot and repair" // both at once, for profiles whose checks read the logs
)

const partitionDir = "/data/t-0"

func repairProfiles() []Profile {
	return []Profile{
		{Name: "ranges", Nodes: 3, Replicas: 3, Steps: 800,
			Weights: baseWeightsWith(map[Action]int{Rot: 40, scrubLog: 25, repairRanges: 50, Kill: 3, Stop: 3, Fence: 5, Election: 5,
				RaiseStart: 2,
				Full:       2, Flush: 80}),
			Expect: []string{"rot", "range repaired", "range given up", "acked"}},
		{Name: "compacted ranges", Nodes: 3, Replicas: 3, Compact: true, Steps: 900,
			Weights: baseWeightsWith(map[Action]int{rotAndRepair: 50, Clean: 50, Read: 60, Copy: 6, Restore: 3, Time: 60, Election: 6, Flush: 60,
				Kill:  4,
				Power: 2, Fence: 6}),
			Expect: []string{"range repaired", "tombstone gone", "healed and cleaned"}},
	}
}

// fetchBatches is a request between nodes. It arrives at once or never.
func (n *node) fetchBatches(_ context.Context, id int32, q partition.RepairRequest) (partition.RepairResponse, error) {
	w := n.w
	lost := !w.healing && !w.Profile.Scripted && w.chance(20)
	if donor := w.node(id); donor.up() && w.reaches(n.id, id) && !lost {
		return donor.replicas.SupplyBatches(q), nil
	}
	return partition.RepairResponse{}, context.DeadlineExceeded
}

// scrub checks that a verified read returns no damaged batch (R1), and then scrubs the node's log. It reports whether that is intact.
func (n *node) scrub() bool {
	p := n.replica()
	if p == nil {
		return true
	}
	l := p.Log()
	l.VerifyAllReads()
	if _, err := readEntries(l, l.StartOffset(), l.EndOffset()); errors.Is(err, record.ErrCorruptBatch) {
		n.w.fail("R1: node %d serves a damaged batch", n.id)
	}
	if _, err := l.Scrub(logstore.ScrubOptions{Throttle: func(int) error { return nil }}); err != nil {
		n.ioError("scrub", err)
		return false
	}
	return len(n.dir.LogsToRepair()) == 0
}

// repair runs the node's repairs that are due.
func (n *node) repair() {
	if n.replica() == nil || len(n.dir.LogsToRepair()) == 0 {
		return
	}
	before, _ := n.replicas.RepairCounts()
	damaged := n.replicas.DamagedRanges(n.replica().Log())
	n.replicas.RepairStep()
	n.w.note("node %d repairs %v, which leaves %v", n.id, damaged, n.replicas.DamagedRanges(n.replica().Log()))
	if after, _ := n.replicas.RepairCounts(); after > before {
		n.w.count("range repaired")
	}
	n.tick()
}

// rotAndRepair damages a batch. If the others cannot supply it now, the disk returns the right bytes again.
func (n *node) rotAndRepair() {
	if n.replica() == nil || n.missesDispute() {
		return
	}
	l, before := n.replica().Log(), n.segmentFiles(partitionDir)
	n.rot()
	if _, err := l.Scrub(logstore.ScrubOptions{Throttle: func(int) error { return nil }}); err != nil {
		n.w.fail("node %d: scrub: %v", n.id, err)
	}
	n.repair()
	for len(l.DamagedRanges()) > 0 {
		d := l.DamagedRanges()[0]
		from := max(d.From, l.StartOffset())
		n.restoreBatch(d, findBatch(before, from, l.EpochAt(from)))
		n.w.now = n.w.now.Add(2 * time.Second)
		n.repair()
	}
	n.w.checkValues(n)
}

// restoreLastCopies undoes the damage of batches that no replica has intact. A partition with transactions rightly waits for an operator
// then, and the checks of transactions need every batch. Any other damage is left to the nodes.
func (w *World) restoreLastCopies() {
	for _, n := range w.nodes {
		if n.replica() == nil || len(n.replica().Log().DamagedRanges()) == 0 {
			continue
		}
		l := n.replica().Log()
		d := l.DamagedRanges()[0]
		from := max(d.From, l.StartOffset())
		epoch := l.EpochAt(from)
		hasCopy := func(id int32) bool { return findBatch(w.node(id).segmentFiles(partitionDir), from, epoch) != nil }
		awaitsOperator := func(r partition.DamagedRange) bool {
			return r.From == from && r.Blocker == partition.RepairAwaitsOperator
		}
		if !slices.ContainsFunc(n.replicas.DamagedRanges(l), awaitsOperator) || slices.ContainsFunc(w.partitionState().Replicas, hasCopy) {
			continue
		}
		n.restoreBatch(d, findBatch(w.beforeRot, from, epoch))
	}
}

// restoreBatch puts back the batch that the front of a damaged range held. A held log accepts no repair that might be from another
// history, so its hold is lifted meanwhile.
func (n *node) restoreBatch(d logstore.DamagedRange, batch []byte) {
	l := n.replica().Log()
	fork := l.Fork()
	liftErr := l.EndFork()
	_, repairErr := l.Repair(d, batch, l.Compacted())
	var holdErr error
	if fork != nil {
		holdErr = l.MarkForked(*fork)
	}
	if err := errors.Join(liftErr, repairErr, holdErr); err != nil {
		n.w.fail("node %d: restore offset %d: %v", n.id, d.From, err)
	}
}

// segmentFiles returns the content of the segment files in a directory and below it.
func (n *node) segmentFiles(dir string) [][]byte {
	return n.segmentFilesIn(dir, func(string) bool { return true })
}

// segmentFilesIn is segmentFiles for some of the subdirectories.
func (n *node) segmentFilesIn(dir string, enter func(subdirectory string) bool) (files [][]byte) {
	entries, _ := n.disk.ReadDir(dir) // a node may have no replica
	for _, e := range entries {
		name := path.Join(dir, e.Name())
		if e.IsDir() && enter(name) {
			files = append(files, n.segmentFilesIn(name, enter)...)
		}
		if !strings.HasSuffix(name, ".log") {
			continue
		}
		f, err := n.disk.Open(name)
		if err != nil {
			n.w.fail("open %s: %v", name, err)
		}
		content, err := io.ReadAll(io.NewSectionReader(f, 0, math.MaxInt64))
		if err := errors.Join(err, f.Close()); err != nil {
			n.w.fail("read %s: %v", name, err)
		}
		files = append(files, content)
	}
	return files
}

// findBatch returns an intact batch that holds an offset. It finds batches by their lengths, which never rot.
func findBatch(files [][]byte, offset int64, epoch int32) []byte {
	for _, b := range files {
		for len(b) >= record.HeaderSize {
			h, err := record.NextBatch(b)
			if err == nil && h.LeaderEpoch == epoch && h.BaseOffset <= offset && offset < h.EndOffset() {
				return b[:h.Size()]
			}
			b = b[min(len(b), record.LogOverhead+int(binary.BigEndian.Uint32(b[8:]))):]
		}
	}
	return nil
}

// betweenDamagedHeaders reports whether a segment has a damaged batch on each side of an offset whose header does not lead to the next.
func betweenDamagedHeaders(b []byte, offset int64) bool {
	var before, after bool
	for len(b) >= record.HeaderSize {
		h, err := record.NextBatch(b)
		b = b[min(int64(len(b)), max(h.Size(), record.HeaderSize)):]
		leadsToNext := h.Magic == record.CurrentMagic && len(b) >= record.HeaderSize && int64(binary.BigEndian.Uint64(b)) == h.EndOffset()
		if err != nil && !leadsToNext {
			before = before || h.BaseOffset < offset
			after = after || h.BaseOffset > offset
		}
	}
	return before && after
}

// checkGivenUp checks that no replica has an intact copy of a range that is given up (R2).
func (w *World) checkGivenUp(r *metadata.LostRange) {
	w.count("range given up")
	for _, id := range w.partitionState().Replicas {
		n := w.node(id)
		for offset := max(r.From, w.tier.deleted); offset < r.End; offset++ {
			files := slices.DeleteFunc(n.segmentFiles(partitionDir), func(b []byte) bool { return betweenDamagedHeaders(b, offset) })
			if len(findBatch(files, offset, r.Epoch)) > record.HeaderSize {
				w.fail("R2: offset %d of epoch %d is given up, but node %d has it", offset, r.Epoch, id)
			}
		}
	}
}

// givenUp reports whether the metadata has a record as lost.
func (w *World) givenUp(offset int64, epoch int32) bool {
	return slices.ContainsFunc(w.partitionState().Lost, func(r metadata.LostRange) bool {
		return r.Epoch == epoch && r.From <= offset && offset < r.End
	})
}

// withoutGivenUp empties the entries of a log from an offset on that were given up. A copy that was in flight then may have survived.
func (w *World) withoutGivenUp(entries []entry, from int64) []entry {
	for i, e := range entries {
		if w.givenUp(from+int64(i), e.epoch) {
			entries[i].recordID = -1
		}
	}
	return entries
}
