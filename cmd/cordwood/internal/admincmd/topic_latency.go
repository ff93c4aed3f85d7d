package admincmd

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

// longWaitMillis is the age from which a pending batch is reported.
const longWaitMillis = 500

type latencyView struct {
	APIVersion string `json:"apiVersion"`
	client.Latency
}

func (v *latencyView) Table(w io.Writer, wide bool) {
	steady := &v.Steady
	fmt.Fprintf(w, "TOPIC %s   COMMIT %s\n", v.Topic, cli.Dash(v.InForce))
	v.periodTable(w, "in the last "+client.HowLong(time.Duration(steady.WindowSeconds)*time.Second), steady.Recent)
	v.periodTable(w, "since the leaders started", steady.SinceStart)
	if wide {
		v.batchTable(w)
	}
	if notes := v.notes(); len(notes) > 0 {
		fmt.Fprintf(w, "\n%s\n", strings.Join(notes, "\n"))
	}
}

func (v *latencyView) periodTable(w io.Writer, when string, period *client.SteadyPeriod) {
	if period == nil {
		fmt.Fprintf(w, "\nA steady producer, %s: unknown, because %s\n", when, v.Steady.Unknown)
		return
	}
	fmt.Fprintf(w, "\nA steady producer, %s:\n", when)
	fmt.Fprintln(w, "RULE\tMEASURED\tP50\tP99\tMAX\tSTALLED\tWAITED MOST FOR\t")
	for _, r := range period.Rules {
		if r.Measured == 0 {
			fmt.Fprintf(w, "%s\t0.0s\t-\t-\t-\t-\t-\t%s\n", r.Rule, v.role(r.Rule))
			continue
		}
		awaited := "-"
		if id, ok := r.MostAwaited(); ok {
			awaited = fmt.Sprintf("node %d: %.2fs", id, r.WaitedFor[id])
		}
		stalled := fmt.Sprintf("%.1fs", r.Stalled)
		if id, ok := r.MostStalling(); ok {
			stalled += fmt.Sprintf(" (node %d)", id)
		}
		fmt.Fprintf(w, "%s\t%.1fs\t%.2fms\t%.2fms\t%.2fms\t%s\t%s\t%s\n",
			r.Rule, r.Measured, r.P50, r.P99, r.Max, stalled, awaited, v.role(r.Rule))
	}
	if period.LeaderChanges > 0 {
		fmt.Fprintf(w, "%s: the time without a leader is not included\n", cli.Count(int(period.LeaderChanges), "leader change"))
	}
}

func (v *latencyView) role(rule string) string {
	switch rule {
	case "leader":
		return "acks=1"
	case v.InForce:
		return "in force"
	}
	return "would have been"
}

func (v *latencyView) batchTable(w io.Writer) {
	fmt.Fprintln(w, "\nCounted by batches, which understates stalls:")
	fmt.Fprintln(w, "RULE\tBATCHES\tMEAN\tP50\tP99\t")
	for _, r := range v.Rules {
		fmt.Fprintf(w, "%s\t%d\t%.2fms\t%.2fms\t%.2fms\t%s\n", r.Rule, r.Batches, r.Mean, r.P50, r.P99, v.role(r.Rule))
	}
	if len(v.CompletedBy) > 0 {
		fmt.Fprint(w, "commits completed by")
		for _, id := range cli.SortedKeys(v.CompletedBy) {
			name := fmt.Sprintf("node %d", id)
			if id < 0 {
				name = "a metadata change"
			}
			fmt.Fprintf(w, "   %s: %d", name, v.CompletedBy[id])
		}
		fmt.Fprintln(w)
	}
}

func (v *latencyView) notes() (notes []string) {
	if period := v.Steady.SinceStart; period != nil {
		for _, r := range period.Rules {
			if r.Waiting >= longWaitMillis {
				note := fmt.Sprintf("%s: a batch is still waiting after %.1fs, so these figures are lower bounds", r.Rule, r.Waiting/1000)
				notes = append(notes, note)
			}
		}
	}
	for _, id := range v.Steady.LeftOut {
		notes = append(notes, fmt.Sprintf("node %d is down or did not respond: anything that it measured as a leader is missing", id))
	}
	if v.Raised > 0 {
		notes = append(notes, fmt.Sprintf("batches whose producer requested less than min.acks: %d", v.Raised))
	}
	return notes
}

func (v *latencyView) Names() []string { return []string{v.Topic} }

func newTopicLatency(a *cli.App) *cobra.Command {
	var window time.Duration
	cmd := &cobra.Command{Use: "latency NAME", Short: "Compare acknowledgement latency under each commit rule",
		Args: cli.Takes(1, 1, "a topic"),
		Long: "Show how long the records of a steady producer wait for their acknowledgement, and how long they would wait under\n" +
			"the other rules: for the leader alone, for a majority, and for all in-sync replicas. The leaders measure the topic's\n" +
			"real traffic and weight it by time, so a stall counts for as long as it lasts. Idle time does not count.\n\n" +
			"STALLED adds up the periods of 0.5s or more without an acknowledgement. Durations are sums over the partitions.\n" +
			"-o wide adds the latency by batches.",
		ValidArgsFunction: a.CompleteTopics,
		RunE: func(cmd *cobra.Command, args []string) error {
			if window < client.MinLatencyWindow || window > client.MaxLatencyWindow {
				return cli.Usage(fmt.Sprintf("--window must be from %s to %s", client.MinLatencyWindow, client.MaxLatencyWindow))
			}
			return a.ShowResult(cmd.Context(), &latencyView{}, func(ctx context.Context, c *client.Client) (cli.View, error) {
				l, err := c.LatencyWithin(ctx, args[0], window)
				if err != nil {
					return nil, err
				}
				return &latencyView{cli.APIVersion, *l}, nil
			})
		}}
	cmd.Flags().DurationVar(&window, "window", client.DefaultLatencyWindow, "Length of the recent period, from 10s to 5m")
	return a.Shaped(cmd, &latencyView{})
}
