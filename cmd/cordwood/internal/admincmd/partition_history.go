package admincmd

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

// historyView is the latest changes to a partition, as one node remembers them.
type historyView struct {
	APIVersion string                  `json:"apiVersion"`
	Topic      string                  `json:"topic"`
	Partition  int32                   `json:"partition"`
	Entries    []metadata.HistoryEntry `json:"entries"` // oldest first
}

func (v *historyView) Table(w io.Writer, _ bool) {
	fmt.Fprintln(w, "TIME\tEPOCH\tLEADER\tISR\tCHANGE")
	for _, e := range v.Entries {
		at := "before the node's start"
		if e.Time > 0 {
			at = time.UnixMilli(e.Time).UTC().Format(cli.TimeLayout)
		}
		for i, c := range e.Changes {
			if i > 0 {
				fmt.Fprintf(w, "\t\t\t\t%s\n", c)
				continue
			}
			fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\n", at, e.LeaderEpoch, cli.NodeName(e.Leader), client.IDList(e.ISR), c)
		}
	}
}

func (v *historyView) Names() []string { return []string{fmt.Sprintf("%s/%d", v.Topic, v.Partition)} }

func newPartitionHistory(a *cli.App) *cobra.Command {
	return a.Shaped(&cobra.Command{Use: "history TOPIC/PARTITION", Short: "Show the latest changes to a partition",
		Args: cli.Takes(1, 1, "a partition"),
		Long: "Show the latest changes to a partition: leaders, in-sync replicas, commit rule, moves. Every node keeps the last\n" +
			"twenty changes of each partition in memory; any node may respond.",
		RunE: func(cmd *cobra.Command, args []string) error {
			topic, partition, err := cli.PartitionArg(args[0], false)
			if err != nil {
				return err
			}
			return a.ShowResult(cmd.Context(), &historyView{}, func(ctx context.Context, c *client.Client) (cli.View, error) {
				entries, err := c.History(ctx, topic, partition)
				if err != nil {
					return nil, err
				}
				return &historyView{cli.APIVersion, topic, partition, entries}, nil
			})
		}}, &historyView{})
}
