package admincmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

type safetiesView struct {
	APIVersion string            `json:"apiVersion"`
	Partitions []client.Safety   `json:"partitions"`
	RackRisks  []client.RackRisk `json:"rackRisks,omitempty"` // with --if-rack-down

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
	if len(v.RackRisks) > 0 {
		fmt.Fprintln(w)
	}
	for _, risk := range v.RackRisks {
		fmt.Fprintln(w, risk)
	}
}

// assumeRackDown adds the nodes of a rack to ifDown, and what its loss does to the topic, the controller and the internal topics.
func (v *safetiesView) assumeRackDown(ctx context.Context, c *client.Client, rack, topic string) error {
	view, err := c.View(ctx)
	if err != nil {
		return err
	}
	ids, err := nodesInRack(&view.Cluster, rack)
	if err != nil {
		return err
	}
	v.ifDown = append(v.ifDown, ids...)
	slices.Sort(v.ifDown)
	v.ifDown = slices.Compact(v.ifDown)
	for _, risk := range view.RackRisks() {
		concernsTopic := risk.Topic == topic || risk.Topic == metadata.MetadataTopic || metadata.InternalTopic(risk.Topic)
		if risk.Rack == rack && concernsTopic {
			v.RackRisks = append(v.RackRisks, risk)
		}
	}
	return nil
}

func newTopicSafety(a *cli.App) *cobra.Command {
	var down, rack string
	cmd := &cobra.Command{Use: "safety NAME[/PARTITION]", Short: "Show which nodes hold which records, and what is lost if nodes die",
		Args: cli.Takes(1, 1, "a topic or a partition"),
		Long: "Show how far each replica's log reaches, in memory and on disk, and what happens to the records when nodes die.\n\n" +
			"  safe     the records are kept, and the partition elects a leader and accepts acks=all again by itself\n" +
			"  offline  no record is lost, but the partition accepts no writes until some of the nodes are back\n" +
			"  lost     no surviving node has the records, or a leader without them is elected\n\n" +
			"Damaged copies do not count. Damage that nobody has read is unknown until a scrub, whose time is shown for each replica.\n" +
			"Nor does a log count from where it diverges from the leader's, if it has failed, or as far as it cannot be compared.\n" +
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
				v := &safetiesView{APIVersion: cli.APIVersion, ifDown: slices.Clone(downIDs)}
				if rack != "" {
					if err := v.assumeRackDown(ctx, c, rack, topic); err != nil {
						return nil, err
					}
				}
				partitions, err := c.Safety(ctx, topic, partition, v.ifDown)
				var unknown *client.NoNodeError
				if errors.As(err, &unknown) {
					err = fmt.Errorf("--if-down: %w", err)
				}
				if err != nil {
					return nil, err
				}
				v.Partitions = partitions
				return v, nil
			})
		}}
	cmd.Flags().StringVar(&down, "if-down", "", "Nodes to assume dead, such as 1,2")
	cmd.Flags().StringVar(&rack, "if-rack-down", "", "Rack to assume dead; also checks the controller and the internal topics")
	return a.Shaped(cmd, &safetiesView{})
}
