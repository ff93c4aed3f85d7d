package servercmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"cordwood/cluster/broker"
	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/logstore/vfs"
)

// NewAdoptCommand returns the node adopt command.
func NewAdoptCommand(a *cli.App) *cobra.Command {
	var dir string
	var yes bool
	cmd := &cobra.Command{Use: "adopt --data DIR", Short: "Use a restored data directory as it is", Args: cli.Takes(0, 0, "no arguments"),
		Long: `Use a data directory as it is, although it was restored from a disk copy or rolled back.

A node with such a directory waits, because its vote could undo what the others have acknowledged since the copy was made. If
they are running, it rejoins automatically and catches up. Adopt the directory only if they are lost: what was acknowledged
after the copy was made may then be lost. The cluster reports the affected partitions. The node may be running.

Also adopt a directory if its node exits and asks for that, because the others were restored. It then rejoins them.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if dir == "" {
				return cli.Usage("name the directory: --data DIR")
			}
			return adopt(cmd.Context(), a, dir, yes)
		}}
	cmd.Flags().StringVar(&dir, "data", "", "The node's data directory (node.data_dir)")
	cmd.Flags().BoolVar(&yes, "yes", false, "Do not ask for confirmation")
	return cmd
}

func adopt(ctx context.Context, a *cli.App, dir string, yes bool) error {
	about, err := describeData(vfs.OS{}, dir)
	if err != nil {
		return err
	}
	action := fmt.Sprintf("adopting %s in %s: what the cluster has acknowledged since this copy was made may be lost", about, dir)
	if err := a.Confirm(ctx, yes, localStep(action)); err != nil {
		return err
	}
	if err := broker.AskAdoption(dir); err != nil {
		return fmt.Errorf("adopt %s: %w", dir, err)
	}
	fmt.Fprintf(a.Out, "the node will use %s in %s as it is\n", about, dir)
	return nil
}
