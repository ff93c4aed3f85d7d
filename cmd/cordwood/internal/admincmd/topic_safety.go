package admincmd

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

type safetiesView struct {
	APIVersion string          `json:"apiVersion"`
	Partitions []client.Safety `json:"partitions"`

	ifDown []int32
}

func (v *safetiesView) Names() []string {
	var out []string
	for _, p := range v.Partitions {
		out = append(out, fmt.Sprintf("%s/%d", p.Topic, p.Partition))
	}
	return out
}

func (v *safetiesView) Table(w io.Writer, _ bool) {
	for i := range v.Partitions {
		if i > 0 {
			fmt.Fprintln(w)
		}
		(&safetyDiagram{&v.Partitions[i], v.ifDown}).write(w)
	}
}

func newTopicSafety(a *cli.App) *cobra.Command {
	var down string
	cmd := &cobra.Command{Use: "safety NAME[/PARTITION]", Short: "Show which nodes hold which records, and what is lost if nodes die",
		Args: cli.Takes(1, 1, "a topic or a partition"),
		Long: "Show how far each replica's log reaches, in memory and on disk, and what happens to the records when nodes die.\n\n" +
			"  safe     the records are kept, and the partition elects a leader and accepts writes again by itself\n" +
			"  offline  no record is lost, but the partition accepts no writes until some of the nodes are back\n" +
			"  lost     no surviving node has the records, or a leader without them is elected\n\n" +
			"Damaged copies do not count. Damage that nobody has read is unknown until a scrub, whose time is shown for each replica.\n" +
			"--if-down assumes that these nodes are killed now and do not come back.",
		Example:           "  cordwood topic safety orders\n  cordwood topic safety orders/0 --if-down 1,2 -o json",
		ValidArgsFunction: a.CompleteTopics,
		RunE: func(cmd *cobra.Command, args []string) error {
			topic, partition, err := cli.PartitionArg(args[0], true)
			if err != nil {
				return err
			}
			downIDs, err := cli.NodeList("--if-down", down)
			if err != nil {
				return err
			}
			return a.ShowResult(cmd.Context(), &safetiesView{}, func(ctx context.Context, c *client.Client) (cli.View, error) {
				partitions, err := c.Safety(ctx, topic, partition, downIDs)
				var unknown *client.NoNodeError
				if errors.As(err, &unknown) {
					err = fmt.Errorf("--if-down: %w", err)
				}
				if err != nil {
					return nil, err
				}
				return &safetiesView{cli.APIVersion, partitions, downIDs}, nil
			})
		}}
	cmd.Flags().StringVar(&down, "if-down", "", "Nodes to assume dead, such as 1,2")
	return a.Shaped(cmd, &safetiesView{})
}
