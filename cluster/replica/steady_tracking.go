package replica

import (
	"slices"
	"time"

	"cordwood/cluster/replica/internal/steady"
	"cordwood/fsm/metadata"
)

// takeoverWindow is how soon after its election a leader must get a batch for the partition to count as in use during the change.
const takeoverWindow = 30 * time.Second

// activeTracker returns the partition's steady.Tracker for a batch that arrived at the time at. The caller holds mu and leads.
func (p *Partition) activeTracker(at time.Time) *steady.Tracker {
	if p.acks == nil {
		p.acks = &ackTracker{steady: steady.NewTracker(p.me, at), epoch: -1}
	}
	a := p.acks
	if a.steady.Activate() {
		p.node.collectWaits(p)
	}
	if epoch := p.leader.Epoch(); epoch != a.epoch {
		otherLeaderBefore := epoch != a.epoch+1
		if otherLeaderBefore && at.Sub(p.leader.Since()) < takeoverWindow {
			a.steady.TookOver()
		}
		a.epoch = epoch
	}
	return &a.steady
}

// leaderView implements steady.Replicas. Its user holds mu. Batches are pending only at a leader, so only there are its methods called.
type leaderView struct{ p *Partition }

func commitRule(rule steady.Rule) metadata.CommitRule {
	if rule == steady.Quorum {
		return metadata.RuleQuorum
	}
	return metadata.RuleISR
}

func (v leaderView) Awaited(rule steady.Rule, offset int64) []int32 {
	return v.p.leader.Awaited(commitRule(rule), offset, v.p.log)
}

func (v leaderView) Accepts(rule steady.Rule) bool {
	p := v.p
	p.refreshLastFetch(p.leader)
	if rule == steady.Leader {
		return !p.leader.RejectsAllWrites(p.node.now())
	}
	return p.leader.WouldAccept(commitRule(rule), p.node.brokers(), p.node.now())
}

func (v leaderView) Absent() []int32 {
	rec := v.p.leader.Record()
	return slices.DeleteFunc(slices.Clone(rec.Replicas), func(id int32) bool { return slices.Contains(rec.ISR, id) })
}

// longestWaits is a wait in seconds under each rule.
type longestWaits [steady.Rules]float64

// includeWaiting raises l to the waits that go on in p. The caller holds p.mu.
func (l *longestWaits) includeWaiting(p *Partition, now time.Time) {
	for rule := range steady.Rules {
		l[rule] = max(l[rule], p.acks.steady.Waiting(rule, now).Seconds())
	}
}

// collectWaits moves the measurements of an active tracker into sum, and reports whether it is still active.
func (p *Partition) collectWaits(sum *steady.Stats, longest *longestWaits) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.node.now()
	longest.includeWaiting(p, now)
	active := p.acks.steady.Collect(now, leaderView{p}, sum)
	if !active && p.acks.first == p.acks.tail {
		p.acks.reset() // frees the ring
	}
	return active
}

// peekWaits adds the measurements that collectWaits has not taken yet.
func (p *Partition) peekWaits(sum *steady.Stats, waiting *longestWaits) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.node.now()
	waiting.includeWaiting(p, now)
	p.acks.steady.Peek(now, leaderView{p}, sum)
}
