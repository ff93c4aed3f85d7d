package logstore

import (
	"errors"
	"time"

	"cordwood/logstore/record"
)

// A producer expires by the local append time of its last batch, because the timestamps of a backfill are old from the start. But a replica
// that copies a log appends all of it now, and would remember every producer that the log has ever had. So each log keeps an offset below
// which every batch was appended more than the expiration ago, and a leader passes it to its followers.
//
// The offset rises to the end of an expired producer's last batch or marker: all earlier batches are older still. It never depends on the
// producers that remain. Their newest batches say nothing of their earlier ones, and a follower may have only those.

// producerSweep is the longest interval at which idle producers are dropped.
const producerSweep = 10 * time.Minute

// ProducersExpiredBelow returns an offset below which every batch is older than the expiration of producers. It is 0 while the producer
// state is damaged.
func (l *Log) ProducersExpiredBelow() int64 {
	if l.CheckProducerState() != nil {
		return 0
	}
	return l.expiredProducersEnd.Load()
}

// ExpireProducersBelow adopts the ProducersExpiredBelow of the leader, whose log this one matches up to its high watermark.
func (l *Log) ExpireProducersBelow(offset int64) {
	if min(offset, l.hw.Load()) <= l.expiredProducersEnd.Load() || l.config.Load().ProducerExpirationMS <= 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forgetProducersBelow(offset)
}

// forgetProducersBelow raises expiredProducersEnd, and drops the producers that have nothing from there on. The caller holds mu.
func (l *Log) forgetProducersBelow(offset int64) {
	if l.CheckProducerState() == nil {
		offset = min(offset, l.hw.Load())
		if offset > l.expiredProducersEnd.Load() {
			l.expiredProducersEnd.Store(offset)
			l.markChanged()
		}
		l.producers.removeBelow(l.expiredProducersEnd.Load())
	}
	l.countProducers()
}

// forgetRebuiltProducers drops the expired producers that a rebuild of the state has read again from a snapshot or from batches. They
// would otherwise count against the node's limits until the next sweep. It needs no clock, because it expires no further producer. A
// transactional one stays until that sweep if its snapshot lies above expiredProducersEnd. The caller holds mu, or the log is not open yet.
func (l *Log) forgetRebuiltProducers() { l.forgetProducersBelow(l.expiredProducersEnd.Load()) }

func (l *Log) expireProducers(cfg *LogConfig, now, retentionNow time.Time) {
	if cfg.ProducerExpirationMS <= 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.producers.byID) == 0 || now.Sub(l.lastProducerSweep) < cfg.producerSweepInterval() {
		return
	}
	l.lastProducerSweep = now
	remove := l.producers.removeIdle // a checked time may be far behind append times that are right
	if l.dir.opt.Clock == nil {
		remove = l.producers.expire
	}
	l.forgetProducersBelow(remove(retentionNow.UnixMilli(), cfg.ProducerExpirationMS))
}

// expire is removeIdle for a clock that nothing checks. An append time after now means that the clock was set back, and counts as now.
func (s *producers) expire(now, after int64) (oldBelow int64) {
	for _, p := range s.byID {
		p.appendedAt = min(p.appendedAt, now)
	}
	return s.removeIdle(now, after)
}

// removeIdle removes producers without an open transaction whose newest batch was appended more than after milliseconds before now. It
// returns the greatest offset that one of them is known to have reached.
func (s *producers) removeIdle(now, after int64) (oldBelow int64) {
	s.removeClosed(func(p *producer) bool {
		idle := now-p.appendedAt > after
		if idle {
			oldBelow = max(oldBelow, p.knownEnd())
		}
		return idle
	})
	return oldBelow
}

// removeBelow removes producers without an open transaction whose batches and markers all lie below an offset.
func (s *producers) removeBelow(offset int64) {
	s.removeClosed(func(p *producer) bool { return p.end <= offset })
}

func (s *producers) removeClosed(expired func(*producer) bool) {
	for id, p := range s.byID {
		if p.txnFirst < 0 && expired(p) {
			delete(s.byID, id)
		}
	}
	if len(s.byID) == 0 {
		s.byID = nil
	}
}

// knownEnd returns the end of the newest batch or marker whose offset is known, or 0.
func (p *producer) knownEnd() int64 {
	if p.endIsExact {
		return p.end
	}
	if n := len(p.batches); n > 0 {
		return p.batches[n-1].lastOffset + 1
	}
	return 0
}

// checkpointProducerExpiry is storeProducerExpiry for a caller without locks. It takes none if the state file is current.
func (l *Log) checkpointProducerExpiry() error {
	if l.expiredProducersEnd.Load() <= l.state.Load().expiredProducersEnd {
		return nil
	}
	l.maintenanceMu.Lock()
	defer l.maintenanceMu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	return l.storeProducerExpiry()
}

// storeProducerExpiry lets the offset outlast a restart, after which no snapshot has the producers that it came from. It stores at most the
// checkpointed high watermark: any release that truncates below that rewrites the state file first. The caller holds maintenanceMu.
func (l *Log) storeProducerExpiry() error {
	state := *l.state.Load()
	offset := min(l.expiredProducersEnd.Load(), l.durableState().hw)
	if offset <= state.expiredProducersEnd {
		return nil
	}
	state.expiredProducersEnd = offset
	if err := l.writeState(state); errors.Is(err, record.ErrDirOffline) { // a full disk leaves it to a later call
		return err
	}
	return nil
}

// lowerProducerExpiry must precede the removal of the records from end on, because new batches will take their offsets. The caller holds
// maintenanceMu and mu, or the log is not open yet.
func (l *Log) lowerProducerExpiry(end int64) error {
	l.expiredProducersEnd.Store(min(l.expiredProducersEnd.Load(), end))
	state := *l.state.Load()
	if state.expiredProducersEnd <= end {
		return nil
	}
	state.expiredProducersEnd = end
	return l.writeState(state)
}
