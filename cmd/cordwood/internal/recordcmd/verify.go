package recordcmd

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

// VerifyView is the result of verify.
type VerifyView struct {
	APIVersion            string `json:"apiVersion"`
	Acknowledged          int64  `json:"acknowledged"`
	Found                 int64  `json:"found"`
	Lost                  int64  `json:"lost"`
	Duplicated            int64  `json:"duplicated"`
	Reordered             int64  `json:"reordered"`
	UnacknowledgedPresent int64  `json:"unacknowledgedPresent"`
	Expired               int64  `json:"expired"`
	Verdict               string `json:"verdict"` // ok, lost, duplicated, reordered or unchecked
}

// Table implements cli.View.
func (v *VerifyView) Table(w io.Writer, _ bool) {
	fmt.Fprintf(w, "acknowledged %d   found %d   lost %d   duplicated %d   reordered %d   "+
		"unacknowledged-but-present %d (allowed)   expired %d\nverdict: %s\n",
		v.Acknowledged, v.Found, v.Lost, v.Duplicated, v.Reordered, v.UnacknowledgedPresent, v.Expired, v.Verdict)
}

// Names implements cli.View.
func (v *VerifyView) Names() []string { return []string{v.Verdict} }

// exitCode is 0, 1 when nothing was checked, 20 when something acknowledged is missing, 21 for duplicates or reordering only.
func (v *VerifyView) exitCode() int {
	switch {
	case v.Acknowledged == 0:
		return cli.ExitOther
	case v.Lost > 0:
		return cli.ExitLost
	case v.Duplicated > 0, v.Reordered > 0:
		return cli.ExitOutOfOrder
	}
	return cli.ExitDone
}

// NewVerifyCommand returns the verify command.
func NewVerifyCommand(a *cli.App) *cobra.Command {
	return a.Shaped(&cobra.Command{Use: "verify TOPIC FILE...", Short: "Check that every acknowledged record is present, once and in order",
		Args: cli.Takes(2, -1, "a topic and files of produce --acked"),
		Long: `Read a topic up to its current high watermark and compare it with the files that produce --acked has written.

  lost                        acknowledged, but missing, or at another offset than acknowledged
  duplicated                  one id at two offsets
  reordered                   within a partition a lower number of a tag follows a higher one
  unacknowledged-but-present  ids of the same tags that are in no file: allowed, the acknowledgement was lost on the way
  expired                     acknowledged below the start of the log: deleted by retention, not lost

Exit codes: 0 ok, 1 unchecked (the files list no records), 20 lost, 21 duplicated or reordered only.`,
		ValidArgsFunction: a.CompleteTopics,
		RunE: func(cmd *cobra.Command, args []string) error {
			h := newHistory()
			for _, file := range args[1:] {
				if err := h.readFile(file, a.Note); err != nil {
					return err
				}
			}
			v, err := verify(cmd.Context(), a, args[0], h)
			if err != nil {
				return err
			}
			if err := a.Print(v); err != nil {
				return err
			}
			switch v.Acknowledged {
			case 0:
				f := cli.NewFailure(v.exitCode(), "nothing was checked: no acknowledged records are listed")
				f.Hint = "cordwood produce --acked FILE lists them, except with --acks 0"
				return f
			case v.Expired:
				a.Note("warning: all acknowledged records are below the log start offset, so none could be compared")
			}
			if code := v.exitCode(); code != cli.ExitDone {
				return cli.Exit(code)
			}
			return nil
		}}, &VerifyView{})
}

// verify reads the topic and compares it with h.
func verify(ctx context.Context, a *cli.App, topic string, h *history) (*VerifyView, error) {
	c, err := a.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	partitions, err := a.PartitionsOf(ctx, c, topic, nil)
	if err != nil {
		return nil, err
	}
	h.begin()
	starts, err := c.AllOffsets(ctx, topic, partitions, client.First)
	if err != nil {
		return nil, err
	}
	ends, err := awaitHighWatermarks(ctx, a, c, topic, partitions, h.ends())
	if err != nil {
		return nil, err
	}
	err = a.ReadLog(ctx, c, &cli.LogReader{Topic: topic, From: starts, Ends: ends}, func(r *kgo.Record) (bool, error) {
		if !r.Attrs.IsControl() {
			h.record(r.Partition, r.Offset, recordID(r))
		}
		return true, nil
	})
	if err != nil {
		return nil, err
	}
	// Retention may have deleted records while the log was read.
	if starts, err = c.AllOffsets(ctx, topic, partitions, client.First); err != nil {
		return nil, err
	}
	v := h.result(starts)
	for _, m := range h.missing {
		a.Note("lost: %s, acknowledged at %s/%d offset %d: %s", m.id, topic, m.partition, m.offset, m.why)
	}
	if extra := v.Lost - int64(len(h.missing)); extra > 0 {
		a.Note("and %d more lost", extra)
	}
	return v, nil
}

// awaitHighWatermarks returns the high watermarks. Just after an election the new leader's may still lag, so an end below an acknowledged
// record is polled until --timeout.
func awaitHighWatermarks(
	ctx context.Context, a *cli.App, c *client.Client, topic string, partitions []int32, over map[int32]int64,
) (map[int32]int64, error) {
	wait, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	for {
		ends, err := c.AllOffsets(ctx, topic, partitions, client.End)
		if err != nil {
			return nil, err
		}
		below := false
		for p, end := range ends {
			below = below || end < over[p]
		}
		if !below {
			return ends, nil
		}
		if !client.Pause(wait, cli.RetryInterval) {
			return ends, ctx.Err()
		}
	}
}
