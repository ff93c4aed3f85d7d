package recordcmd

import (
	"context"
	"errors"
	"os/signal"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

// finalCommitTimeout bounds the commit of what was printed when the command is interrupted.
const finalCommitTimeout = 5 * time.Second

// consumeAsMember reads a topic as a member of a group, from start where the group has committed nothing. What was printed is committed
// before a rebalance may give the partition to another member. atEnd is checked after an empty poll.
func consumeAsMember(
	ctx context.Context, a *cli.App, o *consumeOptions, start cli.StartAt, write func(*kgo.Record) error, atEnd func() (bool, error),
) error {
	signal.Ignore(syscall.SIGPIPE) // still leave the group when the output pipe closes
	r, err := a.Connect(ctx, append(memberOf(o.group),
		kgo.ConsumeTopics(o.topic), kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(),
		// Other members may know only one of these.
		kgo.Balancers(kgo.CooperativeStickyBalancer(), kgo.StickyBalancer(), kgo.RangeBalancer(), kgo.RoundRobinBalancer()),
		kgo.ConsumeStartOffset(start.Kafka()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchMaxWait(cli.ReadMaxWait), kgo.FetchMaxBytes(cli.ReadBytes), kgo.FetchMaxPartitionBytes(cli.ReadPartBytes),
		cli.IsolationLevel(o.committed), kgo.Rack(o.rack), kgo.RecheckPreferredReplicaInterval(cli.ReadReplicaLease),
	)...)
	if err != nil {
		return err
	}
	defer r.CloseAllowingRebalance() // leaves the group, so that the others need not wait for this member's session to end
	stall := a.WatchStall(r, o.topic)
	for left := o.count; ; {
		maxRecords := int64(cli.MaxPollRecords)
		if left > 0 {
			maxRecords = min(maxRecords, left)
		}
		idle, cancel := context.WithTimeout(ctx, cli.ReadIdle)
		fetches := r.PollRecords(idle, int(maxRecords))
		cancel()
		printed, err := printAndCommit(ctx, r, fetches, write)
		r.AllowRebalance()
		switch {
		case errors.Is(err, syscall.EPIPE):
			return nil
		case err != nil:
			return err
		case ctx.Err() != nil:
			return ctx.Err()
		}
		if err := a.FetchError(fetches); err != nil {
			return err
		}
		if left > 0 {
			if left -= int64(printed); left == 0 {
				return nil
			}
		}
		stall.Polled(ctx, fetches, func() map[int32]int64 { return memberPositions(r, o.topic) })
		if printed == 0 {
			if end, err := atEnd(); err != nil || end {
				return err
			}
		}
	}
}

// memberPositions returns the committed offsets of a member's partitions.
func memberPositions(r *client.Client, topic string) map[int32]int64 {
	positions := map[int32]int64{}
	for p, committed := range r.CommittedOffsets()[topic] {
		positions[p] = committed.Offset
	}
	return positions
}

// printAndCommit prints records, and commits those that were printed even if the output fails or ctx has ended.
func printAndCommit(ctx context.Context, r *client.Client, fetches kgo.Fetches, write func(*kgo.Record) error) (printed int, err error) {
	last := map[int32]*kgo.Record{}
	for it := fetches.RecordIter(); !it.Done() && err == nil; {
		record := it.Next()
		if err = write(record); err == nil {
			last[record.Partition] = record
			printed++
		}
	}
	if printed == 0 {
		return 0, err
	}
	var records []*kgo.Record
	for _, record := range last {
		records = append(records, record)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finalCommitTimeout)
	defer cancel()
	return printed, errors.Join(err, r.CommitRecords(ctx, records...))
}

// commitInitialOffsets commits the offsets in at for partitions without a committed offset, unless the group has members. This makes the
// lag known, and preserves the start position if the command exits before it has read from every partition.
func commitInitialOffsets(ctx context.Context, a *cli.App, c *client.Client, o *consumeOptions, at map[int32]int64) error {
	committed, err := committedIn(ctx, c, o)
	if err != nil {
		return err
	}
	if o.hasOffset && len(committed) > 0 {
		a.Note("warning: %s continues at its committed offsets in %s, whatever -O says; cordwood group reset moves them",
			o.group, cli.Count(len(committed), "partition"))
	}
	begin := map[client.TopicPartition]int64{}
	for p, offset := range at {
		if _, ok := committed[p]; !ok {
			begin[client.TopicPartition{Topic: o.topic, Partition: p}] = offset
		}
	}
	if len(begin) == 0 {
		return nil
	}
	err = c.CommitGroup(ctx, o.group, begin)
	var busy *client.BusyGroupError
	if errors.As(err, &busy) {
		return nil
	}
	return err
}

// committedIn returns what the group has committed in the topic, by partition.
func committedIn(ctx context.Context, c *client.Client, o *consumeOptions) (map[int32]int64, error) {
	out := map[int32]int64{}
	groups, err := c.DescribeGroups(ctx, o.group)
	var none *client.NoGroupError
	if errors.As(err, &none) {
		return out, nil
	}
	for _, g := range groups {
		for _, p := range g.Partitions {
			if p.Topic == o.topic && p.Committed >= 0 {
				out[p.Partition] = p.Committed
			}
		}
	}
	return out, err
}

// groupAtEnd reports whether a group has read a topic up to the given ends, whichever member did it. starts is where it begins in
// partitions without a commit.
func groupAtEnd(ctx context.Context, c *client.Client, o *consumeOptions, starts, ends map[int32]int64) (bool, error) {
	committed, err := committedIn(ctx, c, o)
	if err != nil {
		return false, err
	}
	positions := map[client.TopicPartition]int64{}
	for p, start := range starts {
		offset, hasCommit := committed[p]
		if !hasCommit {
			offset = start
		}
		positions[client.TopicPartition{Topic: o.topic, Partition: p}] = offset
	}
	// A position can stay below the end for ever: no member commits past trailing transaction markers or aborted records.
	unread, err := cli.Backlog(ctx, c, positions, o.committed)
	if err != nil {
		return false, err
	}
	for p, end := range ends {
		nextRecord := unread[client.TopicPartition{Topic: o.topic, Partition: p}].Next
		if nextRecord < end {
			return false, nil
		}
	}
	return true, nil
}
