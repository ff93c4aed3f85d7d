package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"cordwood/configs"
	"cordwood/logstore/vfs"
)

// lockFile is what a node locks in its data directory while it runs.
const lockFile = ".lock"

func newResetCommand(a *app) *cobra.Command {
	var dir string
	var yes bool
	cmd := &cobra.Command{Use: "reset --data DIR", Short: "Delete the data of a stopped node", Args: takes(0, 0, "no arguments"),
		Long: "Delete everything in the data directory of a stopped node. When the node starts again, it joins the cluster as a new\n" +
			"one and copies its partitions from the other replicas.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if dir == "" {
				return usage("name the directory: --data DIR")
			}
			return a.reset(cmd.Context(), dir, yes)
		}}
	cmd.Flags().StringVar(&dir, "data", "", "The node's data directory (node.data_dir)")
	cmd.Flags().BoolVar(&yes, "yes", false, "Do not ask for confirmation")
	return cmd
}

func (a *app) reset(ctx context.Context, dir string, yes bool) error {
	disk := vfs.OS{}
	if configs.HoldsKafkaData(dir) {
		return newFailure(exitRefused, "%s holds Apache Kafka's data, not a Cordwood node's", dir)
	}
	about, err := describeData(disk, dir)
	if err != nil {
		return err
	}
	lock, err := disk.Lock(filepath.Join(dir, lockFile))
	if errors.Is(err, vfs.ErrLocked) {
		return &failure{code: exitRefused, err: fmt.Errorf("%s is in use by a running node", dir), hint: "stop the node first"}
	}
	if err != nil {
		return fmt.Errorf("lock %s: %w", dir, err)
	}
	defer lock.Close()
	if err := a.confirm(ctx, yes, fmt.Sprintf("deleting %s in %s", about, dir)); err != nil {
		return err
	}
	entries, err := disk.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("read %s: %w", dir, err)
	}
	// Delete the properties last, so that reset still recognises the directory after an interruption.
	for _, last := range []bool{false, true} {
		for _, e := range entries {
			if e.Name() == lockFile || (e.Name() == propertiesFile) != last {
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
	fmt.Fprintf(a.out, "deleted %s in %s\n", about, dir)
	return nil
}
