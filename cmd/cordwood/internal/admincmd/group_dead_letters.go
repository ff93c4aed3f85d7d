package admincmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

const (
	// deadLetterHeader is the prefix of the headers of a dead letter (KIP-1191).
	deadLetterHeader = "__dlq.errors."
	// maxDeadLetters bounds the letters that one run keeps in memory.
	maxDeadLetters = 1_000_000
)

// deadLetter names a record that a share group has given up on.
type deadLetter struct {
	Topic      string `json:"topic"`
	Partition  int32  `json:"partition"`
	Offset     int64  `json:"offset"`
	Deliveries int64  `json:"deliveries"` // -1: unknown
	Reason     string `json:"reason"`
	Timestamp  int64  `json:"timestamp"`         // of the letter, milliseconds since 1970
	Status     string `json:"status,omitempty"`  // of a replay: replayed, copied, gone or failed
	Message    string `json:"message,omitempty"` // why it is gone, or has failed

	CopyOmitted string `json:"copyOmitted,omitempty"` // why the letter lacks the key and value that the group asked for

	copyAt *recordPosition // of the letter, if it has the record's key or value
}

type recordPosition struct {
	partition int32
	offset    int64
}

func compareDeadLetters(a, b *deadLetter) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
}

type deadLettersView struct {
	APIVersion string        `json:"apiVersion"`
	Group      string        `json:"group"`
	Topic      string        `json:"topic"`                // the dead-letter topic
	ReplayedTo string        `json:"replayedTo,omitempty"` // with --replay-to
	Letters    []*deadLetter `json:"letters"`              // the latest for each record, by topic, partition and offset
}

func (v *deadLettersView) Table(w io.Writer, _ bool) {
	last := "REASON"
	if v.ReplayedTo != "" {
		last = "STATUS"
	}
	fmt.Fprintln(w, "TOPIC\tPART\tOFFSET\tDELIVERIES\tTIME\t"+last)
	for _, l := range v.Letters {
		text := cmp.Or(l.Status, cli.Dash(l.Reason))
		if l.Message != "" {
			text += ": " + l.Message
		}
		if l.CopyOmitted != "" {
			text += " (no copy: " + l.CopyOmitted + ")"
		}
		fmt.Fprintf(w, "%s\t%d\t%d\t%s\t%s\t%s\n", l.Topic, l.Partition, l.Offset, cli.IntOrDash(l.Deliveries),
			time.UnixMilli(l.Timestamp).UTC().Format(time.RFC3339), text)
	}
}

func (v *deadLettersView) Names() []string {
	var out []string
	for _, l := range v.Letters {
		out = append(out, fmt.Sprintf("%s/%d:%d", l.Topic, l.Partition, l.Offset))
	}
	return out
}

type deadLettersOptions struct {
	group    string
	topic    string // empty: the group's
	from     cli.StartAt
	replayTo string
}

func newGroupDeadLetters(a *cli.App) *cobra.Command {
	var o deadLettersOptions
	var offset string
	cmd := a.Shaped(&cobra.Command{Use: "dead-letters GROUP", Short: "List or replay the records that a share group gave up on",
		Long: `List the records that a share group has rejected, or delivered share.delivery.count.limit times, from its dead-letter topic.

--replay-to reads each of them from its own topic, with your credentials, and produces its key, value and headers to another.
Naming the original topic redelivers them to every group that reads it.

  replayed  the original record was produced
  copied    the original is gone; the key and value in its letter were produced
  gone      neither exists
  failed    it could not be read or produced

A replay leaves the letters where they are. To skip those that were replayed before, start later with -O, as in cordwood consume.`,
		Example: "  cordwood group dead-letters workers\n" +
			"  cordwood group dead-letters workers -O @-1h --replay-to jobs-retry",
		Args:              cli.Takes(1, 1, "a share group"),
		ValidArgsFunction: CompleteGroups(a),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			o.group = args[0]
			if o.from, err = cli.ParseStart("-O", offset, time.Now()); err != nil {
				return err
			}
			if cmd.Flags().Changed("replay-to") && (o.replayTo == "" || a.Watch > 0) {
				return cli.Usage("--replay-to needs a topic, and cannot be repeated with --watch")
			}
			return a.Show(cmd.Context(), &deadLettersView{}, func(ctx context.Context) (cli.View, error) { return deadLetters(ctx, a, o) })
		}}, &deadLettersView{})
	f := cmd.Flags()
	f.StringVar(&o.replayTo, "replay-to", "", "Produce the records to this topic")
	f.StringVar(&o.topic, "topic", "", "Dead-letter topic to read, instead of the group's errors.deadletterqueue.topic.name")
	f.StringVarP(&offset, "offset", "O", "beginning", "Where to start in the dead-letter topic")
	return cmd
}

func deadLetters(ctx context.Context, a *cli.App, o deadLettersOptions) (cli.View, error) {
	c, err := a.Connect(ctx, replayOptions(a)...)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	if o.topic == "" {
		if o.topic, err = deadLetterTopic(ctx, a, c, o.group); err != nil {
			return nil, err
		}
	}
	if o.replayTo == o.topic {
		return nil, cli.Usage("--replay-to must not be the dead-letter topic")
	}
	if o.replayTo != "" {
		if _, err := a.PartitionsOf(ctx, c, o.replayTo, nil); err != nil {
			return nil, err
		}
	}
	v := &deadLettersView{APIVersion: cli.APIVersion, Group: o.group, Topic: o.topic, ReplayedTo: o.replayTo}
	if v.Letters, err = readDeadLetters(ctx, a, c, &o); err != nil {
		return nil, err
	}
	if o.replayTo == "" {
		return v, nil
	}
	return replayDeadLetters(ctx, a, c, v)
}

func deadLetterTopic(ctx context.Context, a *cli.App, c *client.Client, group string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	settings, err := c.SetOnGroup(ctx, group, nil, nil)
	if err != nil {
		return "", err
	}
	for _, s := range settings {
		if s.Name == "errors.deadletterqueue.topic.name" && s.Value != "" {
			return s.Value, nil
		}
	}
	f := cli.NewFailure(cli.ExitNotFound, "group %s has no dead-letter topic", group)
	f.Hint = "set errors.deadletterqueue.topic.name with cordwood group set, or name a former one with --topic"
	return "", f
}

// readDeadLetters returns the group's latest letter about each record. A crash of a leader, or a reset, can cause several.
func readDeadLetters(ctx context.Context, a *cli.App, c *client.Client, o *deadLettersOptions) ([]*deadLetter, error) {
	partitions, err := a.PartitionsOf(ctx, c, o.topic, nil)
	if err != nil {
		return nil, err
	}
	reader := &cli.LogReader{Topic: o.topic}
	if reader.From, err = cli.StartOffsets(ctx, c, o.topic, partitions, o.from); err != nil {
		return nil, err
	}
	if reader.Ends, err = c.AllOffsets(ctx, o.topic, partitions, client.End); err != nil {
		return nil, err
	}
	letters, malformed := []*deadLetter{}, 0
	err = a.ReadLog(ctx, c, reader, func(r *kgo.Record) (bool, error) {
		if r.Attrs.IsControl() || deadLetterField(r, "group") != o.group {
			return true, nil
		}
		if len(letters) == maxDeadLetters {
			return false, cli.NewFailure(cli.ExitRefused, "%s has more than %d letters of the group: start later with -O", o.topic, maxDeadLetters)
		}
		if letter, ok := parseDeadLetter(r); ok {
			letters = append(letters, letter)
		} else {
			malformed++
		}
		return true, nil
	})
	if malformed > 0 {
		a.Note("%s: left out %s of the group without a valid topic, partition and offset", o.topic, cli.Count(malformed, "letter"))
	}
	slices.SortStableFunc(letters, func(x, y *deadLetter) int {
		return cmp.Or(compareDeadLetters(x, y), cmp.Compare(y.Timestamp, x.Timestamp))
	})
	return slices.CompactFunc(letters, func(x, y *deadLetter) bool { return compareDeadLetters(x, y) == 0 }), err
}

// deadLetterField returns the last header of that name, as Kafka's clients do.
func deadLetterField(r *kgo.Record, name string) string {
	for _, h := range slices.Backward(r.Headers) {
		if h.Key == deadLetterHeader+name {
			return string(h.Value)
		}
	}
	return ""
}

func parseDeadLetter(r *kgo.Record) (_ *deadLetter, ok bool) {
	number := func(name string, bits int) int64 {
		n, err := strconv.ParseInt(deadLetterField(r, name), 10, bits)
		if err != nil {
			return -1
		}
		return max(n, -1)
	}
	l := &deadLetter{
		Topic: deadLetterField(r, "topic"), Partition: int32(number("partition", 32)), Offset: number("offset", 63),
		Deliveries: number("delivery.count", 16), Reason: deadLetterField(r, "message"), Timestamp: r.Timestamp.UnixMilli(),
		CopyOmitted: deadLetterField(r, "copy.omitted"),
	}
	if r.Key != nil || r.Value != nil {
		l.copyAt = &recordPosition{r.Partition, r.Offset}
	}
	return l, l.Topic != "" && l.Partition >= 0 && l.Offset >= 0
}
