package recordcmd

import (
	"context"
	"errors"
	"fmt"
	"os/signal"
	"syscall"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

var acknowledgements = map[string]kgo.AckStatus{"accept": kgo.AckAccept, "release": kgo.AckRelease, "reject": kgo.AckReject}

// shareOptions are the flags of consume that concern share groups.
type shareOptions struct {
	group       string // empty: none
	acknowledge string
	peek        bool
	startGiven  bool // by -O or --from-beginning
}

// check rejects the flags that would have no effect.
func (o *shareOptions) check(flags *pflag.FlagSet) error {
	if o.group == "" {
		if flags.Changed("share-group") || flags.Changed("acknowledge") || o.peek {
			return cli.Usage("--share-group needs a name, and --acknowledge and --peek need --share-group")
		}
		return nil
	}
	if _, known := acknowledgements[o.acknowledge]; !known {
		return cli.Usage(fmt.Sprintf("--acknowledge %s: write accept, release or reject", o.acknowledge))
	}
	if o.peek && flags.Changed("acknowledge") {
		return cli.Usage("--peek and --acknowledge exclude each other")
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
	r := &queueReader{
		a: a, o: o, member: newShareMember(c, o.share.group, o.topic), kind: acknowledgements[o.share.acknowledge], ends: ends, write: write,
		printedIn: map[int32]int64{}, reachedEnd: map[int32]bool{},
	}
	defer r.close(ctx)
	if err := r.run(ctx); !errors.Is(err, syscall.EPIPE) {
		return err
	}
	return nil
}

func notAShareGroup(name string) error {
	return cli.NewFailure(cli.ExitRefused, "%s is a consumer group: read with -g, or choose another name", name)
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
		return notAShareGroup(o.share.group)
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

// hasOwnStart reports whether share.auto.offset.reset is set on a group.
func hasOwnStart(ctx context.Context, c *client.Client, group string) (bool, error) {
	value, err := ownGroupSetting(ctx, c, group, metadata.SettingShareReset)
	if errors.Is(err, kerr.GroupAuthorizationFailed) { // a worker's ACLs need not allow it to find out
		return false, nil
	}
	return value != "", err
}

// ownGroupSetting returns the value that is set on a group, or "".
func ownGroupSetting(ctx context.Context, c *client.Client, group, name string) (string, error) {
	settings, err := c.SetOnGroup(ctx, group, nil, nil)
	for _, s := range settings {
		if s.Name == name && s.Own {
			return s.Value, nil
		}
	}
	return "", err
}
