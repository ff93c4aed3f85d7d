package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/cmd/cordwood/internal/store"
	"cordwood/transport/client"
)

// CreateOptions configures Create.
type CreateOptions struct {
	Topics     logcopy.Selection
	Full       bool
	SkipAccess bool          // leave out ACLs and quotas
	TxnWait    time.Duration // for the transactions that are open at the start
}

// Created is the result of Create.
type Created struct {
	Summary
	Warnings []string `json:"warnings"`
}

// cleanupTimeout bounds the removal of a failed backup, which also runs after an interrupt.
const cleanupTimeout = 20 * time.Second

// Create backs up a cluster. If the store has a backup of the same cluster and selection, it copies only what is new.
func (j *Job) Create(ctx context.Context, source *logcopy.Conn, opt CreateOptions) (*Created, error) {
	started := time.Now().UTC()
	c := &creation{Job: j, source: source, opt: opt, gone: map[string]bool{},
		m: &manifest{Format: format, ID: newID(started), Started: started, Selection: opt.Topics.String()}}
	c.m.Full = c.m.ID
	j.Meter.Begin("reading the cluster's metadata", 0)
	if err := c.describe(ctx); err != nil {
		return nil, err
	}
	if err := c.findBase(ctx); err != nil {
		return nil, err
	}
	err := c.copyRecords(ctx)
	if err == nil {
		err = c.dropDeletedTopics(ctx)
	}
	if err == nil {
		err = c.publish(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, c.discard(ctx, err))
	}
	return &Created{c.m.summary(), append([]string{}, c.warnings...)}, nil
}

// describe reads everything but the records. Group offsets come before the end offsets, so that no group is ahead of the backup.
func (c *creation) describe(ctx context.Context) (err error) {
	offsets, err := c.source.GroupOffsets(ctx, c.opt.Topics.Matches, c.opt.TxnWait)
	if err != nil {
		return err
	}
	if c.m.ClusterID, c.topics, err = c.source.Topics(ctx, c.opt.Topics.Matches); err != nil {
		return err
	}
	if len(c.topics) == 0 {
		return fmt.Errorf("%w: no topic is selected, or ACLs hide them all", ErrRefused)
	}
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
	}
	if c.topics[0].ID.IsZero() {
		c.warnings = append(c.warnings, "the source has no topic ids: all records are copied each time, and a re-created topic may go unnoticed")
	}
	for _, o := range offsets {
		if !utf8.ValidString(o.Group) {
			c.omit("the offset of group %q in %s/%d: the name is not UTF-8", o.Group, o.Topic, o.Partition)
		} else if o.Partition < partitions[o.Topic] {
			c.m.Offsets = append(c.m.Offsets, groupOffset{o.Group, o.Topic, o.Partition, o.Offset, []byte(o.Metadata)})
		}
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
	quotas, err := c.source.Quotas(ctx)
	if err != nil {
		return fmt.Errorf("read the quotas (--skip-access leaves them out): %w", err)
	}
	for _, q := range quotas {
		c.m.Quotas = append(c.m.Quotas, quota(q))
	}
	return nil
}

// findBase chooses the backup to build on, if there is one.
func (c *creation) findBase(ctx context.Context) error {
	catalog, err := List(ctx, c.Store) // also for a full backup, to fail early
	if err != nil {
		return err
	}
	if err := catalog.Err(); err != nil {
		c.warnings = append(c.warnings, err.Error())
	}
	b, found := catalog.base(series{c.m.ClusterID, c.m.Selection})
	if c.opt.Full || !found {
		return nil
	}
	base, err := loadManifest(ctx, c.Store, b.Full, b.ID)
	if err != nil {
		return err
	}
	c.m.Full, c.base = base.Full, map[string]*topic{}
	for i := range base.Topics {
		c.base[base.Topics[i].Name] = &base.Topics[i]
	}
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
	c.m.Topics = slices.DeleteFunc(c.m.Topics, func(t topic) bool { return c.gone[t.Name] })
	c.m.Offsets = slices.DeleteFunc(c.m.Offsets, func(o groupOffset) bool { return c.gone[o.Topic] })
	return nil
}

// publish writes the manifest if all its objects exist, and then confirms that its full backup has not been pruned.
func (c *creation) publish(ctx context.Context) error {
	c.Meter.Begin("writing the manifest", 0)
	key := manifestKey(c.m.Full, c.m.ID)
	slices.Sort(c.m.Omitted)
	if err := c.m.check(key); err != nil {
		return err
	}
	if err := c.confirm(ctx, c.m.Full, c.m.Topics); err != nil {
		return err
	}
	c.m.Finished = time.Now().UTC()
	data, err := c.m.encode()
	if err != nil {
		return err
	}
	c.mayBeListed = true
	if err := c.Store.Put(ctx, key, data); err != nil {
		return err
	}
	return c.confirm(ctx, c.m.Full+"/manifests", nil)
}

// confirm lists a directory, which must hold the topics' objects and the manifest of the full backup.
func (c *creation) confirm(ctx context.Context, dir string, topics []topic) error {
	stored, err := takeInventory(ctx, c.Store, dir)
	if err != nil {
		return err
	}
	if _, ok := stored[manifestKey(c.m.Full, c.m.Full)]; !ok && c.m.ID != c.m.Full {
		return fmt.Errorf("full backup %s was pruned during this incremental backup: run it again", c.m.Full)
	}
	return stored.check(topics)
}

// discard removes what a failed backup has written, the manifest first.
func (c *creation) discard(ctx context.Context, cause error) (err error) {
	if errors.Is(cause, store.ErrTimeout) && !c.mayBeListed {
		return nil // it would only time out again
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if c.mayBeListed {
		err = c.Store.Delete(ctx, manifestKey(c.m.Full, c.m.ID))
	}
	// A manifest whose write has failed may still arrive, and must then find its objects.
	if err == nil && !c.mayBeListed {
		err = deleteDir(ctx, c.Store, c.m.dataDir())
	}
	if err != nil {
		return fmt.Errorf("remove the incomplete backup %s: %w", c.m.ID, err)
	}
	return nil
}
