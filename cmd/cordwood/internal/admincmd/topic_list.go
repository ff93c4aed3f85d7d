package admincmd

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

// topicRow is one topic of topic list.
type topicRow struct {
	Name            string `json:"name"`
	ID              string `json:"id"`
	Partitions      int    `json:"partitions"`
	Replication     int    `json:"replication"`
	Internal        bool   `json:"internal"`
	UnderReplicated int    `json:"underReplicated"`      // partitions
	Offline         int    `json:"offline"`              // partitions without a leader
	CommitRule      string `json:"commitRule,omitempty"` // empty on Apache Kafka
}

type topicListView struct {
	APIVersion string     `json:"apiVersion"`
	Topics     []topicRow `json:"topics"`
}

func (v *topicListView) Table(w io.Writer, wide bool) {
	fmt.Fprint(w, "TOPIC\tPARTITIONS\tREPLICAS\tUNDER-REPLICATED\tOFFLINE")
	if wide {
		fmt.Fprint(w, "\tINTERNAL\tID")
	}
	fmt.Fprintln(w, "\tCOMMIT") // last, because scripts read the other columns by position
	for _, t := range v.Topics {
		fmt.Fprintf(w, "%s\t%d\t%d\t%d\t%d", t.Name, t.Partitions, t.Replication, t.UnderReplicated, t.Offline)
		if wide {
			fmt.Fprintf(w, "\t%t\t%s", t.Internal, t.ID)
		}
		fmt.Fprintf(w, "\t%s\n", cmp.Or(t.CommitRule, "-"))
	}
}

func (v *topicListView) Names() []string {
	var out []string
	for _, t := range v.Topics {
		out = append(out, t.Name)
	}
	return out
}

func newTopicList(a *cli.App) *cobra.Command {
	var under, offline bool
	cmd := &cobra.Command{Use: "list", Aliases: []string{"ls"}, Short: "List the topics", Args: cli.Takes(0, 0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.ShowResult(cmd.Context(), &topicListView{}, func(ctx context.Context, c *client.Client) (cli.View, error) {
				topics, err := c.Topics(ctx)
				if err != nil {
					return nil, err
				}
				return listTopics(topics, func(r topicRow) bool { return (!under || r.UnderReplicated > 0) && (!offline || r.Offline > 0) }), nil
			})
		}}
	cmd.Flags().BoolVar(&under, "under-replicated", false, "Only topics with an out-of-sync replica")
	cmd.Flags().BoolVar(&offline, "offline", false, "Only topics with a leaderless partition")
	return cmd
}

func listTopics(topics []client.Topic, keep func(topicRow) bool) *topicListView {
	v := &topicListView{APIVersion: cli.APIVersion, Topics: []topicRow{}}
	for _, t := range topics {
		r := topicRow{Name: t.Name, ID: t.ID, Partitions: len(t.Partitions), Internal: t.Internal}
		for i := range t.Partitions {
			p := &t.Partitions[i]
			r.Replication = max(r.Replication, len(p.Present()))
			r.CommitRule = string(p.Info.Rule.Target()) // the same in every partition, also while it changes
			if p.UnderReplicated() {
				r.UnderReplicated++
			}
			if !p.Led() {
				r.Offline++
			}
		}
		if keep(r) {
			v.Topics = append(v.Topics, r)
		}
	}
	return v
}
