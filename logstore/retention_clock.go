package logstore

import "time"

// Clock is a wall clock that is checked against those of other nodes. Its methods are called concurrently and must not block.
type Clock interface {
	// Checked returns the time against which ages are measured. Until ok is true, nothing is deleted by time.
	Checked() (now time.Time, ok bool)
	// Stamp returns the time from which the age of new state counts. It is not before the checked time.
	Stamp() time.Time
	// Held returns how far the wall clock has jumped ahead of the checked time.
	Held() time.Duration
}

// maxClockCorrection is the largest difference between clocks that is left alone, as in the node's checked clock.
const maxClockCorrection = time.Minute

// notChecked is the time of expiry while the Clock has no checked time. Nothing has expired by then.
var notChecked = time.UnixMilli(0)

// retentionClock measures ages in a directory without a Clock. A wall clock that is set forward by years must not delete everything at
// once, so a jump ahead is ignored until the next start. A jump back is accepted: records only live longer. Not safe for concurrent use.
type retentionClock struct {
	// Both are the time at which the process started: by the last reading, and by the first one plus all corrections.
	origin, accepted time.Time
}

// at returns the time to use when the wall clock shows wall and the process has run for uptime. jumped is how far the wall clock has
// jumped since the last sample, 0 if it did not.
func (c *retentionClock) at(wall time.Time, uptime time.Duration) (now time.Time, jumped time.Duration) {
	origin := wall.Round(0).Add(-uptime)
	if c.origin.IsZero() {
		c.origin, c.accepted = origin, origin
	}
	step := origin.Sub(c.origin)
	c.origin = origin
	if step.Abs() > maxClockCorrection {
		jumped = step
	} else {
		c.accepted = c.accepted.Add(step)
	}
	return wall.Add(-c.skew()), jumped
}

// skew returns how far the wall clock is ahead of the retention clock.
func (c *retentionClock) skew() time.Duration { return max(0, c.origin.Sub(c.accepted)) }

// ClockHeld returns how far the wall clock has jumped ahead of the retention clock.
func (d *Dir) ClockHeld() time.Duration {
	if d.opt.Clock != nil {
		return d.opt.Clock.Held()
	}
	return time.Duration(d.clockSkew.Load())
}

// wall returns the time for stamps that expiry reads later. Without a Clock it does not yet exclude a jump since the last Tick.
func (d *Dir) wall() time.Time {
	if d.opt.Clock != nil {
		return d.opt.Clock.Stamp()
	}
	now := d.opt.Wall
	if now == nil {
		now = d.now
	}
	return now().Add(-d.ClockHeld())
}

// expiryTime returns the time against which ages are measured, or notChecked.
func (d *Dir) expiryTime() time.Time {
	if d.opt.Clock == nil {
		return d.wall()
	}
	if now, ok := d.opt.Clock.Checked(); ok {
		return now
	}
	return notChecked
}

// retentionTime is expiryTime for a Tick at now. Without a Clock it detects and logs wall clock jumps. The caller holds filesMu.
func (d *Dir) retentionTime(now time.Time) time.Time {
	if d.opt.Clock != nil {
		return d.expiryTime()
	}
	uptime := now.Sub(d.openedAt)
	if d.opt.Uptime != nil {
		uptime = d.opt.Uptime()
	}
	if d.opt.Wall != nil {
		now = d.opt.Wall()
	}
	retentionNow, jumped := d.clock.at(now, uptime)
	skew := d.clock.skew()
	d.clockSkew.Store(int64(skew))
	switch {
	case jumped != 0 && skew > 0:
		d.logger.Warn("the wall clock jumped: retention ignores the jump; if the clock is right now, restart the node",
			"by", jumped, "ahead", skew)
	case jumped != 0:
		d.logger.Warn("the wall clock jumped", "by", jumped)
	}
	return retentionNow
}

// retentionDue reports whether a Tick at now applies retention: at every interval, and as soon as the clock is checked. The caller
// holds filesMu.
func (d *Dir) retentionDue(now, retentionNow time.Time) bool {
	waiting := retentionNow.Equal(notChecked)
	due := now.Sub(d.lastRetention) >= d.opt.RetentionInterval || d.retentionWaited && !waiting
	if due {
		d.lastRetention, d.retentionWaited = now, waiting
	}
	return due
}

// correctModTime replaces the modification time that a wrong system clock gave to a segment. Retention takes the age of a segment
// without timestamps from it.
func (d *Dir) correctModTime(file string) {
	if d.opt.Clock == nil {
		return
	}
	stamp := d.opt.Clock.Stamp()
	if stamp.Round(0).Sub(d.now()).Abs() <= maxClockCorrection {
		return
	}
	if err := d.fs.Chtimes(file, stamp); err != nil {
		d.logger.Warn("failed to correct the modification time of a segment", "file", file, "err", err)
	}
}
