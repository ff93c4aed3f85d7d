package copycmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/cmd/cordwood/internal/backup"
	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/fsm/metadata"
	"cordwood/logstore/store"
)

const incompletePrefix = "not a complete backup (running, interrupted, partly pruned, or its manifest is lost): "

// backupFlags are the flags that the backup commands share.
type backupFlags struct {
	store    store.Options
	rate     string
	parallel int
}

// NewBackupCommand returns the backup command.
func NewBackupCommand(a *cli.App) *cobra.Command {
	f := &backupFlags{parallel: 4}
	cmd := cli.Group("backup", "Back up topics to a directory or S3, and restore them at the same offsets", nil,
		newBackupCreate(a, f), newBackupList(a, f), newBackupVerify(a, f), newBackupRestore(a, f), newBackupPrune(a, f))
	f.addStoreFlags(cmd.PersistentFlags())
	return cmd
}

func (f *backupFlags) addStoreFlags(flags *pflag.FlagSet) {
	flags.DurationVar(&f.store.Timeout, "store-timeout", 2*time.Minute, "How long a read, write or listing may make no progress")
	flags.StringVar(&f.store.S3.Endpoint, "s3-endpoint", "", "URL of the S3 service; required for s3:// (AWS_ENDPOINT_URL_S3)")
	flags.StringVar(&f.store.S3.Region, "s3-region", "", "Region of the bucket (AWS_REGION)")
	flags.StringVar(&f.store.S3.CAFile, "s3-ca", "", "PEM file with the CA of the S3 service (AWS_CA_BUNDLE)")
	flags.StringVar(&f.store.S3.CredentialsFile, "s3-credentials", "",
		"AWS credentials file; without it, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are used")
	flags.StringVar(&f.store.S3.Addressing, "s3-addressing", "auto", "Where a request names the bucket: auto, path or virtual-host")
	flags.StringVar(&f.store.S3.Encryption, "s3-encryption", "", "Server-side encryption: AES256 or aws:kms (default: that of the bucket)")
	flags.StringVar(&f.store.S3.KMSKey, "s3-kms-key", "", "Id of the key for aws:kms (default: that of the service)")
	flags.StringVar(&f.store.S3.Auth, "s3-auth", store.AuthStatic, "Source of S3 credentials: static, web-identity or instance-role")
}

// copies adds the flags of a command that reads or writes records.
func (f *backupFlags) copies(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().StringVar(&f.rate, "rate", "", "Limit in bytes per second, such as 50MiB")
	cmd.Flags().IntVar(&f.parallel, "parallel", f.parallel, "Partitions or objects at a time; each needs up to 40 MiB of memory")
	return cmd
}

// runBackupJob opens the store, reports progress while run works, and prints its result. run may return both a result and an error.
func runBackupJob(ctx context.Context, a *cli.App, f *backupFlags, location string, run func(*backup.Job) (cli.View, error)) error {
	job := &backup.Job{Meter: new(logcopy.Meter), Parallel: f.parallel, CheckpointInterval: 5 * time.Second}
	switch {
	case f.parallel < 1 || f.parallel > maxParallel:
		return cli.Usage(fmt.Sprintf("--parallel must be from 1 to %d", maxParallel))
	case f.store.Timeout <= 0:
		return cli.Usage("--store-timeout must be more than 0s")
	case a.Watch > 0:
		return cli.Usage("backup commands do not support --watch")
	}
	var err error
	if job.Meter.Rate, err = byteRate(f.rate); err != nil {
		return err
	}
	f.store.S3.Getenv = a.Variable
	if job.Store, err = store.Open(location, f.store); err != nil {
		return backupFailure(err)
	}
	return a.Show(ctx, nil, func(ctx context.Context) (cli.View, error) {
		defer reportProgress(ctx, a, job.Meter)()
		v, err := run(job)
		return v, backupFailure(err)
	})
}

// backupFailure adds the exit code and a hint to an error.
func backupFailure(err error) error {
	var f *cli.Failure
	if err == nil || errors.As(err, &f) {
		return err
	}
	f = &cli.Failure{Code: cli.ExitCodeUndecided, Err: err}
	switch {
	case errors.Is(err, store.ErrOptions):
		f.Code = cli.ExitUsage
	case errors.Is(err, backup.ErrDamaged):
		f.Code = cli.ExitLost
	case errors.Is(err, backup.ErrNoBackup), errors.Is(err, fs.ErrNotExist):
		f.Code = cli.ExitNotFound
	case errors.Is(err, fs.ErrPermission):
		f.Code = cli.ExitUnauthorised
	case errors.Is(err, store.ErrUnavailable):
		f.Code = cli.ExitUnreachable
	case errors.Is(err, backup.ErrRefused), errors.Is(err, metadata.ErrLevel):
		f.Code = cli.ExitRefused
	case errors.Is(err, kerr.TopicAlreadyExists):
		f.Hint = "restore never writes to an existing topic: use --rename or --topics, or delete it. " +
			"An unfinished restore needs the same flags and backup id"
	case errors.Is(err, kerr.InvalidReplicationFactor):
		f.Hint = "choose another replication factor with --replication"
	case errors.Is(err, kerr.InvalidConfig):
		f.Hint = "override a topic config with -c KEY=VALUE"
	}
	if unfinished := (*backup.UnfinishedError)(nil); errors.As(err, &unfinished) {
		f.Hint = "the restore is unfinished: repeat the command with backup id " + unfinished.ID + " to continue, or delete the new topics"
	}
	return f
}

// optionalID returns the backup id that may follow the location.
func optionalID(args []string) string {
	if len(args) > 1 {
		return args[1]
	}
	return ""
}

func newBackupCreate(a *cli.App, f *backupFlags) *cobra.Command {
	var opt backup.CreateOptions
	var pattern string
	cmd := a.Shaped(&cobra.Command{Use: "create URL", Short: "Back up a Cordwood or Kafka cluster",
		Long: "Back up records, topic configs, group offsets, ACLs and quotas to a directory or s3://bucket/prefix. If URL holds a backup " +
			"of the same cluster and --topics, only new records are copied. An interrupted backup is resumed. " +
			"Exits with 8 if something was deleted before it could be copied.",
		Example: "  cordwood backup create /mnt/backups\n" +
			"  cordwood backup create s3://backups/prod --s3-endpoint https://minio.example:9000 --topics 'orders.*' --full",
		Args: cli.Takes(1, 1, "a directory or an S3 URL"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if opt.Topics, err = topicSelection(pattern); err != nil {
				return err
			}
			f.store.Create = true
			opt.Encryption = strings.TrimSpace(f.store.S3.Encryption + " " + f.store.S3.KMSKey)
			return runBackupJob(cmd.Context(), a, f, args[0], func(job *backup.Job) (cli.View, error) {
				return withCopyConn(cmd.Context(), a, func(source *logcopy.Conn) (cli.View, error) {
					warnOfTopicPattern(cmd.Context(), a, source, "--topics", pattern)
					created, err := job.Create(cmd.Context(), source, opt)
					if err != nil {
						return nil, err
					}
					if warnings(a, "warning: ", created.Warnings); len(created.Omitted) > 0 {
						err = cli.NewFailure(cli.ExitPartial, "the backup lacks %s", strings.Join(created.Omitted, "; "))
					}
					return &backupCreatedView{cli.APIVersion, *created}, err
				})
			})
		}}, &backupCreatedView{})
	cmd.Flags().StringVar(&pattern, "topics", "", "Regular expression that matches whole topic names (default: all topics)")
	cmd.Flags().BoolVar(&opt.Full, "full", false, "Copy all records, into a new directory")
	cmd.Flags().BoolVar(&opt.SkipAccess, "skip-access", false, "Leave out ACLs and quotas")
	cmd.Flags().DurationVar(&opt.TxnWait, "transaction-wait", 16*time.Minute, "Time limit for the transactions that are open at the start")
	return f.copies(cmd)
}

func newBackupList(a *cli.App, f *backupFlags) *cobra.Command {
	return a.Shaped(&cobra.Command{Use: "list URL", Aliases: []string{"ls"}, Short: "List the complete backups, oldest first",
		Example: "  cordwood backup list /mnt/backups", Args: cli.Takes(1, 1, "a directory or an S3 URL"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runBackupJob(cmd.Context(), a, f, args[0], func(job *backup.Job) (cli.View, error) {
				catalog, err := backup.List(cmd.Context(), job.Store)
				if err != nil {
					return nil, err
				}
				warnings(a, incompletePrefix, catalog.Incomplete)
				return &backupListView{cli.APIVersion, catalog.Backups}, catalog.Err()
			})
		}}, &backupListView{})
}

func newBackupVerify(a *cli.App, f *backupFlags) *cobra.Command {
	return f.copies(a.Shaped(&cobra.Command{Use: "verify URL [ID]", Short: "Read backups and check every byte",
		Long:    "Read one backup, or all, and check every checksum and record. It needs no cluster. Exits with 20 if anything is damaged.",
		Example: "  cordwood backup verify /mnt/backups", Args: cli.Takes(1, 2, "a directory or an S3 URL, and optionally a backup id"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runBackupJob(cmd.Context(), a, f, args[0], func(job *backup.Job) (cli.View, error) {
				verified, err := job.Verify(cmd.Context(), optionalID(args))
				if err != nil {
					return nil, err
				}
				if warnings(a, incompletePrefix, verified.Incomplete); len(verified.Problems) > 0 {
					err = cli.Exit(cli.ExitLost)
				}
				return &backupVerifiedView{cli.APIVersion, *verified}, err
			})
		}}, &backupVerifiedView{}))
}

func newBackupPrune(a *cli.App, f *backupFlags) *cobra.Command {
	var opt backup.PruneOptions
	cmd := a.Shaped(&cobra.Command{Use: "prune URL --keep-full N", Short: "Delete old full backups with their incremental backups",
		Example: "  cordwood backup prune /mnt/backups --keep-full 4 --dry-run", Args: cli.Takes(1, 1, "a directory or an S3 URL"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if opt.KeepFull < 1 {
				return cli.Usage("--keep-full must be at least 1")
			}
			if opt.IncompleteAfter != 0 && opt.IncompleteAfter < time.Hour {
				return cli.Usage("--incomplete-after must be at least 1h, so that it cannot hit a running backup")
			}
			return runBackupJob(cmd.Context(), a, f, args[0], func(job *backup.Job) (cli.View, error) {
				pruned, err := job.Prune(cmd.Context(), opt)
				if err != nil {
					return nil, err
				}
				warnings(a, "kept an incomplete directory (see --incomplete-after): ", pruned.Incomplete)
				return &backupPrunedView{cli.APIVersion, *pruned}, nil
			})
		}}, &backupPrunedView{})
	cmd.Flags().IntVar(&opt.KeepFull, "keep-full", 0, "Full backups to keep for each cluster and topic selection")
	cmd.Flags().DurationVar(&opt.IncompleteAfter, "incomplete-after", 0,
		"Also delete what an interrupted backup or prune has left, once it is this old")
	cmd.Flags().BoolVar(&opt.DryRun, "dry-run", false, "Only show what would be deleted")
	return cmd
}
