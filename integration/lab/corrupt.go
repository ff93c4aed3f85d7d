package lab

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cordwood/integration/internal/ondisk"
)

var (
	errNotWhole = errors.New("a record can be corrupted only while all nodes run and are in sync")
	errTooYoung = errors.New("no record is old enough to be corrupted; try again in a few seconds")
)

// Corrupt flips a bit of a record on a node's disk, and scrubs the topic. It returns nil once the node's file has the record again.
func (l *Lab) Corrupt(ctx context.Context, id int) error {
	n := l.cluster.Node(id)
	if n == nil {
		return fmt.Errorf("there is no node %d; nodes are 1 to %d", id, len(l.cluster.Nodes))
	}
	l.faultMu.Lock()
	defer l.faultMu.Unlock()
	if slices.ContainsFunc(l.State().Nodes, func(n Node) bool { return n.Is != stateRunning || !n.InSync }) {
		return errNotWhole
	}
	batches, err := ondisk.Batches(ondisk.Dir(n.DataDir(), topic, 0))
	if err != nil {
		return err
	}
	batches = slices.DeleteFunc(batches, func(b ondisk.Batch) bool {
		return b.IsControl() || time.Since(time.UnixMilli(b.MaxTimestamp)) < ondisk.VerifiedAfter
	})
	if len(batches) == 0 {
		return errTooYoung
	}
	victim := batches[len(batches)-1]
	if err := victim.FlipValueBit(); err != nil {
		return err
	}
	l.report("bad", "A bit of record %d was flipped on the disk of %s", victim.LastOffset(), name(id))
	if err := l.scrub(ctx, victim); err != nil {
		l.report("bad", "%s has not repaired record %d", name(id), victim.LastOffset())
		return err
	}
	l.report("ok", "A scrub found it, and %s repaired record %d from another replica", name(id), victim.LastOffset())
	return nil
}

// scrub judges the repair by the file, not by what the nodes report.
func (l *Lab) scrub(ctx context.Context, victim ondisk.Batch) error {
	ctx, cancel := context.WithTimeout(ctx, actionTimeout)
	defer cancel()
	if _, err := l.client.Scrub(ctx, topic, func(int64, int64) {}); err != nil {
		return fmt.Errorf("scrub %s: %w", topic, err)
	}
	intact, err := ondisk.SegmentBatches(victim.File)
	if err != nil {
		return err
	}
	if !slices.Contains(intact, victim) {
		return fmt.Errorf("record %d is still damaged; cordwood cluster scrub %s says why", victim.LastOffset(), topic)
	}
	return nil
}

func (l *Lab) report(level, format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.addEvent(level, format, args...)
}
