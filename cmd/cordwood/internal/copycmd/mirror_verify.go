package copycmd

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/cmd/cordwood/internal/mirror"
)

// mirrorVerifyFlags are the flags of mirror verify. parse completes the last two fields.
type mirrorVerifyFlags struct {
	source   sourceFlags
	rate     string
	parallel int
	all      bool
	ignore   []string

	meter   logcopy.Meter
	ignored []logcopy.Selection
}

func (f *mirrorVerifyFlags) parse(topics []string) (err error) {
	switch {
	case f.parallel < 1 || f.parallel > maxParallel:
		return cli.Usage(fmt.Sprintf("--parallel must be from 1 to %d", maxParallel))
	case f.all && len(topics) > 0:
		return cli.Usage("--all takes no topics")
	case !f.all && len(f.ignore) > 0:
		return cli.Usage("--ignore needs --all")
	}
	for _, pattern := range f.ignore {
		s, err := logcopy.NewSelection(pattern)
		if err != nil || pattern == "" {
			return cli.Usage(fmt.Sprintf("--ignore %q is not a regular expression for KIND/NAME, such as 'quota/.*'", pattern))
		}
		f.ignored = append(f.ignored, s)
	}
	f.meter.Rate, err = byteRate(f.rate)
	return err
}

func newMirrorVerify(a *cli.App) *cobra.Command {
	var f mirrorVerifyFlags
	cmd := a.Shaped(&cobra.Command{Use: "verify NAME [TOPIC...]", Short: "Compare a mirror with its source",
		Long: "Read both clusters and compare the offsets that both hold: batches byte for byte, or the latest committed record of each key " +
			"if a topic is compacted. The source of a promoted topic must have no later records. --all also accounts for groups, configs, " +
			"ACLs, users and quotas. Exits with 20 if anything differs, and with 8 if something is stopped, hidden or cannot be read.",
		Example: "  cordwood mirror verify old --all\n  cordwood mirror verify old orders --rate 50MiB",
		Args:    cli.Takes(1, -1, "a mirror, and optionally topics"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.parse(args[1:]); err != nil {
				return err
			}
			for _, pattern := range f.ignore {
				a.Warn(prefixWarning("--ignore", pattern))
			}
			return showOnce(cmd.Context(), a, func(ctx context.Context) (cli.View, error) {
				defer reportProgress(ctx, a, &f.meter)()
				return withLink(ctx, a, &f.source, args[0], func(l *mirror.Link) (cli.View, error) { return f.verify(ctx, l, args[1:]) })
			})
		}}, &mirrorVerifiedView{})
	flags := cmd.Flags()
	flags.StringVar(&f.rate, "rate", "", "Limit in bytes per second, read from both clusters together, such as 50MiB")
	flags.IntVar(&f.parallel, "parallel", 4, "Partitions at a time")
	flags.BoolVar(&f.all, "all", false, "Also account for every other topic, group, config, ACL, user and quota of the source")
	flags.StringArrayVar(&f.ignore, "ignore", nil, "Regular expression for the KIND/NAME of items that --all accepts as left out; repeatable")
	return f.source.register(cmd)
}

func (f *mirrorVerifyFlags) verify(ctx context.Context, l *mirror.Link, names []string) (cli.View, error) {
	if f.all {
		if err := l.AwaitTopics(ctx, &f.meter); err != nil {
			return nil, err
		}
	}
	topics, err := l.Verify(ctx, names, f.parallel, &f.meter)
	if err != nil {
		return nil, err
	}
	v := newMirrorVerifiedView(l.Name, topics)
	if f.all {
		if err := l.AwaitSettings(ctx, &f.meter); err != nil {
			return nil, err
		}
		f.meter.Begin("comparing groups, configs and access", 0)
		items, err := l.Inventory(ctx, topics, f.ignored)
		if err != nil {
			return nil, err
		}
		v.addItems(items)
	}
	return v, v.failure()
}

type mirrorVerifiedView struct {
	APIVersion string `json:"apiVersion"`
	Mirror     string `json:"mirror"`
	// Differences counts the topics, partitions and items that differ, and Incomplete the others that are stopped, hidden or have failed.
	Differences int                       `json:"differences"`
	Incomplete  int                       `json:"incomplete"`
	Topics      []*mirror.TopicComparison `json:"topics"`
	Items       []mirror.Item             `json:"items,omitempty"` // with --all
}

func (v *mirrorVerifiedView) addItems(items []mirror.Item) {
	v.Items = items
	for _, item := range items {
		if item.Verdict == mirror.VerdictDifferent {
			v.Differences++
		} else if item.Unexplained() {
			v.Incomplete++
		}
	}
}

// itemTable counts the equal items, and lists them only if wide is set.
func (v *mirrorVerifiedView) itemTable(w io.Writer, wide bool) {
	_, _ = fmt.Fprintln(w, "\nKIND\tVERDICT\tNAME\tDETAIL")
	equal := map[string]int{}
	for _, item := range v.Items {
		if item.Verdict == mirror.VerdictEqual && !wide {
			equal[item.Kind]++
			continue
		}
		_, _ = fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", item.Kind, item.Verdict, cli.Dash(item.Name), item.Detail)
	}
	for _, kind := range cli.SortedKeys(equal) {
		_, _ = fmt.Fprintf(w, "%s\t%s\t-\t%s\n", kind, mirror.VerdictEqual, cli.Count(equal[kind], "item"))
	}
}

func newMirrorVerifiedView(name string, topics []*mirror.TopicComparison) *mirrorVerifiedView {
	v := &mirrorVerifiedView{APIVersion: cli.APIVersion, Mirror: name, Topics: append([]*mirror.TopicComparison{}, topics...)}
	for _, t := range topics {
		if t.Difference != "" {
			v.Differences++
		}
		if t.Unknown != "" {
			v.Incomplete++
		}
		for _, p := range t.Partitions {
			if p.Verdict == mirror.VerdictDifferent {
				v.Differences++
			} else if p.Verdict == mirror.VerdictFailed || p.Stop != "" {
				v.Incomplete++
			}
		}
	}
	return v
}

func (v *mirrorVerifiedView) failure() error {
	switch {
	case v.Differences > 0:
		return cli.Exit(cli.ExitLost)
	case v.Incomplete > 0:
		return cli.Exit(cli.ExitPartial)
	}
	return nil
}

func (v *mirrorVerifiedView) Table(w io.Writer, wide bool) {
	_, _ = fmt.Fprintln(w, "TOPIC\tPARTITION\tVERDICT\tBY\tOFFSETS\tLAG\tDETAIL")
	var equal, leftOut int64
	for _, t := range v.Topics {
		if t.Difference != "" {
			_, _ = fmt.Fprintf(w, "%s\t-\t%s\t-\t-\t-\t%s\n", t.Name, mirror.VerdictDifferent, t.Difference)
		}
		if t.Unknown != "" {
			_, _ = fmt.Fprintf(w, "%s\t-\t%s\t-\t-\t-\t%s\n", t.Name, mirror.VerdictFailed, t.Unknown)
		}
		by := "batch"
		if t.ByKey {
			by = "key"
		}
		for _, p := range t.Partitions {
			offsets := "none"
			if p.From < p.End {
				offsets = fmt.Sprintf("%d-%d", p.From, p.End-1)
			}
			if leftOut += p.Lag + p.Below; p.Verdict == mirror.VerdictEqual {
				equal += p.End - p.From
			} else if p.Verdict == mirror.VerdictFailed {
				leftOut += p.End - p.From
			}
			_, _ = fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\t%d\t%s\n", t.Name, p.Partition, p.Verdict, by, offsets, p.Lag, comparisonDetail(t, &p))
		}
	}
	if len(v.Items) > 0 {
		v.itemTable(w, wide)
	}
	_, _ = fmt.Fprintf(w, "%s; %s equal, %d not compared", cli.Count(v.Differences, "difference"), cli.Count(int(equal), "offset"), leftOut)
	if v.Incomplete > 0 {
		_, _ = fmt.Fprintf(w, "; %d stopped or failed", v.Incomplete)
	}
	_, _ = fmt.Fprintln(w)
}

func comparisonDetail(t *mirror.TopicComparison, p *mirror.PartitionComparison) string {
	var notes []string
	if p.Detail != "" {
		notes = append(notes, p.Detail)
	}
	if p.Stop != "" {
		notes = append(notes, fmt.Sprintf("stopped as %s", p.Stop))
	}
	if t.Promoted && p.Lag > 0 && p.Detail == "" {
		notes = append(notes, "promoted: the lag will not be copied")
	}
	if p.Below > 0 {
		notes = append(notes, fmt.Sprintf("the source has %s below the log start offset", cli.Count(int(p.Below), "offset")))
	}
	if p.SkippedKeys > 0 {
		notes = append(notes, fmt.Sprintf("%s skipped, changed since", cli.Count(p.SkippedKeys, "key")))
	}
	return strings.Join(notes, "; ")
}

// Names lists the topics that differ.
func (v *mirrorVerifiedView) Names() (topics []string) {
	for _, t := range v.Topics {
		if newMirrorVerifiedView(v.Mirror, []*mirror.TopicComparison{t}).Differences > 0 {
			topics = append(topics, t.Name)
		}
	}
	return topics
}
