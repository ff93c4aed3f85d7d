package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/transport/client"
)

// CreateOptions configures Create.
type CreateOptions struct {
	Topics     logcopy.Selection
	Full       bool
	SkipAccess bool          // leave out ACLs and quotas
	TxnWait    time.Duration // for the transactions that are open at the start
	Encryption string        // names the store's settings; a backup resumes only a run that had the same
}

// Created is the result of Create.
type Created struct {
	Summary
	ResumedBytes int64    `json:"resumedBytes"` // that interrupted runs had uploaded
	Warnings     []string `json:"warnings"`
}

// maxPlans is how often Create starts over because a topic was deleted before its first record was read.
const maxPlans = 5

var errPruned = errors.New("was pruned during this incremental backup: run it again")

// Create backs up a cluster. If the store has a backup of the same cluster and selection, it copies only what is new. It
// continues from the checkpoint of an interrupted run.
func (j *Job) Create(ctx context.Context, source *logcopy.Conn, opt CreateOptions) (*Created, error) {
	j.Meter.Begin("reading the store", 0)
	catalog, err := listNewest(ctx, j.Store, "") // also for a full backup, to fail early
	if err != nil {
		return nil, err
	}
	c, err := j.plan(ctx, source, opt)
	if err != nil {
		return nil, err
	}
	c.orderAfter(catalog)
	if err := c.findBase(ctx, catalog); err != nil {
		return nil, err
	}
	if err := c.resume(ctx, catalog); err != nil {
		return nil, err
	}
	if err = c.copyRecords(ctx); err == nil {
		err = c.dropDeletedTopics(ctx)
	}
	if err != nil {
		return nil, c.fail(ctx, err)
	}
	m, err := c.publish(ctx)
	if err != nil {
		return nil, err
	}
	return &Created{m.summary(), c.resumedBytes(), append([]string{}, c.warnings...)}, nil
}

func (c *creation) resumedBytes() (size int64) {
	for r := range ranges(c.m.Topics) {
		_, inCheckpoint := c.interrupted.Objects[r.Key]
		_, inBase := c.base.Objects[r.Key]
		if inCheckpoint && !inBase {
			size += r.Size
		}
	}
	return size
}

// plan decides what to copy. A request about a deleted topic fails, so it then starts over.
func (j *Job) plan(ctx context.Context, source *logcopy.Conn, opt CreateOptions) (*creation, error) {
	for attempt := 1; ; attempt++ {
		started := time.Now().UTC()
		c := &creation{Job: j, source: source, opt: opt, objects: map[string]object{}, gone: map[string]bool{},
			planned: time.Now(), base: new(manifest), interrupted: new(manifest),
			m: &manifest{Format: format, ID: newID(started), Started: started, Selection: opt.Topics.String()}}
		c.m.Full = c.m.ID
		j.Meter.Begin("reading the cluster's metadata", 0)
		err := c.describe(ctx)
		if err == nil {
			c.starts, err = source.LogStarts(ctx, c.topics)
		}
		if err == nil {
			c.ends, err = source.StableEnds(ctx, c.topics, opt.TxnWait, func(txn string) { j.Meter.Begin("waiting for "+txn, 0) })
		}
		if !errors.Is(err, kerr.UnknownTopicOrPartition) || attempt == maxPlans {
			return c, err
		}
	}
}

// describe reads everything but the records. Group offsets come before the end offsets, so that no group is ahead of the backup.
func (c *creation) describe(ctx context.Context) (err error) {
	if c.versions, err = c.source.Versions(ctx); err != nil {
		return err
	}
	offsets, unstarted, err := c.source.GroupOffsets(ctx, c.opt.Topics.Matches, c.opt.TxnWait)
	if err != nil {
		return err
	}
	c.warnings = append(c.warnings, unstarted...)
	if c.m.ClusterID, c.topics, err = c.source.Topics(ctx, c.opt.Topics.Matches); err != nil {
		return err
	}
	if len(c.topics) == 0 {
		return fmt.Errorf("%w: no topic is selected, or ACLs hide them all", ErrRefused)
	}
	c.warnings = append(c.warnings, logcopy.InternalWarnings(c.opt.Topics.String(), c.topics)...)
	partitions := map[string]int32{}
	for _, t := range c.topics {
		partitions[t.Name] = t.Partitions
	}
	configs, err := c.source.Configs(ctx, slices.Collect(maps.Keys(partitions)))
	if err != nil {
		return err
	}
	for _, t := range c.topics {
		c.m.Topics = append(c.m.Topics, topic{Name: t.Name, ID: t.ID, Replication: t.Replication, Configs: configs[t.Name].Values,
			Overrides: configs[t.Name].Overrides, Partitions: make([]partition, t.Partitions)})
		for _, warning := range configs[t.Name].UnreadableWarnings() {
			c.warn("%s: %s", t.Name, warning)
		}
	}
	if c.topics[0].ID.IsZero() {
		c.warnings = append(c.warnings, "the source has no topic ids: all records are copied each time, and a re-created topic may go unnoticed")
	}
	for _, o := range offsets {
		if o.Share {
			continue
		}
		if !utf8.ValidString(o.Group) {
			c.omit("the offset of group %q in %s/%d: the name is not UTF-8", o.Group, o.Topic, o.Partition)
		} else if o.Partition < partitions[o.Topic] {
			c.m.Offsets = append(c.m.Offsets, groupOffset{o.Group, o.Topic, o.Partition, o.Offset, []byte(o.Metadata)})
		}
	}
	if err := c.describeShareGroups(ctx, offsets, partitions); err != nil {
		return err
	}
	if c.opt.SkipAccess {
		return nil
	}
	return c.describeAccess(ctx)
}

func (c *creation) describeAccess(ctx context.Context) (err error) {
	if c.m.ACLs, err = c.source.AccessRules(ctx, client.AnyRule()); err != nil && !errors.Is(err, kerr.SecurityDisabled) {
		return fmt.Errorf("read the ACLs (--skip-access leaves them out): %w", err)
	}
	quotas, unsupported, err := c.source.SplitQuotas(ctx)
	for _, entity := range unsupported {
		c.warn("the backup lacks the quotas of %s: %s", entity, logcopy.UnsupportedEntity)
	}
	if errors.Is(err, logcopy.ErrNoQuotaAPI) {
		c.warn("the backup has no quotas: %v", err)
	} else if err != nil {
		return fmt.Errorf("read the quotas (--skip-access leaves them out): %w", err)
	}
	for _, q := range quotas {
		c.m.Quotas = append(c.m.Quotas, quota(q))
	}
	return nil
}

// findBase chooses the backup to build on, if there is one.
func (c *creation) findBase(ctx context.Context, catalog *Catalog) error {
	if err := catalog.Err(); err != nil {
		c.warnings = append(c.warnings, err.Error())
	}
	b, found := catalog.base(c.m.series())
	if c.opt.Full || !found {
		return nil
	}
	base, err := loadManifest(ctx, c.Store, b.Full, b.ID)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("full backup %s %w", b.Full, errPruned)
	}
	if err != nil {
		return err
	}
	c.m.Full, c.base = base.Full, base
	maps.Copy(c.objects, base.Objects)
	c.stored, err = takeInventory(ctx, c.Store, base.Full)
	return err
}

// dropDeletedTopics removes the topics that were deleted during the backup. Offsets and configs are read by name, so those of a
// re-created topic may belong to either.
func (c *creation) dropDeletedTopics(ctx context.Context) error {
	clusterID, topics, err := c.source.Topics(ctx, c.opt.Topics.Matches)
	if err != nil {
		return err
	}
	if clusterID != c.m.ClusterID {
		return fmt.Errorf("the cluster id changed from %s to %s during the backup", c.m.ClusterID, clusterID)
	}
	byName := func(a, b logcopy.Topic) int { return strings.Compare(a.Name, b.Name) }
	for _, now := range topics {
		if i, found := slices.BinarySearchFunc(c.topics, now, byName); found && c.topics[i].ID != now.ID {
			c.gone[now.Name] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.gone)) {
		c.omit("topic %s: it was deleted during the backup", name)
	}
	// The copies still point into the old slice, for a last checkpoint.
	c.m.Topics = slices.DeleteFunc(slices.Clone(c.m.Topics), func(t topic) bool { return c.gone[t.Name] })
	c.m.Offsets = slices.DeleteFunc(c.m.Offsets, func(o groupOffset) bool { return c.gone[o.Topic] })
	c.m.keepShareOffsets(func(topic string) bool { return !c.gone[topic] })
	return nil
}
