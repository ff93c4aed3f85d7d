package admincmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

func newTierCheck(a *cli.App) *cobra.Command {
	var opt client.TierCheckOptions
	var yes bool
	cmd := &cobra.Command{Use: "check [TOPIC...]", Short: "Compare the object store with the metadata, and repair it",
		Long: "Have each leader check that its partition's manifest and objects exist, with the right sizes and footers, and that they " +
			"reach its local log. --deep also downloads every record and checks its checksum. --timeout does not limit the check.\n\n" +
			"--repair uploads a missing or corrupt object again if the leader has its records, rebuilds a lost manifest from the objects' " +
			"footers, closes a gap that old metadata has left, and restores the identity object of a store that has all manifests. If the " +
			"last object is unrecoverable, it lets replicas start without the producer state in it, so that a retried batch may be " +
			"appended twice. It never drops a record. --delete-orphans deletes what failed uploads of earlier leaders have left, in " +
			"partitions that pass the check. --delete-unknown deletes objects with records that the log lacks, as after a restore of " +
			"old disks: they may be the only copy. All three need Alter on the cluster. --delete-unknown is refused if an ACL denies " +
			"Delete on the topic.\n\n" +
			"Exit codes: 0 everything is intact; 20 something is damaged; 8 some partition could not be checked or cleaned; " +
			"6 some tiered topic is hidden from the user.",
		Example: "  cordwood tier check\n  cordwood tier check orders --deep\n  cordwood tier check --repair --delete-orphans",
		Args:    cli.Takes(0, -1, "topic names"), ValidArgsFunction: a.CompleteTopics,
		RunE: func(cmd *cobra.Command, args []string) error {
			if a.Watch > 0 {
				return cli.Usage("tier check does not support --watch")
			}
			if opt.DeleteUnknown {
				step := cli.Step{Amount: cli.UnknownAmount, // only the check finds them
					Action: "deleting objects that may hold the only copy of acknowledged records of " + cmp.Or(strings.Join(args, ", "), "any topic")}
				if err := a.Confirm(cmd.Context(), yes, step); err != nil {
					return err
				}
			}
			return a.Show(cmd.Context(), &tierCheckView{}, func(ctx context.Context) (cli.View, error) {
				c, err := a.Connect(ctx)
				if err != nil {
					return nil, err
				}
				defer c.Close()
				status, err := tierStatusWithin(ctx, a, c, args...)
				if err != nil {
					return nil, err
				}
				if status.Hidden && len(status.Partitions) == 0 {
					return nil, hiddenTieredTopics()
				}
				results, err := c.CheckTier(ctx, opt, args...)
				if err != nil {
					return nil, err
				}
				v := &tierCheckView{APIVersion: cli.APIVersion, Deep: opt.Deep, Partitions: results}
				if err := v.outcome(); err != nil || !status.Hidden {
					return v, err
				}
				return v, hiddenTieredTopics()
			})
		}}
	cmd.Flags().BoolVar(&opt.Deep, "deep", false, "Download and check every record")
	cmd.Flags().BoolVar(&opt.Repair, "repair", false, "Upload damaged objects again, rebuild lost manifests and close gaps")
	cmd.Flags().BoolVar(&opt.DeleteOrphans, "delete-orphans", false, "Delete objects that nothing refers to")
	cmd.Flags().BoolVar(&opt.DeleteUnknown, "delete-unknown", false, "Delete objects with records that the log lacks, which loses them")
	cmd.Flags().BoolVar(&yes, "yes", false, "Do not ask")
	return a.Shaped(cmd, &tierCheckView{})
}

func tierStatusWithin(ctx context.Context, a *cli.App, c *client.Client, topics ...string) (*client.TierStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	return c.TierStatus(ctx, topics...)
}

func hiddenTieredTopics() error {
	return cli.NewFailure(cli.ExitUnauthorised, "some tiered topics were not checked, because this user lacks Describe on them")
}

type tierCheckView struct {
	APIVersion string             `json:"apiVersion"`
	Deep       bool               `json:"deep"`
	Partitions []client.TierCheck `json:"partitions"`
}

// outcome returns the exit code as an error.
func (v *tierCheckView) outcome() error {
	code := cli.ExitDone
	for i := range v.Partitions {
		switch p := &v.Partitions[i]; {
		case errors.Is(p.Err, kerr.ClusterAuthorizationFailed):
			return p.Err
		case p.Verdict == client.TierDamaged:
			code = cli.ExitLost
		case p.Err != nil && code == cli.ExitDone:
			code = cli.ExitPartial
		}
	}
	if code == cli.ExitDone {
		return nil
	}
	return cli.Exit(code)
}

// Names lists the partitions that are not known to be intact.
func (v *tierCheckView) Names() (names []string) {
	for i := range v.Partitions {
		if p := &v.Partitions[i]; p.Verdict != client.TierIntact {
			names = append(names, fmt.Sprintf("%s/%d", p.Topic, p.Partition))
		}
	}
	return names
}

func (v *tierCheckView) Table(w io.Writer, wide bool) {
	if len(v.Partitions) == 0 {
		_, _ = fmt.Fprintln(w, "no tiered partitions")
		return
	}
	_, _ = fmt.Fprintln(w, "PARTITION\tOBJECTS\tSIZE\tORPHANS\tVERDICT")
	for i := range v.Partitions {
		p := &v.Partitions[i]
		_, _ = fmt.Fprintf(w, "%s/%d\t%d\t%s\t%d\t%s\n", p.Topic, p.Partition, p.Objects, client.Bytes(p.Bytes), p.Orphans.Objects, p.Verdict)
	}
	for i := range v.Partitions {
		p := &v.Partitions[i]
		for _, note := range tierCheckNotes(p, wide) {
			_, _ = fmt.Fprintf(w, "%s/%d: %s\n", p.Topic, p.Partition, note)
		}
	}
	if !v.Deep {
		_, _ = fmt.Fprintln(w, "the records inside the objects were not read; --deep does that")
	}
}

func tierCheckNotes(p *client.TierCheck, wide bool) (notes []string) {
	if p.Repaired != "" {
		notes = append(notes, "repaired: "+p.Repaired)
	}
	for i, problem := range p.Problems {
		if i == cli.DetailsShown && !wide {
			notes = append(notes, fmt.Sprintf("and %d more (-o wide)", len(p.Problems)-i))
			break
		}
		notes = append(notes, problem.Kind+": "+problem.Detail)
	}
	if p.Unknown.Objects > 0 {
		notes = append(notes, fmt.Sprintf("kept %s of %s with records that the log lacks; see tier restore --last-object, and --delete-unknown",
			cli.Count(p.Unknown.Objects, "unknown object"), client.Bytes(p.Unknown.Bytes)))
	}
	if p.Deleted.Objects > 0 {
		notes = append(notes, fmt.Sprintf("deleted %s of %s", cli.Count(p.Deleted.Objects, "orphan"), client.Bytes(p.Deleted.Bytes)))
	}
	if p.Error != "" {
		notes = append(notes, p.Error)
	}
	return notes
}
