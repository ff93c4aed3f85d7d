package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cordwood/cluster/loop"
	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore"
	"cordwood/logstore/record"
)

const (
	// yieldAfter is how long a leader tries to repair a range before it lets another replica lead.
	yieldAfter = 2 * time.Second
	// fencedDonorGrace is how long the proactive recovery policy waits for a fenced replica. Nodes that restart together are unfenced one
	// after the other.
	fencedDonorGrace = time.Minute
)

// blockedRange is why a damaged range was not repaired.
type blockedRange struct {
	blocker partition.RepairBlocker
	detail  string
	since   time.Time // of the first failed attempt
	lostEnd int64     // up to which that attempt has proved that there is no intact copy; 0 if it has not
}

// block records why a range is not repaired.
func (a *repairAttempt) block(d logstore.DamagedRange, blocker partition.RepairBlocker, detail string) {
	b := a.blocked[d.From]
	b.blocker, b.detail = blocker, detail
	b.since = a.m.now().Add(-a.blockedFor(d))
	a.blocked[d.From] = b
	if blocker != partition.RepairPending && blocker != a.previous.blocked[d.From].blocker {
		a.p.logger().Warn("cannot repair a damaged range yet", "from", d.From, "end", d.End, "awaits", blocker, "detail", detail)
	}
}

func (a *repairAttempt) blockedFor(d logstore.DamagedRange) time.Duration {
	if b, ok := a.previous.blocked[d.From]; ok {
		return a.m.now().Sub(b.since)
	}
	return 0
}

// leads reports whether the metadata names this process as the leader. The damage may keep it from serving.
func (a *repairAttempt) leads() bool {
	return a.rec.Leader == a.p.me && a.rec.LeaderBrokerEpoch == a.p.be
}

// handleNoCopy decides what becomes of a range whose front no donor has supplied.
func (a *repairAttempt) handleNoCopy(ctx context.Context, d logstore.DamagedRange, round *partition.RepairRound) {
	brokers := a.m.brokers()
	forced := a.previous.forced
	if a.leads() && forced.From < d.End && d.From < forced.End && !round.Has(partition.CopyIntact) {
		a.forced = true
		a.proposeLoss(d, round.Request, round.MissingEnd())
		return
	}
	silent := round.Silent(a.p.me)
	inGrace := len(silent) > 0 && a.blockedFor(d) < fencedDonorGrace
	switch {
	case round.Has(partition.CopyUnsupported):
		a.block(d, partition.RepairAwaitsUpgrade, "a replica's node runs an earlier version")
		a.yield(ctx, d, round)
	case round.Has(partition.CopyIntact):
		a.block(d, partition.RepairAwaitsReplicas, "the intact copy is compacted differently, and does not fit yet")
		a.yield(ctx, d, round)
	case !round.ProvesLoss(a.rec, a.p.me, brokers) || inGrace:
		a.block(d, partition.RepairAwaitsReplicas, fmt.Sprintf("the copy of %s is unknown", donorName(silent[0])))
	case a.leads() && round.IsUncommitted(a.rec, a.p.me, brokers, a.p.log):
		a.block(d, partition.RepairPending, "they are not committed, so another replica will lead without them")
		if a.blockedFor(d) >= yieldAfter {
			a.m.reportDamage(a.p, d.Error())
		}
	default:
		a.handleLoss(d, round)
	}
}

// handleLoss gives up a range without an intact copy, if no operator has to decide.
func (a *repairAttempt) handleLoss(d logstore.DamagedRange, round *partition.RepairRound) {
	before, end := a.previous.blocked[d.From], round.MissingEnd()
	a.blocked[d.From] = blockedRange{lostEnd: end}
	if a.m.image().Level() < metadata.RepairLevel {
		a.block(d, partition.RepairAwaitsUpgrade, "no replica has an intact copy, and giving them up needs a higher metadata level")
		return
	}
	why, err := a.needsOperator(d, before)
	switch {
	case err != nil:
		a.stored(d, err)
	case why != "":
		a.block(d, partition.RepairAwaitsOperator, why)
	case !a.leads():
		a.block(d, partition.RepairAwaitsReplicas, "only the leader can give them up")
	case before.lostEnd != end: // one round is no snapshot: a copy may have moved between two of its responses
		a.block(d, partition.RepairPending, "")
	default:
		a.proposeLoss(d, round.Request, end)
	}
}

// needsOperator returns why giving up a range could do more harm than losing its records; empty if it cannot.
func (a *repairAttempt) needsOperator(d logstore.DamagedRange, before blockedRange) (why string, err error) {
	const transactional = "the partition has had transactions"
	cfg := a.p.log.Config()
	switch {
	case a.rec.Recovery == metadata.RecoverManual:
		return "the topic's recovery policy is manual", nil
	case cfg.Internal:
		return "the topic is internal", nil
	case cfg.Compact || d.From < a.p.log.Compacted().Whole:
		return "the topic is compacted", nil
	case d.Unreadable:
		return "the disk may yet return them", nil
	case before.detail == transactional: // the search may read a whole segment
		return transactional, nil
	}
	found, err := a.p.log.MayHoldTransactions(d)
	if found {
		return transactional, nil
	}
	return "", err
}

func (a *repairAttempt) proposeLoss(d logstore.DamagedRange, q partition.RepairRequest, end int64) {
	a.lost = append(a.lost, metadata.LostRange{From: q.From, End: end, Epoch: q.Epoch})
	a.block(d, partition.RepairPending, "they are being given up")
}

// yield transfers the leadership to a replica that may be able to serve a range.
func (a *repairAttempt) yield(ctx context.Context, d logstore.DamagedRange, round *partition.RepairRound) {
	to, ok := round.Successor(a.rec, a.p.me, a.m.brokers())
	if !ok || !a.leads() || a.yielded || a.blockedFor(d) < yieldAfter || a.m.opt.Yield == nil {
		return
	}
	a.yielded = true
	err := a.m.opt.Yield(ctx, a.p.id, to)
	a.p.logger().Info("transferring leadership because of a damaged range", "to", to, "err", err)
}

// giveUp covers the front of a range that the metadata has as lost.
func (p *Partition) giveUp(d logstore.DamagedRange, end int64) error {
	if err := p.log.GiveUp(d, end); err != nil {
		return err
	}
	p.logger().Error("gave up a damaged range: its records are lost", "from", d.From, "end", end)
	p.node.orphansFound()
	return nil
}

// failUncommittedAcks keeps the commit of an empty batch from acknowledging the records that it has replaced.
func (p *Partition) failUncommittedAcks(d logstore.DamagedRange) {
	p.writeMu.Lock() // a retry that has passed checkNotLost registers its acknowledgement first
	defer p.writeMu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leader != nil && d.End > p.leader.HighWatermark() {
		p.waits.Fail(partition.ErrNotLeader, finish)
	}
}

// checkNotLost keeps the retry of a batch that was given up from being confirmed as a duplicate.
func (p *Partition) checkNotLost(duplicate logstore.AppendInfo) error {
	rec := p.node.record(p.id)
	if rec == nil {
		return nil
	}
	q := partition.RepairRequest{From: duplicate.Base, End: duplicate.Last + 1, Epoch: p.log.EpochAt(duplicate.Base)}
	if _, lost := partition.GivenUpUntil(rec, q); lost {
		return fmt.Errorf("%w: the batch was appended at offset %d, and lost to disk damage", record.ErrOutOfOrder, duplicate.Base)
	}
	return nil
}

// giveUpPoll is how often GiveUp checks its progress.
const giveUpPoll = 20 * time.Millisecond

// GiveUp gives up the damaged ranges of a leader that overlap [from, end), as an operator has decided. Whatever a replica can still
// supply is repaired instead. It returns the ranges that were lost meanwhile, also with an error.
func (m *Manager) GiveUp(ctx context.Context, id record.PartitionID, from, end int64) (lost []metadata.LostRange, err error) {
	p, first := m.find(id), m.record(id)
	if p == nil || first == nil {
		return nil, partition.ErrNotLeader
	}
	if level := m.image().Level(); level < metadata.RepairLevel {
		return nil, fmt.Errorf("%w: giving up needs metadata level %d, and the cluster is at %d: run cordwood cluster upgrade",
			metadata.ErrInvalidRequest, metadata.RepairLevel, level)
	}
	defer m.forceLoss(p, metadata.LostRange{})
	for {
		damaged, found := p.log.FirstDamaged(from)
		rec := m.record(id)
		if rec == nil || rec.Leader != p.me {
			return lost, partition.ErrNotLeader
		}
		lost = slices.DeleteFunc(slices.Clone(rec.Lost), func(r metadata.LostRange) bool { return slices.Contains(first.Lost, r) })
		if !found || damaged >= end {
			return lost, nil
		}
		m.forceLoss(p, metadata.LostRange{From: from, End: end})
		if !loop.Sleep(ctx, giveUpPoll) {
			return lost, errors.Join(partition.ErrTimedOut, ctx.Err())
		}
	}
}
