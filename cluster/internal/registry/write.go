package registry

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"cordwood/cluster/internal/registry/state"
	"cordwood/cluster/loop"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// ownReadTimeout bounds the wait for a committed change to reach this node's view.
const ownReadTimeout = time.Second

// change is one attempt to change the registry.
type change struct {
	*View
	ids     *state.Allocator
	records []state.Record
	// onlyCheckpoint means that the change is written although it has no records of its own.
	onlyCheckpoint bool
	// takesOver exempts the change from the check for unreadable records.
	takesOver bool
}

func (c *change) add(records ...state.Record) { c.records = append(c.records, records...) }

// write commits the records that decide adds to a change. decide may run several times, on ever newer views, and the result of its last run
// counts. If it adds nothing, nothing is written and the topic need not be writable.
func (r *Registry) write(ctx context.Context, decide func(*change) error) error {
	// Most registrations find their schema, and need not queue for the write slot.
	if c, err := r.decide(ctx, decide); err != nil || c == nil {
		return err
	}
	if err := r.commit(ctx, decide); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, ownReadTimeout)
	defer cancel()
	_, _ = r.Read(ctx) // so that Cached shows the change, which is committed whatever this returns
	return nil
}

// commit decides and appends until that succeeds.
func (r *Registry) commit(ctx context.Context, decide func(*change) error) error {
	release, err := acquire(ctx, r.writeSlot)
	if err != nil {
		return err
	}
	defer release()
	mayHaveCommitted := false
	for {
		c, err := r.decide(ctx, decide)
		if err != nil && mayHaveCommitted { // such as "not found" for what the earlier attempt has deleted
			return errorf(CodeUnavailable, "The change may or may not have been made; a second attempt got: %v", err)
		}
		if err != nil || c == nil {
			return err
		}
		switch corrections := c.Corrections(); {
		case !c.topic.Exists:
			err = r.create(ctx, c.topic)
		case len(corrections) > 0: // in batches of their own: see state/empty_values.go
			err = cmp.Or(r.append(ctx, c.View, corrections), errCorrectionsFirst)
		default:
			err = r.append(ctx, c.View, slices.Concat(c.ids.Records(), c.Repairs(), c.records))
			mayHaveCommitted = mayHaveCommitted || !errors.Is(err, ErrNotAppended)
		}
		switch {
		case err == nil:
			r.copied.Store(false)
			return nil
		case errors.Is(err, ErrTooLarge):
			return errorf(CodeSchemaTooLarge, "The change is too large: raise max.message.bytes of the topic %s", metadata.SchemasTopic)
		case errors.Is(err, ErrNotAppended):
			r.conflicts.Inc()
		}
		if !loop.Sleep(ctx, rand.N(retryBackoff)) {
			return errorf(CodeUnavailable, "The change may or may not have been made: %v", err)
		}
	}
}

// decide catches up and runs one decision. It returns nil if there is nothing to write.
func (r *Registry) decide(ctx context.Context, decide func(*change) error) (*change, error) {
	view, err := r.Read(ctx)
	if err != nil {
		return nil, err
	}
	c := &change{View: view, ids: view.Allocator(view.topic.History, r.opt.Wall(), rand.Uint64())}
	if r.copied.Load() {
		c.ids.Skip(r.opt.Wall(), rand.Uint64())
	}
	if err := decide(c); err != nil {
		return nil, err
	}
	if len(c.records) == 0 && !c.onlyCheckpoint {
		return nil, nil
	}
	return c, c.checkWritable()
}

func (c *change) checkWritable() error {
	unreadable := c.Unreadable()
	switch {
	case c.topic.Unwritable != nil:
		return errorf(CodeNotPermitted, "The schema registry is read-only: %v", c.topic.Unwritable)
	case c.takesOver:
		return nil
	case c.topic.Exists && !c.topic.Owned:
		return errorf(CodeNotPermitted, "The schema registry is read-only, because another one may write to the topic %s: stop that one and "+
			"run cordwood schema enable", metadata.SchemasTopic)
	case len(unreadable) > 0:
		return errorf(CodeStoreError, "The schema registry is read-only, because the record at offset %d of %s may hold an id: %s. To go on "+
			"without it, run cordwood schema enable --force", unreadable[0].Offset, metadata.SchemasTopic, unreadable[0].Detail)
	}
	return nil
}

// These say that an attempt has only prepared the change.
var (
	errTopicIsNew       = errors.New("the topic has only just been created")
	errCorrectionsFirst = errors.New("the records of the previous registry are still being corrected")
)

// create creates the topic. It always returns an error, because the change still has to be written.
func (r *Registry) create(ctx context.Context, info TopicInfo) error {
	if err := r.opt.Topic.Own(ctx, info); err != nil {
		return err
	}
	return errTopicIsNew
}

func (r *Registry) append(ctx context.Context, v *View, changes []state.Record) error {
	now := r.opt.Wall().UnixMilli()
	var records []record.NewRecord
	for _, x := range changes {
		records = append(records, record.NewRecord{Key: x.Key, Value: x.Value, Timestamp: now})
	}
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout+time.Second) // the leader reports its own timeout first
	defer cancel()
	return r.opt.Topic.Append(ctx, v.topic, v.end, record.NewBatch(0, records...))
}

// skipAfterCopy skips ids after a start from a copied data directory. If all nodes were restored from copies of one moment, nothing is
// reported as lost, although the originals may have gone on to allocate ids. Only this process knows of the copy, so it does not wait for
// the next change.
func (r *Registry) skipAfterCopy(ctx context.Context) {
	for r.copied.Load() && loop.Sleep(ctx, pollInterval) {
		if !r.opt.Topic.Local().Owned {
			continue
		}
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		err := r.write(attempt, func(c *change) error {
			c.onlyCheckpoint = r.copied.Load()
			return nil
		})
		cancel()
		if err != nil {
			r.opt.Logger.Debug("cannot skip schema ids yet", "err", err)
		}
	}
}
