package backup

import (
	"context"
	"errors"
	"fmt"
	"path"
	"time"
)

const (
	// clockTolerance is how much the clocks of the store and of the machines that use it may differ without effect.
	clockTolerance = time.Minute
	// clockProbeKey is an empty object that exists only while the store's clock is read.
	clockProbeKey = "clock/probe"
)

// storeTime reads the clock that stamps the store's objects.
func (j *Job) storeTime(ctx context.Context) (time.Time, error) {
	if err := j.Store.Put(ctx, clockProbeKey); err != nil {
		return time.Time{}, err
	}
	entries, err := j.Store.List(ctx, path.Dir(clockProbeKey))
	if err = errors.Join(err, j.Store.Delete(ctx, clockProbeKey)); err != nil {
		return time.Time{}, err
	}
	for _, e := range entries {
		if e.Key == clockProbeKey {
			return e.Modified, nil
		}
	}
	return time.Time{}, fmt.Errorf("%s has disappeared: is another prune running?", clockProbeKey)
}

// orderAfter dates the backup after all earlier ones of its series, whatever their clocks showed. Prune and restore take the backup with
// the latest date for the newest.
func (c *creation) orderAfter(catalog *Catalog) {
	var newest Summary
	for _, b := range catalog.Backups {
		if b.series() == c.m.series() {
			newest = b
		}
	}
	if c.m.Started.After(newest.Started) {
		return
	}
	if newest.Started.Sub(c.m.Started) > clockTolerance {
		c.warnings = append(c.warnings, fmt.Sprintf("this machine's clock is before the start of backup %s, so one of the two clocks "+
			"is wrong: this backup is dated just after that one", newest.ID))
	}
	c.m.Started = newest.Started.Add(time.Millisecond)
	c.m.ID = newID(c.m.Started)
	c.m.Full = c.m.ID
}
