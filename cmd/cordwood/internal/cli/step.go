package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"cordwood/transport/client"
)

// UnknownAmount stands for an amount that could not be found.
const UnknownAmount = "amount unknown"

// Step is something destructive that a command is about to do.
type Step struct {
	// Action says what happens to which objects, such as "deleting topic orders".
	Action string
	// Amount says how much that is, unless Action does, or Measure has to find it.
	Amount string
	// Measure looks up the amount. If it fails or takes too long, the amount is unknown.
	Measure func(context.Context, *client.Client) (string, error)
	// Place is set if the step does not go to the cluster that the global flags lead to.
	Place string
	// Reported means that the command's output describes the step, so that --yes need not.
	Reported bool
}

// DescribeStep names the cluster, the objects and the amount, within LookupBudget.
func (a *App) DescribeStep(ctx context.Context, s Step) string {
	if s.Place == "" {
		cluster := a.clusterIdentity(ctx) // resolves the options
		s.Place = cluster.describe(a.options.Seeds)
	}
	if s.Measure != nil {
		var err error
		if s.Amount, err = Lookup(ctx, a, s.Measure); err != nil {
			s.Amount = UnknownAmount
		}
	}
	if s.Amount != "" {
		s.Action += " (" + s.Amount + ")"
	}
	return Visible(s.Place + ": " + s.Action)
}

// Announce describes a step on standard error, unless -q.
func (a *App) Announce(ctx context.Context, s Step) {
	if !a.Quiet {
		a.Note("%s", a.DescribeStep(ctx, s))
	}
}

func (i identity) describe(seeds []string) string {
	name := "unknown cluster"
	if i.id != "" {
		name = "cluster " + i.id
	}
	if len(seeds) == 0 {
		return name
	}
	return name + " at " + strings.Join(seeds, ",")
}

// Named is "topic a" or "topics a, b". It omits no name, since each is about to be hit.
func Named(noun string, names []string) string {
	if len(names) != 1 {
		noun += "s"
	}
	return noun + " " + strings.Join(names, ", ")
}

// recordsBefore counts the offsets of topics that precede the first record at or after a time, or all with client.End. That is an upper
// bound for the records, because compaction and transaction markers leave offsets without one. It fails if any partition is missing.
func recordsBefore(ctx context.Context, c *client.Client, at int64, topics ...string) (int64, error) {
	admin := kadm.NewClient(c.Client)
	starts, err := admin.ListStartOffsets(ctx, topics...)
	if err := cmp.Or(err, starts.Error()); err != nil {
		return 0, err
	}
	var ends kadm.ListedOffsets
	if at == client.End {
		ends, err = admin.ListEndOffsets(ctx, topics...) // as a time, a negative number would mean the start
	} else {
		ends, err = admin.ListOffsetsAfterMilli(ctx, at, topics...)
	}
	if err := cmp.Or(err, ends.Error()); err != nil {
		return 0, err
	}
	var count int64
	for topic, partitions := range ends {
		for number, end := range partitions {
			start, found := starts.Lookup(topic, number)
			if !found || start.Offset < 0 || end.Offset < 0 {
				return 0, fmt.Errorf("%s/%d has not reported its offsets", topic, number)
			}
			count += max(0, end.Offset-start.Offset)
		}
	}
	return count, nil
}

// upToRecords words a result of recordsBefore.
func upToRecords(count int64) string {
	if count == 0 {
		return "no records"
	}
	return "up to " + Count(int(count), "record")
}

// RecordsOf returns the Measure for the deletion of topics.
func RecordsOf(topics []string) func(context.Context, *client.Client) (string, error) {
	return func(ctx context.Context, c *client.Client) (string, error) {
		count, err := recordsBefore(ctx, c, client.End, topics...)
		if err != nil {
			return "", err
		}
		return upToRecords(count), nil
	}
}
