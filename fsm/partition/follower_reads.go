package partition

import (
	"slices"
	"time"

	"cordwood/fsm/metadata"
)

// Consumers may fetch from a follower in their rack (KIP-392). The leader redirects them (Leader.ReadReplica), and the follower serves
// them up to its own high watermark (Follower.MayServe) or redirects them back (RedirectsToLeader). The leader's conditions imply the
// follower's, which tolerates twice the lag, so a consumer does not bounce between the two.
//
// As in Kafka, a follower does not ask why a consumer has come. Some clients repeat a Fetch at the former leader instead of moving to the
// new one, and give up if it is rejected again.

// ReadReplica returns the follower that should serve a consumer's fetch, which the leader has validated. ok is false if the leader
// serves it. maxLag bounds both the follower's silence and its lag.
func (l *Leader) ReadReplica(req *FetchRequest, q *FetchPartition, brokers Brokers, f Facts, maxLag time.Duration,
	now time.Time) (id int32, ok bool) {
	if b := brokers.Broker(l.me); b == nil || b.Rack == req.Rack || !continuesLog(q, f) {
		return metadata.NoNode, false
	}
	for i := range l.match {
		m := &l.match[i]
		switch {
		case !m.servesConsumers: // also the leader itself, and a follower that has not fetched in this epoch
		case !eligibleReadReplica(l.rec, m.id, m.brokerEpoch, req, brokers):
		case now.Sub(m.lastFetch) > maxLag:
		case m.off < f.EndOffset() && now.Sub(m.lastCaughtUp) > maxLag:
		case q.FetchOffset < m.logStart || q.FetchOffset > m.fetched:
		default:
			return m.id, true
		}
	}
	return metadata.NoNode, false
}

// eligibleReadReplica reports whether the metadata allows the leader to redirect this consumer to a replica.
func eligibleReadReplica(rec *metadata.Partition, id int32, brokerEpoch int64, req *FetchRequest, brokers Brokers) bool {
	b := brokers.Broker(id)
	if !mayServeConsumers(rec, id, brokerEpoch, brokers) || req.Rack == "" || b.Rack != req.Rack {
		return false
	}
	_, reachable := b.Listeners[req.Listener]
	return reachable
}

// mayServeConsumers reports whether the metadata allows a follower to serve consumers.
func mayServeConsumers(rec *metadata.Partition, id int32, brokerEpoch int64, brokers Brokers) bool {
	b := brokers.Broker(id)
	running := b.MayLead() && b.Epoch == brokerEpoch
	return running && slices.Contains(rec.ISR, id) && metadata.Trusted(rec, id, brokers.Broker)
}

// continuesLog reports whether a consumer's position lies in this log. Only the leader may say that it is out of range or diverges: a
// follower's log can be shorter at either end, and the consumer would reset its offset.
func continuesLog(q *FetchPartition, f Facts) bool {
	if q.FetchOffset < f.StartOffset() || q.FetchOffset > f.EndOffset() {
		return false
	}
	return q.LastFetchedEpoch < 0 || q.LastFetchedEpoch == EpochBefore(q.FetchOffset, f)
}

// Follower is the state of a follower whose log the leader has confirmed to be a prefix of its own. It ends with the leader epoch, a
// rejected fetch, a truncation or a reset, so a read is valid if the same Follower exists before and after it.
type Follower struct {
	target int64     // an offset that the leader has; the follower lags until its log ends there
	since  time.Time // when it learned of target
}

// NextFollower returns the state after a fetch response, before the follower acts on it. nil means that the log is not confirmed.
func NextFollower(s *Follower, action Action, a FollowerResponse, hasRecords bool, f Facts, now time.Time) *Follower {
	switch {
	case action == ActDrop:
		return s
	case action != ActAppend:
		return nil
	case a.HighWatermark < 0: // a placeholder: the leader has not compared the logs
		return s
	case s == nil:
		s = &Follower{}
	}
	if end := f.EndOffset(); end >= s.target {
		s.target, s.since = a.HighWatermark, now
		if hasRecords { // no further response comes until they are appended, however long the disk takes
			s.target = max(s.target, end+1)
		}
	}
	return s
}

// FollowerRead is a consumer's fetch at a follower.
type FollowerRead struct {
	Request   *FetchRequest
	Partition *FetchPartition

	Replica      int32 // the follower
	BrokerEpoch  int64
	LastResponse time.Time     // from the leader, for any partition
	MaxLag       time.Duration // as in Leader.ReadReplica
}

// MayServe reports whether the follower may serve a consumer up to its high watermark. s may be nil.
func (s *Follower) MayServe(r FollowerRead, rec *metadata.Partition, brokers Brokers, f Facts, now time.Time) bool {
	tolerance, epoch := 2*r.MaxLag, r.Partition.CurrentLeaderEpoch
	switch {
	case s == nil:
		return false
	case epoch >= 0 && epoch != rec.LeaderEpoch: // after an unsafe election the consumer's offsets may belong to another history
		return false
	case now.Sub(r.LastResponse) > tolerance:
		return false
	case f.EndOffset() < s.target && now.Sub(s.since) > tolerance:
		return false
	}
	return mayServeConsumers(rec, r.Replica, r.BrokerEpoch, brokers) && continuesLog(r.Partition, f)
}

// RedirectsToLeader reports whether a node that cannot serve a consumer names the leader as preferred read replica instead of returning
// an error, after which franz-go, older Java clients and librdkafka 2.0 stay with their read replica. rec may be nil.
//
// A consumer with stale metadata needs the error. An epoch has one leader, so one that knows the current epoch came here through a
// redirect. One that sends no epoch may have, if this node offers follower reads in its rack: nearby.
func RedirectsToLeader(rec *metadata.Partition, me, consumerEpoch int32, nearby bool) bool {
	if rec == nil || rec.Leader == metadata.NoNode || rec.Leader == me {
		return false
	}
	return consumerEpoch == rec.LeaderEpoch || consumerEpoch < 0 && nearby
}
