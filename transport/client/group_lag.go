package client

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// fillLag computes the lag per partition, member and group.
func (c *Client) fillLag(ctx context.Context, g *Group) error {
	if len(g.Partitions) == 0 {
		return nil
	}
	if g.Type == GroupShare {
		return c.fillShareLag(ctx, g)
	}
	readTo := map[TopicPartition]int64{}
	for _, p := range g.Partitions {
		readTo[TopicPartition{p.Topic, p.Partition}] = p.Committed
	}
	unread, err := c.unreadWithinLog(ctx, readTo)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	now, unknown := time.Now(), 0
	for i := range g.Partitions {
		p := &g.Partitions[i]
		u, ok := unread[TopicPartition{p.Topic, p.Partition}]
		if !ok {
			unknown++
			continue
		}
		p.LogEnd = u.End
		if p.Committed < 0 {
			p.Uncommitted = u.Records() // not lag: the start offset depends on the members' auto.offset.reset
			g.Uncommitted += p.Uncommitted
			continue
		}
		p.Lag = u.Records()
		switch {
		case p.Lag == 0:
			p.LagSeconds = 0
		case !u.Since.IsZero():
			p.LagSeconds = max(0, now.Sub(u.Since).Seconds())
		}
		g.Lag = max(g.Lag, 0) + p.Lag
		g.LagSeconds = max(g.LagSeconds, p.LagSeconds)
		if i := slices.IndexFunc(g.Members, func(m GroupMember) bool { return m.ID == p.Member }); i >= 0 {
			g.Members[i].Lag = max(g.Members[i].Lag, 0) + p.Lag
		}
	}
	if unknown > 0 {
		c.gap(err, "the lag of group %s is unknown in %d of %d partitions", g.Name, unknown, len(g.Partitions))
	}
	return nil
}

// unreadWithinLog is Unread, in which a negative offset stands for the log start. Cordwood resolves it; Apache Kafka must be asked.
func (c *Client) unreadWithinLog(ctx context.Context, readTo map[TopicPartition]int64) (map[TopicPartition]Unread, error) {
	unread, err := c.Unread(ctx, readTo)
	unresolved := map[string][]int32{}
	for at, u := range unread {
		if u.Next < 0 {
			unresolved[at.Topic] = append(unresolved[at.Topic], at.Partition)
		}
	}
	for topic, partitions := range unresolved {
		starts, startErr := c.Offsets(ctx, topic, partitions, First)
		if startErr != nil {
			err = startErr
		}
		for _, p := range partitions {
			at := TopicPartition{topic, p}
			if start, found := starts[p]; found {
				unread[at] = Unread{End: unread[at].End, Next: start}
			} else {
				delete(unread, at)
			}
		}
	}
	return unread, err
}

// LagOmits describes what Lag leaves out, such as "7 records in 1 partition without a committed offset". It is empty if Lag is complete.
func (g *Group) LagOmits() string {
	var omitted []string
	if g.Uncommitted > 0 {
		omitted = append(omitted, plural(g.Uncommitted, "record", "records")+" in "+g.uncommittedPartitions())
	}
	if n := g.countPartitions(func(p *GroupPartition) bool { return p.LogEnd < 0 }); n > 0 {
		omitted = append(omitted, fmt.Sprintf("%d of %d partitions, whose end offsets are unknown", n, len(g.Partitions)))
	}
	return strings.Join(omitted, ", and ")
}

// uncommittedPartitions counts, in words, the partitions that have records and no committed offset.
func (g *Group) uncommittedPartitions() string {
	n := g.countPartitions(func(p *GroupPartition) bool { return p.Uncommitted > 0 })
	return plural(n, "partition", "partitions") + " without a committed offset"
}

func (g *Group) countPartitions(matches func(*GroupPartition) bool) (n int64) {
	for i := range g.Partitions {
		if matches(&g.Partitions[i]) {
			n++
		}
	}
	return n
}
