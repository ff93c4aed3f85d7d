package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/cmd/cordwood/internal/mirror"
)

func newMirrorVerify(a *app) *cobra.Command {
	var source sourceFlags
	var rate string
	var parallel int
	cmd := a.shaped(&cobra.Command{Use: "verify NAME [TOPIC...]", Short: "Compare a mirror's records with those of its source",
		Long: "Read both clusters and compare the offsets that both hold: batches byte for byte, or the latest committed record of each key " +
			"if a topic is compacted. A promoted topic is compared up to its promotion. Exits with 20 if anything differs, and with 8 if " +
			"a partition is stopped or cannot be read.",
		Example: "  cordwood mirror verify old\n  cordwood mirror verify old orders --rate 50MiB",
		Args:    takes(1, -1, "a mirror, and optionally topics"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if parallel < 1 || parallel > maxParallel {
				return usage(fmt.Sprintf("--parallel must be from 1 to %d", maxParallel))
			}
			meter := new(logcopy.Meter)
			if meter.Rate, err = byteRate(rate); err != nil {
				return err
			}
			return a.showOnce(cmd.Context(), func(ctx context.Context) (view, error) {
				defer a.reportProgress(ctx, meter)()
				return a.withLink(ctx, &source, args[0], func(l *mirror.Link) (view, error) {
					topics, err := l.Verify(ctx, args[1:], parallel, meter)
					if err != nil {
						return nil, err
					}
					v := newMirrorVerifiedView(args[0], topics)
					return v, v.failure()
				})
			})
		}}, &mirrorVerifiedView{})
	cmd.Flags().StringVar(&rate, "rate", "", "Limit in bytes per second, read from both clusters together, such as 50MiB")
	cmd.Flags().IntVar(&parallel, "parallel", 4, "Partitions at a time")
	return source.register(cmd)
}

type mirrorVerifiedView struct {
	APIVersion string `json:"apiVersion"`
	Mirror     string `json:"mirror"`
	// Differences counts the topics and partitions that differ, and Incomplete the other partitions that are stopped or have failed.
	Differences int                       `json:"differences"`
	Incomplete  int                       `json:"incomplete"`
	Topics      []*mirror.TopicComparison `json:"topics"`
}

func newMirrorVerifiedView(name string, topics []*mirror.TopicComparison) *mirrorVerifiedView {
	v := &mirrorVerifiedView{APIVersion: apiVersion, Mirror: name, Topics: append([]*mirror.TopicComparison{}, topics...)}
	for _, t := range topics {
		if t.Difference != "" {
			v.Differences++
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
		return exit(exitLost)
	case v.Incomplete > 0:
		return exit(exitPartial)
	}
	return nil
}

func (v *mirrorVerifiedView) table(w io.Writer, _ bool) {
	_, _ = fmt.Fprintln(w, "TOPIC\tPARTITION\tVERDICT\tBY\tOFFSETS\tLAG\tDETAIL")
	var equal, leftOut int64
	for _, t := range v.Topics {
		if t.Difference != "" {
			_, _ = fmt.Fprintf(w, "%s\t-\t%s\t-\t-\t-\t%s\n", t.Name, mirror.VerdictDifferent, t.Difference)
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
	_, _ = fmt.Fprintf(w, "%s; %s equal, %d not compared", count(v.Differences, "difference"), count(int(equal), "offset"), leftOut)
	if v.Incomplete > 0 {
		_, _ = fmt.Fprintf(w, "; %s stopped or failed", count(v.Incomplete, "partition"))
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
	if t.Promoted && p.Lag > 0 {
		notes = append(notes, "promoted: the lag will not be copied")
	}
	if p.Below > 0 {
		notes = append(notes, fmt.Sprintf("the source has %s below the log start offset", count(int(p.Below), "offset")))
	}
	if p.SkippedKeys > 0 {
		notes = append(notes, fmt.Sprintf("%s skipped, changed since", count(p.SkippedKeys, "key")))
	}
	return strings.Join(notes, "; ")
}

// names lists the topics that differ.
func (v *mirrorVerifiedView) names() (topics []string) {
	for _, t := range v.Topics {
		if newMirrorVerifiedView(v.Mirror, []*mirror.TopicComparison{t}).Differences > 0 {
			topics = append(topics, t.Name)
		}
	}
	return topics
}
