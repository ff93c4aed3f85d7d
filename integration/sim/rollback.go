package sim

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"slices"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/fsm/rejoin"
	"cordwood/logstore"
	"cordwood/logstore/vfs"
)

// In a schedule of rollbacks, an operator copies all disks, and later brings back the copies of a minority, a majority or all nodes. A
// majority takes the metadata back with it. The other nodes are frozen with the lost history until they start, and rejoin.Decide says what
// becomes of them. Raft is a model: each history has one term after the copies. A schedule has at most one fork, and from then on
// rollback_invariants.go takes the place of the shadow, which knows only one history.

// The actions of rollbacks.
const (
	nextPhase  Action = "next phase"  // the disks are copied, then they go back, then the frozen nodes may return
	converge   Action = "converge"    // the nodes work until a few more records are committed
	failOver   Action = "fail over"   // the leader is fenced for a moment
	flipFlop   Action = "flip-flop"   // an operator elects another node, and then the former leader, which has missed that
	restartAll Action = "restart all" // all nodes restart
)

const rollbacksName = "rollbacks"

func rollbacksProfile() Profile {
	return Profile{Name: rollbacksName, Nodes: 3, Replicas: 3, Steps: 250, rollbacks: true,
		Expect: []string{"minority restored", "majority restored", "majority rolled back in place", "all restored", "rejoined with a fork",
			"fork unknown", "returned without a fork", "quarantined", "missing reported", "forked log elected", "kept in a stray directory",
			"placeholder", "cleaned", "uploaded", "range repaired", "transaction ended", "power loss", "move finished", "healed"}}
}

// drawRollbacks crosses rollbacks with a random set of other features and faults.
func drawRollbacks(p Profile, rng *rand.Rand) Profile {
	p.Weights = baseWeightsWith(map[Action]int{nextPhase: 30, converge: 70, progress: 40, failOver: pick(rng, 15, 40),
		straggle: pick(rng, 0, 20),
		outage:   pick(rng, 0, 15, 40), flipFlop: pick(rng, 0, 0, 20), restartAll: pick(rng, 0, 15), Start: 60, Election: 6, Fence: 6, Kill: 5,
		Stop: 2, Checkpoint: 30})
	switch rng.IntN(5) {
	case 0:
		p.Compact = true
		p.Weights[Clean] = 80
	case 1, 2:
		p.tiered = true
		maps.Copy(p.Weights, map[Action]int{upload: 30, download: 30, retain: 30})
	}
	if !p.Compact {
		p.Weights[RaiseStart] = pick(rng, 0, 100)
	}
	if !p.tiered {
		p.Weights[rotAndRepair] = pick(rng, 0, 150)
	}
	if rng.IntN(4) == 0 {
		p.Nodes = 4
		p.Weights[Move] = 25
	}
	p.Weights[Power] = pick(rng, 0, 6)
	return p
}

// rollbacks is the state of such a schedule.
type rollbacks struct {
	copies *diskCopies // nil: none yet
	forked bool        // a majority has gone back
	thawed bool        // the frozen nodes may start

	// lost and present are the raft terms of the two histories.
	lost, present rejoin.History
	lostEpoch     int32 // the last leader epoch of the lost history
	lossEpoch     int32 // of the copies
	adopted       bool  // a node has registered with an adopted directory

	ledger
}

// diskCopies is the cluster at one moment.
type diskCopies struct {
	metadata      []byte
	image         *metadata.Image
	index         uint64
	disks         []*vfs.Mem // by node id - 1
	boots         []int
	committed     map[int64]diskRecord
	everCommitted map[diskRecord]bool
	reportedFrom  int64 // see ledger
}

// staleDisk is what the restore check will find at a node's next start.
type staleDisk struct {
	rollback rejoin.Rollback // what its peers know
	adopt    bool
	frozen   bool // it has the lost history
}

func (w *World) awaitsRestoreCheck() bool {
	return slices.ContainsFunc(w.nodes, func(n *node) bool { return n.stale != nil || n.hasOlderDisk })
}

func (w *World) stepRollbacks(a Action) {
	switch a {
	case nextPhase:
		w.nextPhase()
	case converge:
		w.converge()
	case flipFlop:
		w.flipFlop()
	case failOver:
		if leader := w.partitionState().Leader; leader != metadata.NoNode {
			w.fence(w.node(leader))
		}
	case restartAll:
		for _, n := range w.nodes {
			if n.up() {
				n.crash(pick(w.rng, vfs.CrashKeep, vfs.CrashLose))
			}
		}
		w.startAll()
	}
}

func (w *World) converge() {
	for range 3 {
		w.progress()
	}
	for _, n := range w.nodes {
		n.checkpoint()
	}
}

func (w *World) flipFlop() {
	former, other := w.currentLeader(), w.randomNode()
	if former == nil || former == other {
		return
	}
	w.tier.straggler = other.id
	w.fence(other)
	w.converge()
	if w.Profile.Weights[RaiseStart] > 0 {
		w.raiseStart(former)
	}
	w.electSoleSurvivor(other)
	w.tier.straggler = former.id
	w.converge()
	w.electSoleSurvivor(former)
}

// allowFrozenStarts lets the frozen nodes start. Sometimes one is elected before it has met a leader.
func (w *World) allowFrozenStarts() {
	w.rollbacks.thawed = true
	for _, n := range w.nodes {
		if !n.up() && w.chance(40) {
			n.start()
			w.electSoleSurvivor(n)
		}
	}
}

func (w *World) nextPhase() {
	r := &w.rollbacks
	switch {
	case r.forked:
		w.allowFrozenStarts()
	case w.awaitsRestoreCheck():
	case r.copies == nil:
		w.copyAllDisks()
	case !maps.Equal(r.committed, r.copies.committed) || w.chance(20): // mostly once there is something to lose
		w.rollBackNodes()
	}
}

// startAll starts the nodes that may, and fences the others.
func (w *World) startAll() {
	for _, n := range w.nodes {
		if !n.up() {
			w.fence(n)
			n.start()
		}
	}
}

// missesDispute reports whether a node has yet to learn that a log of another history was elected. Until then it would repair damage with
// the winner's records, a limit that docs/develop/specification/recovery.md states.
func (n *node) missesDispute() bool {
	disputed := n.w.partitionState().Disputed
	return disputed != nil && n.replica().Log().AppliedLoss() < disputed.Before
}

// staysFrozen reports whether a node may not start yet.
func (n *node) staysFrozen() bool {
	return n.stale != nil && n.stale.frozen && !n.w.rollbacks.thawed && !n.w.healing
}

func (w *World) copyAllDisks() {
	r := &w.rollbacks
	var snapshot bytes.Buffer
	if err := w.state.Encode(&snapshot); err != nil {
		w.fail("snapshot: %v", err)
	}
	r.copies = &diskCopies{metadata: snapshot.Bytes(), image: w.image(), index: w.index, committed: maps.Clone(r.committed),
		everCommitted: maps.Clone(r.everCommitted), reportedFrom: r.reportedFrom}
	for _, n := range w.nodes {
		r.copies.disks = append(r.copies.disks, n.disk.Crash(vfs.CrashKeep, 1))
		r.copies.boots = append(r.copies.boots, n.bootCount)
	}
	w.note("all disks are copied: %s", w.describePartition())
}

// rollBackNodes brings back the copies of some nodes: as new files, which a node notices, or in place.
func (w *World) rollBackNodes() {
	nodes := slices.Clone(w.nodes)
	w.rng.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	majority, inPlace := len(nodes)/2+1, w.chance(75)
	count := pick(w.rng, 1, majority, majority, majority, majority, majority, len(nodes))
	if count < majority {
		w.count("minority restored")
		nodes[0].rollBackDisk(inPlace)
		nodes[0].stale, nodes[0].hasOlderDisk = &staleDisk{rollback: rejoin.LostWrites}, true
		return
	}
	for _, n := range nodes[count:] {
		n.freeze()
	}
	for _, n := range nodes[:count] {
		n.rollBackDisk(inPlace)
		n.stale = &staleDisk{adopt: !inPlace} // nobody who knows of a rollback in place is running
	}
	switch {
	case count == len(nodes):
		w.count("all restored")
	case inPlace:
		w.count("majority rolled back in place")
	default:
		w.count("majority restored")
	}
	w.forkMetadata()
	w.rollbacks.thawed = w.chance(25)
	if w.chance(70) {
		w.startAll()
	}
}

// rollBackDisk replaces a node's disk.
func (n *node) rollBackDisk(inPlace bool) {
	w, copies := n.w, n.w.rollbacks.copies
	if n.up() {
		n.crash(vfs.CrashKeep)
	}
	w.note("node %d gets its copy back (in place: %v)", n.id, inPlace)
	w.deletions.forgetGone()
	disk := copies.disks[n.id-1]
	if inPlace {
		n.disk, n.bootCount = disk.Crash(vfs.CrashKeep, 1), copies.boots[n.id-1]
	} else {
		n.disk = disk.Copy().Crash(vfs.CrashLose, 1)
		n.bootCount++
	}
}

// freeze stops a node that keeps the lost history.
func (n *node) freeze() {
	switch {
	case !n.up():
	case n.w.chance(30):
		n.stop()
	case n.w.Profile.Weights[Power] > 0:
		n.crash(pick(n.w.rng, vfs.CrashKeep, vfs.CrashLose, vfs.CrashTear))
	default:
		n.crash(vfs.CrashKeep)
	}
	n.stale = &staleDisk{frozen: true}
}

// forkMetadata continues with the metadata of the copies. All nodes are down.
func (w *World) forkMetadata() {
	r := &w.rollbacks
	common := r.copies.index
	r.lost = rejoin.History{{Term: 1, Start: 1, First: 1, Last: w.index}}
	r.present = rejoin.History{{Term: 1, Start: 1, First: 1, Last: common}, {Term: 2, Start: common + 1, First: common + 1, Last: common + 1}}
	r.forked, r.lostEpoch = true, w.partitionState().LeaderEpoch
	r.fork(r.copies)
	state, err := metadata.DecodeState(bytes.NewReader(r.copies.metadata))
	if err != nil {
		w.fail("restore the metadata: %v", err)
	}
	state.Publish()
	w.state, w.index, w.net = state, common, nil
	w.images, w.deltas = []*metadata.Image{w.image()}, []metadata.Delta{{}}
	w.shadow.leaders, w.planned, w.tier.straggler = map[int32]int32{}, plannedChanges{}, 0
	w.clients.idempotent.leaderEpoch, r.lossEpoch = 0, w.partitionState().LossEpoch
	w.newTerm()
	w.deletions.forgetGone()
	w.note("the metadata goes back: %s", w.describePartition())
}

// checkRestore runs the restore check on an open directory. It returns false if the node has renewed the directory, and must open it again.
func (n *node) checkRestore(dir *logstore.Dir, found logstore.Inspection) bool {
	w, r, stale := n.w, &n.w.rollbacks, n.stale
	restoreFacts := rejoin.Facts{Self: rejoin.Member{NodeID: n.id}, Copied: dir.Copied(), Adopt: stale.adopt, Rollback: stale.rollback}
	for _, peer := range w.nodes {
		member := rejoin.Member{NodeID: peer.id}
		restoreFacts.Voters = append(restoreFacts.Voters, member)
		if peer == n || peer.stale != nil && peer.stale.frozen {
			continue
		}
		report := rejoin.Report{Member: member, Leads: !stale.adopt, Voters: len(w.nodes), History: r.present}
		if stale.frozen && r.lost.ForkedFrom(report.History) {
			restoreFacts.Forked = append(restoreFacts.Forked, report)
		} else {
			restoreFacts.Responses = append(restoreFacts.Responses, report)
		}
	}
	action, why := rejoin.Decide(restoreFacts)
	w.note("node %d checks its directory: action %d, %s", n.id, action, why)
	switch action {
	case rejoin.ActNone:
		if stale.frozen {
			w.count("returned without a fork")
			n.undetected = true
		}
		return true
	case rejoin.ActDistrust:
		dir.Distrust()
		r.adopted = true
		return true
	case rejoin.ActFork:
		n.markForked(found, restoreFacts.Forked)
	case rejoin.ActRejoin:
	default:
		w.fail("node %d cannot start: %s", n.id, why)
	}
	if err := dir.Renew(func() error { return nil }); err != nil {
		w.fail("node %d: renew: %v", n.id, err)
	}
	n.disk, n.stale = n.disk.Crash(vfs.CrashKeep, 1), nil
	w.fence(n) // the old directory's session has to end first
	return false
}

// markForked gives the node's log its fork, as the broker does.
func (n *node) markForked(found logstore.Inspection, forked []rejoin.Report) {
	w, r := n.w, &n.w.rollbacks
	if index, ok := r.lost.ForkIndex(forked); !ok || index != r.copies.index {
		w.fail("the histories share the indexes up to %d, but node %d finds %d", r.copies.index, n.id, index)
	}
	common := r.copies.image
	if w.chance(20) { // the node has compacted its raft log
		w.count("fork unknown")
		common = nil
	}
	w.count("rejoined with a fork")
	n.rejoinedWithFork = true
	for _, f := range found.Logs {
		fork := rejoin.ForkOf(common, f.ID, f.CheckpointedHighWatermark(), f.AppliedLoss())
		w.note("node %d has a fork: %+v, log %d to %d", n.id, fork, f.Start(), f.End())
		if err := f.MarkForked(fork); err != nil {
			w.fail("node %d: mark the fork: %v", n.id, err)
		}
		end := f.End()
		if n.mayBeTorn { // checkLedger adds what the recovery of the log leaves above it
			end = min(end, n.lastFlushed)
		}
		n.mustKeep(f.Start(), end, r.lostCommitted)
	}
}

// maybeSendPlaceholder sometimes replaces the first response of a session by a placeholder, as if other partitions had filled it.
func (w *World) maybeSendPlaceholder(f *fetch, res *partition.FetchResult) {
	opens := f.step.Request.SessionEpoch <= 0 && len(res.Answers) == 1 && res.Answers[0].Err == nil
	if !w.rollbacks.forked || w.healing || !opens || !w.chance(40) {
		return
	}
	w.count("placeholder")
	a := res.Answers[0]
	res.Release()
	res.Answers = []partition.FetchPartitionResult{{ID: a.ID, LeaderEpoch: a.LeaderEpoch, Leader: a.Leader, Origin: a.Origin,
		HighWatermark: -1, LastStableOffset: -1, LogStartOffset: -1, LogStartEpoch: -1}}
	f.gotPlaceholder = true
}

// healForked is heal after a fork. An operator follows the runbooks where the cluster waits for one.
func (w *World) healForked() {
	const operatorRounds = 25
	isDown := func(n *node) bool { return !n.up() }
	for round := 1; slices.ContainsFunc(w.nodes, isDown) || !w.healed(); round++ {
		w.runHealthy(nil)
		if round%operatorRounds == 0 {
			w.followRunbook()
		}
		if w.remoteLogHasGap() {
			w.count("remote log has a gap")
			w.checkNothingDiscarded()
			return
		}
		if round > healRounds {
			w.fail("no progress after %d rounds:\n%s", round, w)
		}
	}
	w.checkNothingDiscarded()
	w.compareForked()
	w.count("healed")
}

// remoteLogHasGap reports whether the leader has deleted local records that only the lost history has uploaded. Followers then wait
// until an operator has recovered those objects, which the model of the store cannot do.
func (w *World) remoteLogHasGap() bool {
	remote, leader := w.remote(), w.currentLeader()
	return remote != nil && leader != nil && leader.replica().Log().StartOffset() > remote.End
}

// followRunbook elects a leader if there is none, and otherwise resets the nodes with a quarantined replica.
func (w *World) followRunbook() {
	if w.partitionState().Leader == metadata.NoNode {
		w.requestUncleanElection(metadata.NoNode)
		return
	}
	w.checkNothingDiscarded()
	for _, n := range w.nodes {
		if p := n.replica(); p != nil {
			if quarantined, _ := p.Stuck(); quarantined != "" {
				w.note("an operator resets node %d", n.id)
				n.stop()
				w.fence(n)
				n.disk, n.mustKeepRecords = vfs.NewMem(w.clock), nil
			}
		}
	}
}
