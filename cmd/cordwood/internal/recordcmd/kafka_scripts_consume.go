package recordcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/signal"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/kafkascript"
	"cordwood/transport/client"
)

// consoleConsumer is kafka-console-consumer.
func (s *scriptRun) consoleConsumer(ctx context.Context, consumer *kafkascript.Consumer) error {
	signal.Ignore(syscall.SIGPIPE) // still commit and leave the group when the output pipe closes
	if err := s.prepareTopics(ctx, consumer); err != nil {
		return err
	}
	opts := append(s.command.Options, cli.IsolationLevel(consumer.ReadCommitted), kgo.FetchMaxWait(cli.ReadMaxWait),
		kgo.FetchMaxBytes(cli.ReadBytes), kgo.RecheckPreferredReplicaInterval(cli.ReadReplicaLease))
	if consumer.Group != "" {
		opts = append(opts, memberOf(consumer.Group)...)
	}
	c, err := s.dial(ctx, opts...)
	if err != nil {
		return err
	}
	defer c.CloseAllowingRebalance()
	printed, err := s.printRecords(ctx, c, consumer)
	fmt.Fprintf(s.Err, "Processed a total of %d messages\n", printed)
	return err
}

// prepareTopics checks the subscription, and commits where a group starts. Otherwise a group that starts at the end and reads nothing
// would skip the records that arrive before its next run.
func (s *scriptRun) prepareTopics(ctx context.Context, consumer *kafkascript.Consumer) error {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	c, err := s.dial(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	topics, err := consumer.Topics(ctx, c)
	if err != nil {
		return err
	}
	if len(topics) == 0 {
		s.warn("no such topic exists yet: waiting for it")
	}
	if !consumer.Commit {
		return nil
	}
	from, offsets := cli.StartAt{Kind: 'e'}, c
	if consumer.FromBeginning {
		from = cli.StartAt{Kind: 'b'}
	}
	if consumer.ReadCommitted {
		offsets = c.WithStableOffsets()
	}
	for _, topic := range topics {
		partitions, err := s.PartitionsOf(ctx, c, topic, nil)
		if err != nil {
			return err
		}
		at, err := cli.StartOffsets(ctx, offsets, topic, partitions, from)
		if err != nil {
			return err
		}
		if err := commitInitialOffsets(ctx, s.App, c, &consumeOptions{topic: topic, group: consumer.Group}, at); err != nil {
			return err
		}
	}
	return nil
}

// printRecords prints until --max-messages, --timeout-ms, an interrupt or a closed output pipe ends it.
func (s *scriptRun) printRecords(ctx context.Context, c *client.Client, consumer *kafkascript.Consumer) (printed int64, err error) {
	write := func(r *kgo.Record) error {
		line, err := consumer.Format(r)
		if err != nil {
			return err
		}
		if _, err := io.WriteString(s.Out, line); err != nil {
			return err
		}
		printed++
		return nil
	}
	for lastRecord := time.Now(); printed != consumer.MaxMessages; {
		limit, wait := int64(cli.MaxPollRecords), cli.ReadIdle
		if consumer.MaxMessages > 0 {
			limit = min(limit, consumer.MaxMessages-printed)
		}
		if consumer.IdleTimeout >= 0 {
			wait = min(wait, consumer.IdleTimeout-time.Since(lastRecord))
		}
		poll, cancel := context.WithTimeout(ctx, wait)
		fetches := c.PollRecords(poll, int(limit))
		cancel()
		if consumer.Commit {
			err = printAndCommitByTopic(ctx, c, fetches, write)
		} else {
			for it := fetches.RecordIter(); !it.Done() && err == nil; {
				err = write(it.Next())
			}
		}
		c.AllowRebalance()
		if errors.Is(err, syscall.EPIPE) {
			return printed, nil
		}
		if err := errors.Join(err, ctx.Err(), s.FetchError(fetches)); err != nil {
			return printed, err
		}
		if fetches.NumRecords() > 0 {
			lastRecord = time.Now()
		} else if consumer.IdleTimeout >= 0 && time.Since(lastRecord) >= consumer.IdleTimeout {
			s.warn("TimeoutException: no record for %s (--timeout-ms)", consumer.IdleTimeout)
			break
		}
	}
	return printed, nil
}

// printAndCommitByTopic calls printAndCommit, which tells partitions apart only by number, for one topic at a time.
func printAndCommitByTopic(ctx context.Context, c *client.Client, fetches kgo.Fetches, write func(*kgo.Record) error) (err error) {
	fetches.EachTopic(func(topic kgo.FetchTopic) {
		if err == nil {
			_, err = printAndCommit(ctx, c, kgo.Fetches{{Topics: []kgo.FetchTopic{topic}}}, write)
		}
	})
	return err
}
