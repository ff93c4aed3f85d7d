package sim

import (
	"fmt"
	"slices"
	"time"

	"cordwood/fsm/metadata"
	"cordwood/logstore/vfs"
)

var sprintf = fmt.Sprintf

// healRounds is the limit for a healed cluster to become complete again.
const healRounds = 400

// heal ends all faults, though a minority of nodes may stay down. Then the partition must be led, everything committed, all
// logs equal and all replicas certified within healRounds.
func (w *World) heal() {
	dead := w.endFaults()
	if w.rollbacks.forked {
		w.healForked()
		return
	}
	for round := 0; ; round++ {
		w.runHealthy(dead)
		if w.healed() && w.tierSettled() && w.scrubbed() {
			switch {
			case w.Profile.Compact:
				w.compareValues()
				w.compactHealed(dead)
			case w.Profile.Groups:
				w.settleGroups(dead)
			case w.Profile.imports:
				w.finishImport(dead)
			case w.Profile.tiered:
				w.compareTiered()
			default:
				w.compareLogs()
			}
			w.count("healed")
			return
		}
		if round > healRounds {
			w.fail("no progress after %d rounds, nodes %v down:\n%s", round, dead, w)
		}
	}
}

// endFaults stops injecting faults and returns the nodes that stay down.
func (w *World) endFaults() (dead []int32) {
	w.endRandomFaults()
	return w.leaveDown()
}

// endRandomFaults stops injecting faults, and empties the network.
func (w *World) endRandomFaults() {
	w.healing, w.blocked = true, nil
	for len(w.net) > 0 { // messages in flight arrive or get lost
		if m := w.net[0]; m.cmd != nil && w.rng.IntN(2) == 0 {
			w.deliver(0)
			continue
		}
		w.dropMessage(0)
	}
	w.check()
}

// runHealthy lets every node but the dead ones work for a moment without faults.
func (w *World) runHealthy(dead []int32) {
	w.now = w.now.Add(300 * time.Millisecond)
	for _, n := range w.nodes {
		if slices.Contains(dead, n.id) && !w.offlineUnsafe() {
			w.fence(n)
			continue
		}
		if !n.up() {
			n.start()
		}
		if err := n.fault.SetRules(); err != nil {
			w.fail("rules: %v", err)
		}
		n.disk.SetCapacity(0)
		n.dir.Tick(w.now)
		n.replay(len(w.images))
		w.unfence(n)
		if n.up() {
			w.sendFetches(n)
		}
		w.drain()
		if n.up() {
			n.flush()
		}
		n.download()
		n.repair()
		n.tick()
		n.runCoordinator()
		w.check()
	}
	w.reconcile()
	w.drain()
}

// drain delivers messages, also those that they cause, up to a limit.
func (w *World) drain() {
	for k := 0; k < 60 && len(w.net) > 0; k++ {
		w.deliver(0)
		w.check()
	}
}

// leaveDown crashes up to a minority of the replicas forever, in some schedules, if the partition can be led safely without
// them.
func (w *World) leaveDown() (dead []int32) {
	p := w.partitionState()
	if w.Profile.Scripted || w.Profile.rollbacks {
		return nil
	}
	if w.rng.IntN(3) > 0 || p.Change() != metadata.NoChange || p.Rule != metadata.RuleQuorum || w.Profile.damagesDisks() {
		return nil
	}
	forgot := slices.ContainsFunc(w.nodes, func(n *node) bool { return n.lostUnsynced || n.hasOlderDisk })
	neededCopies := max(int(p.MinISR), int(w.image().TopicByID(w.id.Topic).MinAcks()))
	if w.countUntrusted(p) > 0 || forgot || neededCopies > len(p.Replicas)/2+1 {
		return nil
	}
	dead = slices.Clone(p.Replicas)
	w.rng.Shuffle(len(dead), func(i, j int) { dead[i], dead[j] = dead[j], dead[i] })
	dead = dead[:(len(p.Replicas)-1)/2]
	for _, id := range dead {
		if w.node(id).up() {
			w.node(id).crash(vfs.CrashKeep)
		}
	}
	w.count("healed without a minority")
	w.note("nodes %v stay down", dead)
	return dead
}

// healed reports whether the running nodes have nothing left to do.
func (w *World) healed() bool {
	p := w.partitionState()
	if p.Leader == metadata.NoNode || len(w.net) > 0 {
		return false
	}
	if p.Change() != metadata.NoChange {
		return false
	}
	lead := w.node(p.Leader).replica()
	if lead == nil || lead.Leader() == nil {
		return false
	}
	l := lead.Log()
	for _, id := range p.Replicas {
		n := w.node(id)
		if !n.up() {
			continue
		}
		q := n.replica()
		if q == nil || len(q.Log().DamagedRanges()) > 0 || q.Record() != p || !slices.Contains(p.ISR, id) ||
			q.Log().EndOffset() != l.EndOffset() || q.Log().HighWatermark() != l.EndOffset() {
			return false
		}
		if !metadata.Trusted(p, id, w.image().Broker) {
			return false
		}
	}
	return true
}

// scrubbed scrubs every log where bits may rot. It returns false if some log awaits a repair.
func (w *World) scrubbed() bool {
	intact := true
	for _, n := range w.nodes {
		if w.Profile.damagesDisks() && !n.scrub() {
			intact = false
		}
	}
	return intact
}

// compareLogs checks at the end that all logs match (I4) and their epochs never fall (I5), and that no acknowledged record is lost.
func (w *World) compareLogs() {
	p := w.partitionState()
	l := w.node(p.Leader).replica().Log()
	start := l.StartOffset()
	want, err := readEntries(l, start, l.EndOffset())
	if err != nil {
		w.fail("node %d cannot read its log: %v", p.Leader, err)
	}
	for _, id := range p.Replicas {
		n := w.node(id)
		if !n.up() {
			continue
		}
		from := max(start, n.replica().Log().StartOffset())
		have, err := readEntries(n.replica().Log(), from, l.EndOffset())
		if err != nil {
			w.fail("node %d cannot read its log: %v", id, err)
		}
		if !slices.Equal(w.withoutGivenUp(have, from), w.withoutGivenUp(want, start)[from-start:]) {
			w.fail("I4: node %d has %v, leader %d has %v", id, have, p.Leader, want[from-start:])
		}
	}
	seen := map[int]bool{}
	for i, e := range want {
		if i > 0 && e.epoch < want[i-1].epoch {
			w.fail("I5: epoch %d follows %d at %d", e.epoch, want[i-1].epoch, start+int64(i))
		}
		if e.recordID >= 0 && seen[e.recordID] {
			w.fail("record %d is there twice", e.recordID)
		}
		seen[e.recordID] = true
	}
	for off, recordID := range w.shadow.acked {
		if off >= start && !w.givenUp(off, l.EpochAt(off)) && (off >= start+int64(len(want)) || want[off-start].recordID != recordID) {
			w.fail("acknowledged record %d at %d is lost", recordID, off)
		}
	}
}
