package admincmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

type auditOptions struct {
	filter client.AuditFilter
	since  string
	follow bool
}

// NewAuditCommand returns the audit command.
func NewAuditCommand(a *cli.App) *cobra.Command {
	var o auditOptions
	cmd := a.Shaped(&cobra.Command{Use: "audit", Short: "Show the audit log", Args: cli.Takes(0, 0, "no arguments"),
		Long: `Show changes and denied requests, oldest first.

The nodes write this into the topic __audit while access.mode is report or enforce, or audit.enabled is on. A line can stand for many
identical denials and then includes their count. With -o json each line is one record.`,
		Example: "  cordwood audit --since 1h --refused\n  cordwood audit --user alice --resource topic:orders\n" +
			"  cordwood audit --follow -o json",
		RunE: func(cmd *cobra.Command, _ []string) error { return audit(cmd.Context(), a, &o) }}, client.AuditRecord{})
	f := cmd.Flags()
	f.StringVar(&o.since, "since", "24h", "Where to start: 1h ago, a time as in 2006-01-02T15:04:05Z, or beginning")
	f.BoolVar(&o.follow, "follow", false, "Keep printing new events")
	a.RegisterAs(cmd)
	f.StringVar(&o.filter.User, "user", "", "Only events of this user")
	f.StringVar(&o.filter.Resource, "resource", "", "Only events for this resource: orders, or topic:orders")
	f.BoolVar(&o.filter.Refused, "refused", false, "Only denied requests and failed authentications")
	return cmd
}

func audit(ctx context.Context, a *cli.App, o *auditOptions) error {
	from, err := parseSince(o.since, time.Now())
	if err != nil {
		return err
	}
	c, err := a.Connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	partitions, err := a.PartitionsOf(ctx, c, client.AuditTopic, nil)
	var none *client.NoTopicError
	if errors.As(err, &none) {
		return &cli.Failure{Code: cli.ExitNotFound, Err: errors.New("nothing was recorded yet"),
			Hint: "nodes write the audit log while access.mode is report or enforce, or audit.enabled is on"}
	}
	if err != nil {
		return err
	}
	l := &cli.LogReader{Topic: client.AuditTopic}
	if l.From, err = cli.StartOffsets(ctx, c, l.Topic, partitions, from); err != nil {
		return err
	}
	if !o.follow {
		if l.Ends, err = c.AllOffsets(ctx, l.Topic, partitions, client.End); err != nil {
			return err
		}
	}
	return a.ReadLog(ctx, c, l, func(r *kgo.Record) (bool, error) {
		if r.Attrs.IsControl() {
			return true, nil
		}
		line, err := client.ReadAudit(r.Value)
		if err != nil {
			a.Note("%s/%d: offset %d is left out: %v", r.Topic, r.Partition, r.Offset, err)
			return true, nil
		}
		if !o.filter.Selects(&line) {
			return true, nil
		}
		return true, writeAudit(a, &line)
	})
}

// parseSince reads --since.
func parseSince(s string, now time.Time) (cli.StartAt, error) {
	if ago, err := time.ParseDuration(s); err == nil && ago > 0 {
		return cli.StartAt{Kind: '@', Delta: now.Add(-ago).UnixMilli()}, nil
	}
	if s == "beginning" {
		return cli.StartAt{Kind: 'b'}, nil
	}
	if at, err := cli.ParseStart("--since", "@"+s, now); err == nil {
		return at, nil
	}
	return cli.StartAt{}, cli.Usage(fmt.Sprintf("--since %s: write 1h, 2006-01-02T15:04:05Z or beginning", s))
}

func writeAudit(a *cli.App, r *client.AuditRecord) (err error) {
	switch a.Output {
	case "json":
		return cli.WriteJSON(a.Out, r, true)
	case "yaml":
		return cli.WriteYAML(a.Out, []*client.AuditRecord{r})
	case "name":
		_, err = fmt.Fprintln(a.Out, cli.Visible(r.Resource.Type+":"+r.Resource.Name))
		return err
	}
	from := r.Address
	if a.Output == "wide" {
		from = fmt.Sprintf("%s %s (node %d, %s)", cli.Dash(r.Address), cli.Dash(r.ClientID), r.Node, r.API)
	}
	line := fmt.Sprintf("%s  %-9s  %-16s  %-15s  %s", r.Time.UTC().Format(time.RFC3339), r.Outcome, r.Principal, cli.Dash(from),
		client.AuditSentence(r))
	_, err = fmt.Fprintln(a.Out, cli.Visible(line))
	return err
}
