// Package mirror keeps topics of another cluster, Kafka or Cordwood, imported at the same offsets. Its state is in the target's metadata
// (fsm/metadata/mirror.go), so any process may be killed at any time. It never writes to the source.
//
// Link.Create (create.go) examines and stores a mirror. Link.Run is the copier, which has two halves:
//
//   - One fetcher for each source broker moves records (fetcher.go), as the state of each partition dictates (partition.go).
//   - A round every few seconds (copier.go) discovers topics (discover.go), measures and reports the lag (report.go), and copies group
//     offsets (offsets.go), configs, ACLs and quotas (settings.go).
//
// Link.Promote (promote.go) and Link.Failover (failover.go) make topics writable. Link.Verify (verify.go) compares the records, and
// Link.Inventory (inventory.go) everything else.
package mirror

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

// concurrentRequests limits the requests that are sent for single topics, partitions or groups.
const concurrentRequests = 8

// Link is a mirror with connections to its clusters.
type Link struct {
	Name           string
	Source, Target *logcopy.Conn // Failover needs no source
	State          *client.MirrorState
}

// NewRequestID returns an id that makes a command take effect once.
func NewRequestID() (id metadata.RequestID) {
	_, _ = rand.Read(id[:]) // it never fails
	return id
}

// Refresh reads the mirror's state.
func (l *Link) Refresh(ctx context.Context) error {
	return l.Target.Retry(ctx, func(ctx context.Context) error {
		state, err := l.Target.Mirror(ctx, l.Name)
		if err == nil {
			l.State = state
		}
		return err
	})
}

// CheckSource refuses a source other than the one for which the mirror was created.
func (l *Link) CheckSource(ctx context.Context) error {
	id, err := l.Source.ClusterID(ctx)
	if err != nil {
		return fmt.Errorf("source: %w", err)
	}
	return l.checkClusterID(id)
}

func (l *Link) checkClusterID(id string) error {
	if want := l.State.Spec.ClusterID; id != want {
		return fmt.Errorf("%w: mirror %s copies cluster %s, but the source now has the cluster id %s", logcopy.ErrRefused, l.Name, want, id)
	}
	return nil
}

// Change sends a request, again after a retriable error.
func (l *Link) Change(ctx context.Context, q client.MirrorRequest) (index uint64, err error) {
	err = l.Target.Retry(ctx, func(ctx context.Context) (err error) {
		index, err = l.Target.ChangeMirror(ctx, q)
		return err
	})
	return index, err
}

// selectTopics returns the local names of the given topics, or of all, sorted. It leaves out promoted ones unless promoted is set.
func (l *Link) selectTopics(names []string, promoted bool) (selected []string, err error) {
	if len(names) == 0 {
		names = l.State.TopicNames()
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		t := l.State.Topics[name]
		if t == nil {
			return nil, fmt.Errorf("mirror %s: %w", l.Name, &client.NoTopicError{Topic: name})
		}
		if _, exists := l.State.Imports[name]; exists && (promoted || !t.Promoted) {
			selected = append(selected, name)
		}
	}
	return selected, nil
}

// partitions returns all partitions of some topics, as the source and the target name them.
func (l *Link) partitions(names []string) (source, target []logcopy.Partition) {
	for _, name := range names {
		t := l.State.Topics[name]
		for n := range int32(len(t.Partitions)) {
			source = append(source, logcopy.Partition{Topic: t.Source, TopicID: t.SourceID, Number: n})
			target = append(target, logcopy.Partition{Topic: name, TopicID: t.ID, Number: n})
		}
	}
	return source, target
}

// stateOf returns the state of a partition of the target.
func (l *Link) stateOf(p logcopy.Partition) *metadata.MirrorPartition {
	return &l.State.Topics[p.Topic].Partitions[p.Number]
}

func (l *Link) importRef(name string) metadata.ImportRef {
	return metadata.ImportRef{Topic: l.State.Topics[name].ID, Epoch: l.State.Imports[name].Epoch}
}

// localNames maps the source's names of the mirror's topics to the local ones.
func (l *Link) localNames() map[string]string {
	names := map[string]string{}
	for name, t := range l.State.Topics {
		names[t.Source] = name
	}
	return names
}

// sourceNames returns the source's names of some topics, in the same order.
func (l *Link) sourceNames(names []string) (source []string) {
	for _, name := range names {
		source = append(source, l.State.Topics[name].Source)
	}
	return source
}

// selector returns a test for the source topics that the mirror has or should have.
func (l *Link) selector() (func(source string) bool, error) {
	matches, err := l.matcher()
	return func(name string) bool { return matches(name) && !l.needsRename(name) }, err
}

// needsRename reports whether a source topic has a name that this cluster reserves, and no other.
func (l *Link) needsRename(source string) bool {
	return metadata.InternalTopic(source) && l.localName(source) == source && l.localNames()[source] == ""
}

// reservedWarnings names the topics that match the mirror's patterns, and are left out for their names.
func (l *Link) reservedWarnings(ctx context.Context) []string {
	matches, err := l.matcher()
	if err != nil {
		return []string{err.Error()}
	}
	_, topics, err := l.Source.Topics(ctx, func(name string) bool { return metadata.InternalTopic(name) && matches(name) })
	if err != nil {
		return []string{fmt.Sprintf("the topics with reserved names are unknown: source: %v", err)}
	}
	warnings := logcopy.InternalWarnings(l.State.Spec.Topics, topics)
	for _, t := range topics {
		if l.needsRename(t.Name) {
			warnings = append(warnings, fmt.Sprintf("topic %s is left out: %s", t.Name, logcopy.ReservedName(t.Name)))
		}
	}
	return warnings
}

// matcher is selector, but includes the topics that need a new name.
func (l *Link) matcher() (func(source string) bool, error) {
	spec, known := &l.State.Spec, l.localNames()
	topics, err := logcopy.NewSelection(spec.Topics)
	if err != nil {
		return nil, err
	}
	excluded, err := logcopy.NewSelection(spec.Exclude)
	return func(name string) bool {
		return known[name] != "" || topics.Matches(name) && (spec.Exclude == "" || !excluded.Matches(name))
	}, err
}

// sourceTopics returns the source topics that the mirror has or should have, by name.
func (l *Link) sourceTopics(ctx context.Context) (map[string]logcopy.Topic, error) {
	selects, err := l.selector()
	if err != nil {
		return nil, err
	}
	id, topics, err := l.Source.Topics(ctx, selects)
	if err != nil {
		return nil, fmt.Errorf("source: %w", err)
	}
	byName := make(map[string]logcopy.Topic, len(topics))
	for _, t := range topics {
		byName[t.Name] = t
	}
	return byName, l.checkClusterID(id)
}

// present returns those of the mirror's topics whose source topics still exist, and were not re-created.
func (l *Link) present(names []string, source map[string]logcopy.Topic) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		t := l.State.Topics[name]
		now, exists := source[t.Source]
		return !exists || now.ID != t.SourceID
	})
}

// bounds lists a bound of some partitions, after looking up their unknown leaders.
func bounds(ctx context.Context, c *logcopy.Conn, partitions []logcopy.Partition, bound logcopy.Bound) []*logcopy.Listed {
	_ = c.FindLeaders(ctx, partitions) // each item without a leader has an error
	return c.ListOffsets(ctx, partitions, bound)
}
