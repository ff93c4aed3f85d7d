package recordcmd

import (
	"context"
	"errors"
	"fmt"
	"os/signal"
	"slices"
	"syscall"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

// maxShareRecords bounds the records that the command locks with one fetch.
const maxShareRecords = 500

var acknowledgements = map[string]kgo.AckStatus{"accept": kgo.AckAccept, "release": kgo.AckRelease, "reject": kgo.AckReject}

// shareOptions are the flags of consume that concern share groups.
type shareOptions struct {
	group       string // empty: none
	acknowledge string
	startGiven  bool // by -O or --from-beginning
}

// check rejects the flags that would have no effect.
func (o *shareOptions) check(flags *pflag.FlagSet) error {
	if o.group == "" {
		if flags.Changed("share-group") || flags.Changed("acknowledge") {
			return cli.Usage("--share-group needs a name, and --acknowledge needs --share-group")
		}
		return nil
	}
	if _, known := acknowledgements[o.acknowledge]; !known {
		return cli.Usage(fmt.Sprintf("--acknowledge %s: write accept, release or reject", o.acknowledge))
	}
	if flags.Changed("isolation-level") {
		return cli.Usage("a share group has one isolation level for all members: cordwood group set GROUP share.isolation.level=read_committed")
	}
	for _, name := range []string{"group", "partition", "rack"} {
		if flags.Changed(name) {
			return cli.Usage("--share-group and --" + name + " exclude each other")
		}
	}
	o.startGiven = flags.Changed("offset") || flags.Changed("from-beginning")
	return nil
}

// consumeShared reads a topic as a member of a share group. at has the offsets at which a new group starts, and ends those of -e.
func consumeShared(
	ctx context.Context, a *cli.App, c *client.Client, o *consumeOptions, at, ends map[int32]int64, write func(*kgo.Record) error,
) error {
	if err := startShareGroup(ctx, c, o, at); err != nil {
		return err
	}
	signal.Ignore(syscall.SIGPIPE) // still release the locks when the output pipe closes
	opts := []kgo.Opt{
		kgo.ShareGroup(o.share.group), kgo.ConsumeTopics(o.topic), kgo.FetchMaxWait(cli.ReadMaxWait), kgo.FetchMaxBytes(cli.ReadBytes),
		kgo.ShareAckCallback(noteFailedAcknowledgements(a)), kgo.ShareMaxRecords(maxShareRecords),
	}
	if o.count > 0 { // a record that is locked and not printed loses a delivery attempt
		opts = append(opts, kgo.ShareMaxRecords(int32(min(o.count, maxShareRecords))), kgo.ShareMaxRecordsStrict())
	}
	r, err := a.Connect(ctx, opts...)
	if err != nil {
		return err
	}
	defer r.Close() // releases what was not printed
	for printed := int64(0); o.count == 0 || printed < o.count; {
		maxRecords := int64(maxShareRecords)
		if o.count > 0 {
			maxRecords = min(maxRecords, o.count-printed)
		}
		idle, cancel := context.WithTimeout(ctx, cli.ReadIdle)
		fetches := r.PollRecords(idle, int(maxRecords))
		cancel()
		switch err := printAndAcknowledge(ctx, r, fetches, write, acknowledgements[o.share.acknowledge]); {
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
		printed += int64(fetches.NumRecords())
		if o.toEnd && fetches.NumRecords() == 0 {
			if done, err := shareGroupAtEnd(ctx, c, o, ends); err != nil || done {
				return err
			}
		}
	}
	return nil
}

// printAndAcknowledge acknowledges the records that were printed, even if the output fails or ctx has ended.
func printAndAcknowledge(
	ctx context.Context, r *client.Client, fetches kgo.Fetches, write func(*kgo.Record) error, status kgo.AckStatus,
) (err error) {
	for it := fetches.RecordIter(); !it.Done() && err == nil; {
		record := it.Next()
		if err = write(record); err == nil {
			record.Ack(status)
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finalCommitTimeout)
	defer cancel()
	_ = r.FlushAcks(ctx) // after a timeout the client keeps trying, and noteFailedAcknowledgements reports the outcome
	return err
}

func noteFailedAcknowledgements(a *cli.App) func(*kgo.Client, kgo.ShareAckResults) {
	return func(_ *kgo.Client, results kgo.ShareAckResults) {
		for _, r := range results {
			if r.Err != nil {
				a.Note("%s/%d: an acknowledgement failed, so its records may be delivered again: %s", r.Topic, r.Partition, cli.Describe(r.Err))
			}
		}
	}
}

// startShareGroup sets the offsets in at for partitions without a start offset, unless the group has members, or chooses its own start
// and -O is not given.
func startShareGroup(ctx context.Context, c *client.Client, o *consumeOptions, at map[int32]int64) error {
	if err := c.CheckShareGroups(ctx); err != nil {
		return err
	}
	begin := map[client.TopicPartition]int64{}
	for p, offset := range at {
		begin[client.TopicPartition{Topic: o.topic, Partition: p}] = offset
	}
	switch groups, err := c.DescribeGroups(ctx, o.share.group); {
	case errors.As(err, new(*client.NoGroupError)):
	case err != nil:
		return err
	case groups[0].Type != client.GroupShare:
		return cli.NewFailure(cli.ExitRefused, "%s is a consumer group: read with -g, or choose another name", o.share.group)
	default:
		for _, p := range groups[0].Partitions {
			if p.Committed >= 0 {
				delete(begin, client.TopicPartition{Topic: p.Topic, Partition: p.Partition})
			}
		}
	}
	if len(begin) == 0 {
		return nil
	}
	if !o.share.startGiven {
		if own, err := hasOwnStart(ctx, c, o.share.group); err != nil || own {
			return err
		}
	}
	if err := c.ResetShareGroup(ctx, o.share.group, begin); !errors.As(err, new(*client.BusyGroupError)) {
		return err
	}
	return nil
}

// hasOwnStart reports whether share.auto.offset.reset is set on a group. A worker's ACLs need not allow it to find out.
func hasOwnStart(ctx context.Context, c *client.Client, group string) (bool, error) {
	settings, err := c.SetOnGroup(ctx, group, nil, nil)
	if errors.Is(err, kerr.GroupAuthorizationFailed) {
		return false, nil
	}
	return slices.ContainsFunc(settings, func(s client.GroupSetting) bool { return s.Name == "share.auto.offset.reset" && s.Own }), err
}

// shareGroupAtEnd reports whether a share group has finished all records before the given ends, whichever member did it.
func shareGroupAtEnd(ctx context.Context, c *client.Client, o *consumeOptions, ends map[int32]int64) (bool, error) {
	groups, err := c.DescribeGroups(ctx, o.share.group)
	if errors.As(err, new(*client.NoGroupError)) { // the first heartbeat creates it
		return false, nil
	} else if err != nil {
		return false, err
	}
	finished := 0
	for _, p := range groups[0].Partitions {
		end, wanted := ends[p.Partition]
		if p.Topic == o.topic && wanted && (p.Lag == 0 || p.Share.Oldest >= end) {
			finished++
		}
	}
	return finished == len(ends), nil
}
