package servercmd

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"cordwood/cluster/broker"
	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/configs"
	"cordwood/logstore/vfs"
)

// LockFile is what a node locks in its data directory while it runs.
const LockFile = ".lock"

// NewResetCommand returns the node reset command.
func NewResetCommand(a *cli.App) *cobra.Command {
	var dir string
	var yes, inPlace, asStray bool
	cmd := &cobra.Command{Use: "reset --data DIR", Short: "Delete the data of a stopped node, or only its metadata",
		Args: cli.Takes(0, 0, "no arguments"),
		Long: `Make a stopped node a new one. When it starts again, it joins the cluster and copies what it lacks from the other replicas.

Without a --keep flag, everything in the data directory is deleted. The command asks no other node, so it first names every
partition that has records, and the stray directories. It points out partitions without another in-sync replica, quarantined
replicas and set-aside segments.

Both --keep flags replay the write-ahead log and delete no record. Run them as the user of the node. The node always forgets the
metadata, so another node must have it: otherwise every topic, user and ACL is lost. Its files move to raft.before-reset.N, which
you delete yourself.
With --keep-partitions the node still has its replicas, and they take part in elections. Use it after cluster recover, or if the
metadata is damaged. If the other nodes were rolled back, use --keep-as-stray: they may have other records in the same leader epochs.
With --keep-as-stray the node starts empty, and needs room for new copies. Read the old ones with log dump, and delete them yourself.

If the command is interrupted, run it again with the same flags.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			kept := broker.KeptNowhere
			switch {
			case dir == "":
				return cli.Usage("name the directory: --data DIR")
			case inPlace && asStray:
				return cli.Usage("use either --keep-partitions or --keep-as-stray")
			case inPlace:
				kept = broker.KeptInPlace
			case asStray:
				kept = broker.KeptAsStray
			}
			return reset(cmd.Context(), a, dir, kept, yes)
		}}
	cmd.Flags().StringVar(&dir, "data", "", "The node's data directory (node.data_dir)")
	cmd.Flags().BoolVar(&inPlace, "keep-partitions", false, "Keep the partitions as this node's replicas")
	cmd.Flags().BoolVar(&asStray, "keep-as-stray", false, "Keep the partitions as -stray directories, which the node does not use")
	cmd.Flags().BoolVar(&yes, "yes", false, "Do not ask for confirmation")
	return cmd
}

// resetTexts are the confirmation prompt before a reset and the report after it. Each takes a description of the directory.
var resetTexts = map[broker.Kept]struct{ prompt, report string }{
	broker.KeptNowhere: {"deleting %s", "deleted %s"},
	broker.KeptInPlace: {"resetting %s, and keeping its partitions", "reset %s, and kept its partitions"},
	broker.KeptAsStray: {
		"resetting %s, and keeping its partitions as stray directories", "reset %s, and kept its partitions as stray directories",
	},
}

func reset(ctx context.Context, a *cli.App, dir string, kept broker.Kept, yes bool) error {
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
	warnBeforeReset(a, disk, dir, kept)
	about += " in " + dir
	if err := a.Confirm(ctx, yes, localStep(fmt.Sprintf(resetTexts[kept].prompt, about))); err != nil {
		return err
	}
	if err := broker.ResetDirectory(ctx, dir, kept); err != nil {
		return fmt.Errorf("reset %s: %w", dir, err)
	}
	fmt.Fprintf(a.Out, resetTexts[kept].report+"\n", about)
	return nil
}
