package servercmd

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/configs"
	"cordwood/logstore/vfs"
)

// LockFile is what a node locks in its data directory while it runs.
const LockFile = ".lock"

// NewResetCommand returns the node reset command.
func NewResetCommand(a *cli.App) *cobra.Command {
	var dir string
	var yes bool
	cmd := &cobra.Command{Use: "reset --data DIR", Short: "Delete the data of a stopped node", Args: cli.Takes(0, 0, "no arguments"),
		Long: "Delete everything in the data directory of a stopped node. When the node starts again, it joins the cluster as a new\n" +
			"one and copies its partitions from the other replicas.\n\n" +
			"It first names partitions without another in-sync replica, quarantined replicas, stray directories and set-aside segments.\n" +
			"It asks no other node, so the absence of a warning does not prove another copy.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if dir == "" {
				return cli.Usage("name the directory: --data DIR")
			}
			return reset(cmd.Context(), a, dir, yes)
		}}
	cmd.Flags().StringVar(&dir, "data", "", "The node's data directory (node.data_dir)")
	cmd.Flags().BoolVar(&yes, "yes", false, "Do not ask for confirmation")
	return cmd
}

func reset(ctx context.Context, a *cli.App, dir string, yes bool) error {
	disk := vfs.OS{}
	if configs.HoldsKafkaData(dir) {
		return cli.NewFailure(cli.ExitRefused, "%s holds Apache Kafka's data, not a Cordwood node's", dir)
	}
	about, err := describeData(disk, dir)
	if err != nil {
		return err
	}
	lock, err := disk.Lock(filepath.Join(dir, LockFile))
	if errors.Is(err, vfs.ErrLocked) {
		return &cli.Failure{Code: cli.ExitRefused, Err: fmt.Errorf("%s is in use by a running node", dir), Hint: "stop the node first"}
	}
	if err != nil {
		return fmt.Errorf("lock %s: %w", dir, err)
	}
	defer func() { _ = lock.Close() }()
	warnOfOnlyCopies(a, disk, dir)
	if err := a.Confirm(ctx, yes, fmt.Sprintf("deleting %s in %s", about, dir)); err != nil {
		return err
	}
	entries, err := disk.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("read %s: %w", dir, err)
	}
	// Delete the properties last, so that reset still recognises the directory after an interruption.
	for _, last := range []bool{false, true} {
		for _, e := range entries {
			if e.Name() == LockFile || (e.Name() == propertiesFile) != last {
				continue
			}
			if err := disk.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
				return fmt.Errorf("delete %s: %w", filepath.Join(dir, e.Name()), err)
			}
		}
	}
	if err := disk.SyncDir(dir); err != nil {
		return fmt.Errorf("sync %s: %w", dir, err)
	}
	fmt.Fprintf(a.Out, "deleted %s in %s\n", about, dir)
	return nil
}
