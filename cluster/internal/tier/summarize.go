package tier

import (
	"context"
	"errors"
	"path"
	"reflect"
	"slices"
	"time"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// describeInterval is how long a change of the cluster's default configs may go unnoticed.
const describeInterval = 10 * time.Second

// describedTopic caches a Description. The pointer changes only with the content.
type describedTopic struct {
	*Description
	source *metadata.Topic
	at     time.Time
}

// summaryContent tells whether a summary is out of date.
type summaryContent struct {
	topic      *Description
	start, end int64
	findings   int // partitionState.findingChanges
}

// summaryWriter writes a partition's summaries in one leader epoch. The token in turn guards its fields.
type summaryWriter struct {
	turn     chan struct{}
	loaded   bool
	loadedAt int64    // the remote end then
	names    []string // that may be in the store
	sequence int32
}

// wasRestored reports whether the metadata has ever been restored or copied since the partition was tiered. If so, the store may have
// objects that were committed although this cluster does not know them.
func wasRestored(rec *metadata.RemoteLog) bool { return rec.FirstEpoch == record.NoEpoch }

// describe returns nil if the topic is deleted.
func (t *Tier) describe(image *metadata.Image, id record.TopicID) *Description {
	topic := image.TopicByID(id)
	if topic == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	cached := t.topics[id]
	if cached.source == topic && time.Since(cached.at) < describeInterval {
		return cached.Description
	}
	d := &Description{Name: topic.Name, Partitions: len(topic.Partitions), Replication: int16(len(topic.Partitions[0].Replicas))}
	for _, p := range topic.Partitions { // one that is being reassigned has more
		d.Replication = min(d.Replication, int16(len(p.Replicas)))
	}
	d.Configs, d.Overrides = t.opt.TopicConfigs(image, topic)
	if reflect.DeepEqual(d, cached.Description) {
		d = cached.Description
	}
	t.topics[id] = describedTopic{d, topic, time.Now()}
	return d
}

// summaryDue reports whether the summary has yet to be read or written. A cluster whose deletion is paused may be a copy, so it writes
// none.
func (t *Tier) summaryDue(p Leader) bool {
	image := t.image()
	rec := image.RemoteLog(p.ID) // p.Remote may be older than the last summary
	if rec == nil || image.Partition(p.ID).LeaderEpoch != p.LeaderEpoch {
		return false
	}
	topic, due := t.describe(image, p.ID.Topic), true
	t.update(p.ID, func(s *partitionState) {
		outdated := s.summarized != summaryContent{topic, rec.Start, rec.End, s.findingChanges}
		due = s.leaderEpoch != p.LeaderEpoch || !s.findingsLoaded || outdated && !image.TierDeletionPaused()
	})
	return due
}

// summarize takes over the findings of the previous leader, and brings the partition's summary up to date.
func (t *Tier) summarize(ctx context.Context, p Leader) error {
	state := t.stateOf(p)
	if state == nil {
		return nil
	}
	w := state.summaries
	select {
	case w.turn <- struct{}{}:
		defer func() { <-w.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if !t.summaryDue(p) {
		return nil
	}
	if err := t.checkIdentity(ctx); err != nil {
		return err
	}
	if !w.loaded {
		if err := t.loadSummary(ctx, p, state); err != nil {
			return err
		}
	}
	return t.writeSummary(ctx, p, state)
}

func (t *Tier) loadSummary(ctx context.Context, p Leader, state *partitionState) error {
	newest, names, err := t.remoteLog(p.Remote.ID, p.ID.Partition).newestSummary(ctx)
	if err != nil && !errors.Is(err, errCorruptSummary) { // which the next one replaces
		return err
	}
	w := state.summaries
	w.loaded, w.loadedAt, w.names = true, p.Remote.End, names
	t.mu.Lock()
	defer t.mu.Unlock()
	state.findingsLoaded = true
	if newest != nil {
		_, w.sequence = summaryOrder(path.Base(newest.Key))
		for _, f := range newest.Findings {
			state.addFinding(f)
		}
	}
	return nil
}

func (t *Tier) writeSummary(ctx context.Context, p Leader, state *partitionState) error {
	image, w := t.image(), state.summaries
	rec := image.RemoteLog(p.ID)
	if image.TierDeletionPaused() {
		return nil
	}
	if rec == nil || image.Partition(p.ID).LeaderEpoch != p.LeaderEpoch {
		return errLeaderChanged
	}
	w.sequence++
	dir, name := t.remoteLog(rec.ID, p.ID.Partition).summaries(), newName(int64(image.Index()), w.sequence, summaryKind)
	topic := t.describe(image, p.ID.Topic)
	s := summary{Key: dir.key(name), WrittenAt: time.Now().UTC(), Topic: *topic, LeaderEpoch: p.LeaderEpoch, Start: rec.Start, End: rec.End,
		Restored: wasRestored(rec)}
	_, s.LastObject = path.Split(rec.LastObject)
	t.mu.Lock()
	s.Findings = liveFindings(state.findings, rec)
	content := summaryContent{topic, rec.Start, rec.End, state.findingChanges}
	t.mu.Unlock()
	if err := t.putSummary(ctx, p, s); err != nil {
		t.removeUnused(ctx, s.Key)
		return err
	}
	t.mu.Lock()
	state.summarized = content
	t.mu.Unlock()

	// A summary with a higher index is a later leader's, unless this one has committed since it saw it. Then it predates a rollback.
	w.names = slices.DeleteFunc(w.names, func(old string) bool {
		index, _ := summaryOrder(old)
		replaced := index <= image.Index() || wasRestored(rec) && rec.End > w.loadedAt
		if replaced {
			t.removeUnused(ctx, dir.key(old))
		}
		return replaced
	})
	w.names = append(w.names, name)
	return nil
}

var errLeaderChanged = errors.New("the leader epoch has ended")

// putSummary fails if the remote log was deleted meanwhile, since the controller may have emptied its prefix already.
func (t *Tier) putSummary(ctx context.Context, p Leader, s summary) error {
	b, err := s.encode()
	if err != nil {
		return err
	}
	if err := t.opt.Store.Put(ctx, s.Key, b); err != nil {
		return err
	}
	if current := t.image().RemoteLog(p.ID); current == nil || current.ID != p.Remote.ID {
		return errLeaderChanged
	}
	if _, err := t.remoteLog(p.Remote.ID, p.ID.Partition).readSummary(ctx, path.Base(s.Key)); err != nil {
		return errors.New("verify the summary: " + err.Error()) // no record is damaged
	}
	return t.checkIdentity(ctx)
}
