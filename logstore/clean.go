package logstore

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"cordwood/configs/logmsg"
	"cordwood/logstore/record"
)

// Compaction keeps the latest record of each key. A pass (clean_pass.go) reads the sealed segments, writes the retained records to
// new files, and swaps them in (swap.go). It holds no lock while it reads and writes. Offsets stay contiguous: an empty filler batch
// covers each removed range, so a compacted log is compared, replicated and recovered like any other.
//
// Replicas compact independently. logState persists each one's progress in cleaned, completeAt and tombstonesRemovedBelow.
// fsm/partition/compaction.go explains how those keep the replicas consistent.

// Compacted returns this log's compaction state.
func (l *Log) Compacted() record.Compacted {
	s := l.state.Load()
	return record.Compacted{Cleaned: max(s.cleaned, s.start), Whole: s.completeAt, Gone: s.tombstonesRemovedBelow, Applied: s.applied}
}

// clampCompactionState runs after a durable truncation to end, because records fetched from there on were not compacted here. An
// emptied log starts over. The caller holds maintenanceMu, or the log is not open yet.
func (l *Log) clampCompactionState(end int64) error {
	old := *l.state.Load()
	s := old
	s.cleaned = min(s.cleaned, end)
	s.applied = min(s.applied, end)
	if end <= s.start {
		s.cleaned, s.completeAt, s.tombstonesRemovedBelow = 0, 0, 0
		s.firstWithoutHorizon, s.firstWithHorizon, s.horizon = 0, 0, 0
		s.keptAsLast, s.cleanedAt = 0, 0
		s.applied = 0
		s.emptying = 0
	}
	if s == old {
		return nil
	}
	return l.writeState(s)
}

// SetSafePoint sets the offset below which every replica has compacted its log, and reports whether it changed. Tombstones and
// transaction markers are removed only below it: a replica with an older value could otherwise resurrect the key. It is 0 until the
// leader has reported it in the current epoch.
func (l *Log) SetSafePoint(offset int64) (changed bool) { return l.safePoint.Swap(offset) != offset }

// Inherit durably adopts the leader's compaction state before records are fetched from it.
func (l *Log) Inherit(leader record.Compacted) error {
	return l.runChange(func(c *change) error {
		s := *c.state.Load()
		s.completeAt, s.tombstonesRemovedBelow = leader.Whole, leader.Gone
		return c.writeState(s)
	})
}

// cleanFailure is a log's last compaction error and its retry state.
type cleanFailure struct {
	reason  string
	since   time.Time
	next    time.Time // of the next attempt
	backoff time.Duration
}

// Backoff after a failed pass.
const (
	minCleanBackoff = time.Minute
	maxCleanBackoff = time.Hour
)

// Uncleanable returns why the last compaction pass failed; empty if it did not.
func (l *Log) Uncleanable() string {
	if f := l.cleanFailure.Load(); f != nil {
		return f.reason
	}
	return ""
}

// cleanable returns the end of the segments that a pass may clean: sealed, committed with every transaction decided, and old enough.
// hw was read after v, and v has the outcome of each of these transactions.
func (l *Log) cleanable(v *view, hw int64, cfg *LogConfig, wall time.Time) int64 {
	end := v.start
	if hw < l.txnUnknownBelow.Load() || l.CheckProducerState() != nil {
		return end
	}
	limit := min(v.active().base, v.stable(hw))
	if damaged := l.DamagedRanges(); len(damaged) > 0 {
		limit = min(limit, damaged[0].segment)
	}
	for _, s := range v.segs[:len(v.segs)-1] {
		tooRecent := cfg.MinCompactionLagMS > 0 && s.maxTS > wall.UnixMilli()-cfg.MinCompactionLagMS
		if s.end > limit || tooRecent {
			break
		}
		end = max(end, s.end)
	}
	return end
}

// dirtyRatio returns the uncompacted fraction of the cleanable bytes, and whether a pass is due.
func (l *Log) dirtyRatio(wall time.Time) (ratio float64, due bool) {
	cfg, v, s := l.config.Load(), l.view.Load(), l.state.Load()
	from := max(s.cleaned, v.start)
	end := l.cleanable(v, l.hw.Load(), cfg, wall)
	safe := min(l.safePoint.Load(), end)
	now := wall.UnixMilli()
	maxLagApplies := cfg.MaxCompactionLagMS > 0 && cfg.MaxCompactionLagMS < now // otherwise no record can exceed the lag
	clean, dirty := v.cleanAndDirty(from, end)
	old := false
	if dirty > 0 && maxLagApplies {
		first := l.firstTimestamp(v, slices.IndexFunc(v.segs, func(seg *segment) bool { return seg.end > from && seg.size > 0 }))
		old = first != record.NoTimestamp && now-first > cfg.MaxCompactionLagMS
	}
	if dirty > 0 {
		ratio = float64(dirty) / float64(clean+dirty)
	}
	if end <= v.start {
		return 0, false // the tombstone state may refer to deleted segments
	}
	// Keep tombstone-only passes rare. Tombstones without a delete horizon wait for a regular pass, unless nothing is dirty or none
	// has run for delete.retention.ms. The others wait until the latest horizon has passed.
	tombstonePassAllowed := dirty == 0 || now-l.lastCleanAt.Load() >= cfg.DeleteRetentionMS
	horizonToSet := tombstonePassAllowed && s.firstWithoutHorizon > 0 && s.firstWithoutHorizon <= safe
	horizonPassed := s.firstWithHorizon > 0 && s.firstWithHorizon <= safe && now >= s.horizon
	lastMayGo := cfg.limitsCompactionLag() && s.keptAsLast > 0 && s.keptAsLast <= end // the config was set after the last pass
	tooSoon := s.cleanedAt > 0 && s.cleanedAt <= now && now-s.cleanedAt < cfg.tombstonePassSpacing(clean+dirty)
	tombstonesDue := (horizonToSet || horizonPassed) && !tooSoon
	return ratio, ratio > cfg.MinDirtyRatio || old || tombstonesDue || lastMayGo
}

// Every pass reads the whole log, and leaves new tombstones that call for two more. So a table that gets a few each day would be rewritten
// daily, whatever its size.
const (
	spacedLogBytes      = 16 << 20 // a smaller log is compacted as soon as a tombstone is due
	bytesPerRetention   = 4 << 20  // a larger one waits delete.retention.ms for each so many bytes
	maxTombstoneSpacing = 7 * 24 * time.Hour
)

// tombstonePassSpacing returns the milliseconds from any pass over so many bytes to one that only tombstones or markers call for.
func (c *LogConfig) tombstonePassSpacing(bytes int64) int64 {
	if bytes < spacedLogBytes {
		return 0
	}
	limit := maxTombstoneSpacing.Milliseconds()
	if c.limitsCompactionLag() {
		limit = min(limit, c.MaxCompactionLagMS)
	}
	return min(min(c.DeleteRetentionMS, limit)*(bytes/bytesPerRetention), limit)
}

// cleanAndDirty returns the bytes of the sealed segments up to the offset cleaned, and of the others up to end.
func (v *view) cleanAndDirty(cleaned, end int64) (clean, dirty int64) {
	for _, s := range v.segs[:len(v.segs)-1] {
		if s.end <= cleaned {
			clean += s.size
		} else if s.end <= end {
			dirty += s.size
		}
	}
	return clean, dirty
}

// firstTimestamp returns the max timestamp of the first batch in segment i that has one. Epoch markers have none.
func (l *Log) firstTimestamp(v *view, i int) int64 {
	h, err := l.open(v, i)
	if err != nil {
		return record.NoTimestamp
	}
	defer h.release()
	w := newWalker(h.f, 0, v.segs[i].size)
	defer w.close()
	for {
		b, _, err := w.next()
		if err != nil {
			return record.NoTimestamp
		}
		if b.MaxTimestamp != record.NoTimestamp {
			return b.MaxTimestamp
		}
	}
}

// CleanNext compacts the dirtiest eligible log (all are if eligible is nil) and returns it, or nil if none is due. throttle receives
// the bytes read or written since its last call and may block. Its error aborts the pass.
//
// A failure does not block other logs: it is logged and retried with backoff (Log.Uncleanable).
func (d *Dir) CleanNext(eligible func(*Log) bool, throttle func(bytes int) error) *Log {
	now, wall := d.now(), d.expiryTime()
	var next *Log
	maxRatio := -1.0
	for _, l := range d.compactedLogs() {
		if l.writable() != nil || l.cleaning.Load() || l.Held() {
			continue
		}
		if f := l.cleanFailure.Load(); f != nil && now.Before(f.next) {
			continue
		}
		if ratio, due := l.dirtyRatio(wall); due && ratio > maxRatio && (eligible == nil || eligible(l)) {
			next, maxRatio = l, ratio
		}
	}
	if next == nil || d.checkOnline() != nil {
		return nil
	}
	began := d.now()
	done, err := next.Clean(wall, throttle)
	d.counts.passes.Add(1)
	d.counts.before.Add(done.Before)
	d.counts.after.Add(done.After)
	attrs := []any{"topic", next.tp.topic, "partition", next.tp.partition}
	switch {
	case err == nil:
		next.cleanFailure.Store(nil)
		d.logger.Info(logmsg.LogCompacted, append(attrs, "to", done.To, "bytesBefore", done.Before, "bytesAfter", done.After,
			logmsg.TombstonesGoneBelow, next.Compacted().Gone, "took", d.now().Sub(began).Round(time.Millisecond))...)
	case errors.Is(err, errLogChanged), errors.Is(err, ErrHeld), errors.Is(err, errCompactionAborted), errors.Is(err, record.ErrClosed):
		d.logger.Debug("compaction aborted by a log change or shutdown", append(attrs, "err", err)...)
	case errors.Is(err, record.ErrDamagedRange) && next.damage.current.Load() != nil:
		d.logger.Debug("compaction waits for a repair", append(attrs, "err", err)...)
	default:
		f := &cleanFailure{reason: err.Error(), since: now, backoff: minCleanBackoff}
		if last := next.cleanFailure.Load(); last != nil {
			f.since, f.backoff = last.since, min(2*last.backoff, maxCleanBackoff)
		}
		f.next = now.Add(f.backoff)
		next.cleanFailure.Store(f)
		d.logger.Error("failed to compact a log: it grows until the error is fixed",
			append(attrs, "err", err, "retry", f.backoff, "since", f.since)...)
	}
	return next
}

// errCompactionAborted wraps an error returned by the throttle function.
var errCompactionAborted = errors.New("compaction aborted")

// CleanCounts are the compaction counters since startup.
type CleanCounts struct {
	Passes        int64 // including aborted ones
	Before, After int64 // bytes of the segments that were read, before and after
	Uncleanable   int   // logs whose last pass failed
}

type cleanCounts struct{ passes, before, after atomic.Int64 }

// CleanCounts returns the compaction counters.
func (d *Dir) CleanCounts() CleanCounts {
	c := CleanCounts{Passes: d.counts.passes.Load(), Before: d.counts.before.Load(), After: d.counts.after.Load()}
	for _, l := range d.Logs() {
		if l.cleanFailure.Load() != nil {
			c.Uncleanable++
		}
	}
	return c
}

// CleanBacklog returns the uncompacted bytes of the logs that exceed their dirty ratio. It reads no file.
func (d *Dir) CleanBacklog() (bytes int64) {
	wall := d.expiryTime()
	for _, l := range d.compactedLogs() {
		cfg, v := l.config.Load(), l.view.Load()
		clean, dirty := v.cleanAndDirty(l.Compacted().Cleaned, l.cleanable(v, l.hw.Load(), cfg, wall))
		if float64(dirty) > cfg.MinDirtyRatio*float64(clean+dirty) {
			bytes += dirty
		}
	}
	return bytes
}

// CleanResult is the result of a compaction pass.
type CleanResult struct {
	To            int64 // the log is clean up to here
	Before, After int64 // bytes of the segments that were read, before and after
}

// Clean runs a compaction pass. Record ages are measured against wall. See Dir.CleanNext for throttle.
func (l *Log) Clean(wall time.Time, throttle func(bytes int) error) (CleanResult, error) {
	if !l.cleaning.CompareAndSwap(false, true) {
		return CleanResult{}, errLogChanged
	}
	defer l.cleaning.Store(false)
	if err := l.writable(); err != nil {
		return CleanResult{}, err
	}
	p := newPass(l, wall, func(n int) error {
		if err := throttle(n); err != nil {
			return fmt.Errorf("%w: %w", errCompactionAborted, err)
		}
		if !l.config.Load().Compact {
			return errLogChanged
		}
		return l.writable()
	})
	if err := p.run(); err != nil {
		if closed := l.writable(); closed != nil { // and perhaps deleted under the pass
			err = fmt.Errorf("%w: %w", closed, err)
		}
		return CleanResult{}, l.wrapErr("compact", err)
	}
	l.lastCleanAt.Store(p.stamp)
	return p.result, nil
}
