package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/transport/client"
)

// inspectGroups reads the source's group offsets, and finds the groups that still consume the topics.
func (l *Link) inspectGroups(ctx context.Context, i *inspection, names []string) {
	selected := map[string]bool{}
	for _, name := range names {
		selected[l.State.Topics[name].Source] = true
	}
	var offsets []logcopy.GroupOffset
	var unstarted []string
	err := step(ctx, func(ctx context.Context) (err error) {
		offsets, unstarted, err = l.Source.GroupOffsets(ctx, func(name string) bool { return selected[name] }, 0)
		return err
	})
	if err != nil {
		i.block("source: %w", err)
		return
	}
	for _, warning := range unstarted {
		i.warnings = append(i.warnings, errors.New(warning))
	}
	i.offsets = l.localOffsets(offsets, i.ends)
	withOffsets := groupsOf(offsets)
	conn := l.Source.WithGaps(nil) // GroupOffsets has just heard from every coordinator
	groups, err := conn.Groups(ctx)
	if err != nil {
		i.block("source: list groups: %w", err)
	}
	for _, g := range groups {
		_, hasOffsets := slices.BinarySearch(withOffsets, g.Name)
		if consumes, err := consumes(ctx, conn, g, hasOffsets, selected); err != nil {
			i.block("source: group %s: %w", g.Name, err)
		} else if consumes {
			i.block("group %s still has members on the source: stop them", g.Name)
		}
	}
	l.inspectTargetGroups(ctx, i, names)
}

// inspectTargetGroups finds the groups that would not resume at the source's offsets.
func (l *Link) inspectTargetGroups(ctx context.Context, i *inspection, names []string) {
	var have []logcopy.GroupOffset
	var groups []client.ListedGroup
	err := step(ctx, func(ctx context.Context) (err error) {
		if have, err = l.Target.CurrentGroupOffsets(ctx, func(name string) bool { return slices.Contains(names, name) }); err == nil {
			groups, err = l.Target.WithGaps(nil).Groups(ctx)
		}
		return err
	})
	if err != nil {
		i.block("%w", err)
		i.partial = true
		return
	}
	active, here := map[string]bool{}, map[logcopy.GroupOffset]int64{}
	for _, g := range groups {
		active[g.Name] = g.State != "Empty" && g.State != "Dead"
	}
	key := func(o logcopy.GroupOffset) logcopy.GroupOffset {
		return logcopy.GroupOffset{Group: o.Group, Topic: o.Topic, Partition: o.Partition}
	}
	for _, o := range have {
		here[key(o)] = o.Offset
	}
	for _, o := range i.offsets {
		switch offset, known := here[key(o)]; {
		case known && offset == o.Offset:
		case active[o.Group]:
			i.blockLasting("the offsets of group %s in %s are not copied: %s on this cluster", o.Group, o.Topic, logcopy.SkippedMembers)
		case known:
			i.differing = append(i.differing, fmt.Errorf(
				"group %s has other offsets in %s than on the source; promote copies those, unless a client has committed here",
				o.Group, o.Topic))
		}
		delete(here, key(o))
	}
	for o := range here {
		i.warnings = append(i.warnings, fmt.Errorf(
			"group %s has offsets in %s that the source does not have; they stay unless you delete or reset them", o.Group, o.Topic))
	}
}

// consumes reports whether a group may be consuming one of the topics. Where its assignment is unknown, its offsets decide.
func consumes(ctx context.Context, c *client.Client, listed client.ListedGroup, hasOffsets bool, topics map[string]bool) (bool, error) {
	switch {
	case listed.State == "Empty" || listed.State == "Dead":
		return false, nil
	case listed.Type == client.GroupShare:
	case listed.State != "" && (listed.State != "Stable" || listed.ProtocolType != "consumer"): // Kafka lists no state before 2.6
		return hasOffsets, nil
	}
	described, err := c.DescribeGroups(ctx, listed.Name)
	if errors.As(err, new(*client.NoGroupError)) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	g := &described[0]
	assigned := slices.ContainsFunc(g.Partitions, func(p client.GroupPartition) bool {
		return topics[p.Topic] && (p.Member != "" || p.Share != nil && p.Share.Members > 0)
	})
	return assigned || len(g.Members) > 0 && g.State != "Stable" && hasOffsets, nil
}
