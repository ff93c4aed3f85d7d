package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/semaphore"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/fsm/access"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
	"cordwood/transport/client"
)

const (
	// stepTimeout bounds each step of a round, so that the copier still reports while a cluster hangs.
	stepTimeout   = 10 * time.Second
	lookupTimeout = 3 * time.Second
	// settingsRounds is how many rounds pass between two copies of configs, ACLs and quotas.
	settingsRounds = 6
)

// errDeleted ends a copier without failure.
var errDeleted = errors.New("the mirror was deleted")

// RunOptions configures Run.
type RunOptions struct {
	Interval time.Duration // between rounds
	Rate     int64         // bytes per second; 0: no limit
	// Log gets events and problems, Progress the lag.
	Log, Progress func(format string, args ...any)
}

// copier is one run of a mirror. Link.State and the fields below "the round's" belong to the goroutine of Run.
type copier struct {
	*Link
	opt       RunOptions
	epoch     uint64
	meter     *logcopy.Meter
	importing *semaphore.Weighted // bytes
	checking  *semaphore.Weighted // comparisons of tails
	workers   sync.WaitGroup

	mu        sync.Mutex
	topics    map[string]*topic      // the read-only ones, by local name; only the round changes the map
	assigned  map[int32][]*partition // by source leader
	pinned    map[int32]int64        // bytes of importing, by target leader
	comparing bool
	copied    int64 // bytes that the target has accepted; the meter also counts those that are fetched again

	// the round's
	offsets     offsetSync
	reporter    reporter
	unsettled   []error                     // problems of the latest copy of configs, ACLs and quotas
	unmatched   []access.Rule               // the copied ACLs without effect, as last logged
	importedEnd map[logcopy.Partition]int64 // of promoted partitions
}

// Run takes over the mirror and copies until ctx ends or the mirror is deleted. It outlasts any outage of either cluster, and fails only
// if another copier takes over or the source becomes another cluster.
func (l *Link) Run(ctx context.Context, opt RunOptions) error {
	warnings, err := checkSource(ctx, l.Source)
	if err != nil {
		return err
	}
	epoch, err := l.Change(ctx, client.MirrorRequest{Claim: &metadata.ClaimMirror{Name: l.Name, Request: NewRequestID()}})
	if err != nil {
		return err
	}
	opt.Log("mirror %s: copying from cluster %s", l.Name, l.State.Spec.ClusterID)
	for _, w := range warnings {
		opt.Log("warning: %s", w)
	}
	c := &copier{Link: l, opt: opt, epoch: epoch, meter: &logcopy.Meter{Rate: opt.Rate}, importing: semaphore.NewWeighted(importBytes),
		checking: semaphore.NewWeighted(concurrentTails),
		topics:   map[string]*topic{}, pinned: map[int32]int64{}, importedEnd: map[logcopy.Partition]int64{}}
	ctx, cancel := context.WithCancel(ctx)
	defer c.workers.Wait()
	defer cancel()
	c.workers.Go(func() { c.dispatch(ctx) })
	for n := 0; ; n++ {
		began := time.Now()
		switch err := c.round(ctx, n); {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, errDeleted):
			opt.Log("%v", err)
			return nil
		case errors.Is(err, logcopy.ErrRefused):
			return err
		case err != nil:
			c.reporter.logProblems(opt.Log, []string{"target: " + err.Error()})
		}
		client.Pause(ctx, opt.Interval-time.Since(began))
	}
}

// findings are what a round has found wrong.
type findings struct {
	problems []error
	// unmirrored names a source topic or partition that the target lacks. It may hold a stream processor's output, so group offsets wait.
	unmirrored string
	recreated  []string // topics that have stopped because their source was deleted and created again
}

func (f *findings) add(errs ...error) {
	for _, err := range errs {
		if err != nil && !errors.Is(err, kerr.ProducerFenced) { // by a promotion or a takeover, which the next round sees
			f.problems = append(f.problems, err)
		}
	}
}

// round does all but moving records. The order matters: group offsets are read before the topics and their high watermarks, so the
// watermarks cover all output that was produced from input below those offsets.
func (c *copier) round(ctx context.Context, n int) error {
	if err := step(ctx, c.refresh); err != nil {
		return err
	}
	var found findings
	var source map[string]logcopy.Topic
	snapshot := c.readOffsets(ctx, &found)
	err := step(ctx, func(ctx context.Context) (err error) {
		source, err = c.sourceTopics(ctx)
		return err
	})
	if err != nil {
		found.add(err)
		reportErr := c.report(ctx, nil, &found)
		if errors.Is(err, logcopy.ErrRefused) {
			return err
		}
		return reportErr
	}
	if c.discover(ctx, source, &found) {
		if err := step(ctx, c.refresh); err != nil {
			return err
		}
	}
	c.configure(ctx, source, n%settingsRounds == 0, &found)
	m := c.measure(ctx, source)
	found.add(m.unmeasured())
	c.startComparison(ctx)
	c.commitOffsets(ctx, snapshot, m, &found)
	found.add(c.followLogStarts(ctx, m))
	return c.report(ctx, m, &found)
}

func step(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	return f(ctx)
}

// update changes the mirror's state, unless another copier has taken over.
func (c *copier) update(ctx context.Context, u metadata.UpdateMirror) error {
	u.Name, u.Epoch = c.Name, c.epoch
	return step(ctx, func(ctx context.Context) error {
		_, err := c.Change(ctx, client.MirrorRequest{Update: &u})
		return err
	})
}

// refresh reads the mirror's state, and adopts it if it is this copier's.
func (c *copier) refresh(ctx context.Context) error {
	switch err := c.Refresh(ctx); {
	case errors.Is(err, kerr.ResourceNotFound) && c.deletedEverywhere(ctx):
		return errDeleted
	case err != nil:
		return err
	case c.State.Epoch > c.epoch:
		return fmt.Errorf("%w: another copier has taken over mirror %s", logcopy.ErrRefused, c.Name)
	case c.State.Epoch < c.epoch && c.deletedEverywhere(ctx): // and created again
		return errDeleted
	case c.State.Epoch < c.epoch || c.lacksPartitions():
		return errors.New("the controller's metadata is behind")
	}
	c.adopt()
	return nil
}

// lacksPartitions reports whether the state has fewer partitions of a topic than an earlier one had.
func (c *copier) lacksPartitions() bool {
	return slices.ContainsFunc(c.readOnlyTopics(), func(name string) bool {
		stored, t := c.State.Topics[name], c.topics[name]
		return stored != nil && stored.ID == t.ref.Topic && len(stored.Partitions) < len(t.partitions)
	})
}

// deletedEverywhere confirms through raft that this copier's mirror is gone, since a description may be stale.
func (c *copier) deletedEverywhere(ctx context.Context) bool {
	err := c.update(ctx, metadata.UpdateMirror{})
	return errors.Is(err, kerr.ResourceNotFound) || errors.Is(err, kerr.ProducerFenced)
}

// adopt brings the copier's topics in line with the mirror's state.
func (c *copier) adopt() {
	var promoted []string
	c.mu.Lock()
	for name, t := range c.topics {
		stored := c.State.Topics[name]
		if t.closed = stored == nil || stored.Promoted || stored.ID != t.ref.Topic; t.closed {
			delete(c.topics, name)
		}
		if stored != nil && stored.Promoted {
			promoted = append(promoted, name)
		}
		// A promotion raises the import epoch and commits the final offsets. An older snapshot must not follow them under that epoch.
		if t.closed || t.ref != c.importRef(name) {
			c.offsets = offsetSync{}
		}
	}
	for name, stored := range c.State.Topics {
		if !stored.Promoted {
			c.adoptTopic(name, stored)
		}
	}
	c.mu.Unlock()
	for _, name := range slices.Sorted(slices.Values(promoted)) {
		c.opt.Log("%s is promoted", name)
	}
}

// adoptTopic requires mu.
func (c *copier) adoptTopic(name string, stored *metadata.MirrorTopic) {
	if c.topics[name] == nil {
		c.topics[name] = &topic{uncomparedAt: time.Now()} // an earlier copier may have ended before its comparison
	}
	t := c.topics[name]
	t.ref, t.compare = c.importRef(name), stored.Compare
	source, target := c.partitions([]string{name})
	for n := range stored.Partitions {
		if n == len(t.partitions) {
			t.partitions = append(t.partitions,
				&partition{topic: t, source: source[n], target: target[n], sourceEpoch: record.NoEpoch, validIn: notValidated})
		}
		t.partitions[n].adopt(&c.State.Mirror, &stored.Partitions[n])
	}
}

// partitionsWhere returns the partitions that pass a test, by topic and number.
func (c *copier) partitionsWhere(test func(*partition) bool) (partitions []*partition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range c.readOnlyTopics() {
		for _, p := range c.topics[name].partitions {
			if test(p) {
				partitions = append(partitions, p)
			}
		}
	}
	return partitions
}

// readOnlyTopics requires mu, except in the round.
func (c *copier) readOnlyTopics() []string { return slices.Sorted(maps.Keys(c.topics)) }
