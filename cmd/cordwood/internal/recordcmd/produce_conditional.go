package recordcmd

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
	"cordwood/transport/client"
)

func isExpectedOffset(h kgo.RecordHeader) bool { return h.Key == record.ExpectedOffsetHeader }

// checkCondition validates --expect-offset.
func (o *ProduceOptions) checkCondition(cmd *cobra.Command) error {
	o.conditional = cmd.Flags().Changed("expect-offset")
	switch {
	case !o.conditional:
		return nil
	case o.expectOffset < 0:
		return cli.Usage("--expect-offset must not be negative")
	case o.AcksCount != -1:
		return cli.Usage("--expect-offset needs --acks all: without idempotence, a retry would conflict with its own first attempt")
	case o.create || o.repartition:
		return cli.Usage("--expect-offset cannot be combined with --create or --repartition")
	case slices.ContainsFunc(o.header, isExpectedOffset):
		return cli.Usage("--expect-offset sets the header " + record.ExpectedOffsetHeader + " itself")
	}
	return nil
}

// prepareCondition chooses the partition of a conditional run, and waits until its leader has shown that it checks conditions.
func (o *ProduceOptions) prepareCondition(ctx context.Context, c *client.Client, leaders *client.Leaders) error {
	if o.Partition < 0 && len(leaders.Nodes) > 1 {
		return cli.Usage(fmt.Sprintf("--expect-offset needs -p, because %s has %d partitions", o.Topic, len(leaders.Nodes)))
	}
	o.Partition = max(o.Partition, 0)
	for {
		err := o.probeCondition(ctx, c)
		if err == nil {
			return nil
		}
		transient := neverWritten(err) || cli.ExitCodeOf(err) == cli.ExitUnreachable
		if !transient || !client.Pause(ctx, cli.RetryInterval) {
			return err
		}
	}
}

// probeCondition sends a record that no broker appends: its expected offset is malformed, and its acks are impossible. Only a leader
// that checks conditions complains about the first. Unlike DescribeConfigs, this needs no ACL beyond Write.
func (o *ProduceOptions) probeCondition(ctx context.Context, c *client.Client) error {
	probe := &kgo.Record{Topic: o.Topic, Partition: o.Partition, Key: []byte{}, Timestamp: time.Now(),
		Headers: []kgo.RecordHeader{{Key: record.ExpectedOffsetHeader}}}
	_, _, err := c.WriteOne(ctx, probe, math.MaxInt16)
	switch {
	case errors.Is(err, kerr.InvalidRecord) && strings.Contains(err.Error(), record.ExpectedOffsetHeader):
		return nil
	case err == nil || errors.Is(err, kerr.InvalidRequiredAcks):
		return &cli.Failure{Code: cli.ExitRefused,
			Err: fmt.Errorf("the leader of %s/%d does not check conditions; nothing was written", o.Topic, o.Partition),
			Hint: fmt.Sprintf("cordwood topic alter %s -c %s=%s -c %s=false", o.Topic, metadata.SettingAppendConditions,
				metadata.ConditionsRequired, metadata.SettingUncleanElection)}
	}
	return err
}

// conditionalSink sends one record at a time, each expecting the offset after its predecessor. A pipelined record could match by accident
// after its predecessor has lost to another writer. The first failure ends the run.
type conditionalSink struct {
	Sink
	next     int64 // the expected offset
	written  int
	abort    context.CancelCauseFunc
	refusals *refusals
}

// Send returns once the record has its outcome, or ctx ends.
func (s *conditionalSink) Send(ctx context.Context, r *kgo.Record, done func(*kgo.Record, error)) {
	r.Headers = slices.DeleteFunc(r.Headers, isExpectedOffset) // --input json may replay a conditional topic
	r.Headers = append(r.Headers, kgo.RecordHeader{Key: record.ExpectedOffsetHeader, Value: strconv.AppendInt(nil, s.next, 10)})
	outcome := make(chan error, 1)
	s.Sink.Send(ctx, r, func(r *kgo.Record, err error) {
		done(r, err)
		outcome <- err
	})
	select {
	case <-ctx.Done():
	case err := <-outcome:
		if err != nil {
			s.abort(s.explain(r, s.refusals.withMessage(r.Partition, err)))
			return
		}
		s.next = r.Offset + 1
		s.written++
	}
}

// explain returns the error that ends the run after r has failed.
func (s *conditionalSink) explain(r *kgo.Record, err error) error {
	before := cli.Count(s.written, "record")
	switch {
	case errors.Is(err, kerr.OffsetOutOfRange):
		return &cli.Failure{Code: cli.ExitConflict, Kafka: kerr.OffsetOutOfRange.Message,
			Err:  fmt.Errorf("conflict: %s/%d does not end at offset %d; %s written before that", r.Topic, r.Partition, s.next, before),
			Hint: "read the partition up to its high watermark, decide again, and expect that offset"}
	case s.written > 0:
		return cli.NewFailure(cli.ExitPartial, "stopped after %s: %w", before, err)
	}
	return err
}
