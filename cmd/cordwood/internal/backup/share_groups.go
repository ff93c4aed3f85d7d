package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/transport/client"
)

// shareGroup is a share group in a manifest. It is apart from the offsets of consumer groups, because releases without share groups
// would restore it as one of those; they ignore this field.
type shareGroup struct {
	Name    string               `json:"group"`
	Configs logcopy.ShareConfigs `json:"configs"`
	Offsets []startOffset        `json:"startOffsets"` // by topic and partition
}

type startOffset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
}

// describeShareGroups adds the share groups among offsets. partitions has the partition count of each topic in the backup.
func (c *creation) describeShareGroups(ctx context.Context, offsets []logcopy.GroupOffset, partitions map[string]int32) error {
	starts := map[string][]startOffset{}
	for _, o := range offsets {
		if o.Share && o.Partition < partitions[o.Topic] {
			starts[o.Group] = append(starts[o.Group], startOffset{o.Topic, o.Partition, o.Offset})
		}
	}
	for _, name := range logcopy.ShareGroupsOf(offsets) {
		if !utf8.ValidString(name) {
			c.omit("share group %q: the name is not UTF-8", name)
			continue
		}
		switch configs, err := c.source.ShareConfigs(ctx, name); {
		case logcopy.Forbidden(err): // without its configs it would be restored as another queue
			c.warn("the backup lacks share group %s: the permission DescribeConfigs on it is missing", name)
		case err != nil:
			return fmt.Errorf("configs of share group %s: %w", name, err)
		case len(starts[name]) > 0:
			c.m.ShareGroups = append(c.m.ShareGroups, shareGroup{name, configs, starts[name]})
		}
	}
	return nil
}

// keepShareOffsets removes the start offsets in other topics, and the groups that have none left.
func (m *manifest) keepShareOffsets(keep func(topic string) bool) {
	var groups []shareGroup
	for _, g := range m.ShareGroups {
		g.Offsets = slices.DeleteFunc(slices.Clone(g.Offsets), func(o startOffset) bool { return !keep(o.Topic) })
		if len(g.Offsets) > 0 {
			groups = append(groups, g)
		}
	}
	m.ShareGroups = groups
}

// offsetsToRestore returns the offsets of the consumer groups, and those of the share groups whose configs are in place.
func (r *restoration) offsetsToRestore(ctx context.Context) ([]logcopy.GroupOffset, error) {
	var offsets []logcopy.GroupOffset
	for _, o := range r.m.Offsets {
		offsets = append(offsets,
			logcopy.GroupOffset{Group: o.Group, Topic: o.Topic, Partition: o.Partition, Offset: o.Offset, Metadata: string(o.Metadata)})
	}
	for _, g := range r.m.ShareGroups {
		switch err := r.restoreShareConfigs(ctx, &g); {
		case logcopy.Forbidden(err), errors.Is(err, client.ErrNoShareGroups):
			r.result.Skipped = append(r.result.Skipped, fmt.Sprintf("share group %s: %v", g.Name, err))
			continue
		case err != nil:
			return nil, fmt.Errorf("configs of share group %s (--skip-groups leaves it out): %w", g.Name, err)
		}
		for _, o := range g.Offsets {
			offsets = append(offsets, logcopy.GroupOffset{Group: g.Name, Topic: o.Topic, Partition: o.Partition, Offset: o.Offset, Share: true})
		}
	}
	return offsets, nil
}

// restoreShareConfigs sets a group's configs, unless it exists or has some: clients may rely on those.
func (r *restoration) restoreShareConfigs(ctx context.Context, g *shareGroup) error {
	if err := r.target.CheckShareGroups(ctx); err != nil {
		return err
	}
	have, err := r.target.ShareConfigs(ctx, g.Name)
	wanted := g.Configs.Renamed(r.newName)
	difference := wanted.Difference(have)
	if err != nil || difference == "" {
		return err
	}
	here, err := r.target.GroupHere(ctx, g.Name)
	if err != nil {
		return err
	}
	if here.Name != "" || len(have) > 0 {
		r.warn("group %s keeps its configs: %s", g.Name, difference)
		return nil
	}
	return r.target.ReplaceShareConfigs(ctx, g.Name, have, wanted)
}
