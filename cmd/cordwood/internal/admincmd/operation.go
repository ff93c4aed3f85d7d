package admincmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

const (
	operationPollInterval = 500 * time.Millisecond
	progressInterval      = 2 * time.Second // between progress lines
)

const operationHelp = "The controller runs the plan, so it continues after Ctrl-C and after a controller failover. The command\n" +
	"shows the progress until it ends, and exits 7 if it is cancelled. Only one balance or decommission runs at a time."

// operationOptions are the flags of cluster balance and node decommission.
type operationOptions struct {
	request client.OperationRequest

	throttle, setThrottle, continuous string
	detach, status, wait, cancel, yes bool
}

func (o *operationOptions) register(cmd *cobra.Command) {
	f := cmd.Flags()
	f.BoolVar(&o.request.DryRun, "dry-run", false, "Show the plan without changing anything; -o wide lists the moves")
	f.StringVar(&o.throttle, "throttle", cli.DefaultThrottle, "Bytes per second that each node may send, and receive, for the moves; or off")
	f.BoolVar(&o.detach, "detach", false, "Return once it has started")
	f.BoolVar(&o.status, "status", false, "Show the running or last balance or decommission")
	f.BoolVar(&o.wait, "wait", false, "Show the progress of the running one until it ends")
	f.BoolVar(&o.cancel, "cancel", false, "Cancel it: moves in progress are reverted, completed ones stay")
	f.StringVar(&o.setThrottle, "set-throttle", "", "Change the throttle of the running one")
}

// resolve completes the request from the flags. It has no action for --status and --wait.
func (o *operationOptions) resolve(cmd *cobra.Command, watch bool) (err error) {
	mode := ""
	for _, name := range []string{"dry-run", "detach", "status", "wait", "cancel", "set-throttle", "continuous"} {
		if f := cmd.Flags().Lookup(name); f == nil || !f.Changed || f.Value.Type() == "bool" && f.Value.String() == "false" {
			continue
		}
		if mode != "" {
			return cli.Usage(fmt.Sprintf("--%s and --%s exclude each other", mode, name))
		}
		mode = name
	}
	if watch && !o.status && !o.request.DryRun {
		return cli.Usage("--watch needs --status or --dry-run")
	}
	q := &o.request
	switch mode {
	case "", "dry-run", "detach":
		q.Action = client.OperationBegin
	case "continuous":
		if q.Action, q.Enable = client.OperationContinuous, o.continuous == "on"; !q.Enable && o.continuous != "off" {
			return cli.Usage(fmt.Sprintf("--continuous %s: write on or off", o.continuous))
		}
	case "cancel":
		q.Action = client.OperationCancel
	case "set-throttle":
		q.Action = client.OperationThrottle
	}
	switch {
	case q.AcceptDataLoss && q.Action != client.OperationBegin:
		return cli.Usage("--" + mode + " does not take --accept-data-loss")
	case q.Action == client.OperationBegin || q.Enable:
		q.Rate, err = cli.ParseThrottle("--throttle", o.throttle)
	case cmd.Flags().Changed("throttle") || q.Force:
		return cli.Usage("--" + mode + " takes neither --throttle nor --force")
	case q.Action == client.OperationThrottle:
		q.Rate, err = cli.ParseThrottle("--set-throttle", o.setThrottle)
	}
	return err
}

func newClusterBalance(a *cli.App) *cobra.Command {
	o := operationOptions{request: client.OperationRequest{Kind: metadata.OperationBalance, Node: metadata.NoNode}}
	cmd := &cobra.Command{Use: "balance", Aliases: []string{"rebalance"}, Short: "Even out replicas, bytes and leaders over the nodes",
		Long: "Give each node its share of bytes and replicas by disk size, and even out leaders, to within 5 % and with few moves. The plan\n" +
			"respects racks, partition limits and drains, and stays clear of the disk-low warning. All nodes must be alive.\n\n" + operationHelp,
		Example: "  cordwood cluster balance --dry-run\n  cordwood cluster balance --throttle 100MiB\n  cordwood cluster balance --continuous on",
		Args:    cli.Takes(0, 0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.resolve(cmd, a.Watch > 0); err != nil {
				return err
			}
			return operate(cmd.Context(), a, &o)
		}}
	o.register(cmd)
	cmd.Flags().StringVar(&o.continuous, "continuous", "", "on: the controller starts a balance whenever a node is 10 % off its share; or off")
	return a.Shaped(cmd, &operationView{})
}

func newNodeDecommission(a *cli.App) *cobra.Command {
	o := operationOptions{request: client.OperationRequest{Kind: metadata.OperationDecommission}}
	cmd := &cobra.Command{Use: "decommission NODE", Short: "Move everything off a node and remove it permanently",
		Long: "Move all replicas and the raft vote of a node, alive or dead, to the other nodes, then remove it. Its process exits, and\n" +
			"its data directory is refused from then on. Repeating the command follows the decommission that is running.\n\n" + operationHelp,
		Example: "  cordwood node decommission 2 --dry-run\n  cordwood node decommission 2 --yes",
		Args:    cli.Takes(1, 1, "a node id"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if o.request.Node, err = cli.NodeID(args[0]); err != nil {
				return err
			}
			if err := o.resolve(cmd, a.Watch > 0); err != nil {
				return err
			}
			if o.request.Action == client.OperationBegin && !o.request.DryRun {
				if err := confirmDecommission(cmd.Context(), a, &o); err != nil {
					return err
				}
			}
			return operate(cmd.Context(), a, &o)
		}}
	o.register(cmd)
	cmd.Flags().BoolVar(&o.request.Force, "force", false, "Accept that partitions span fewer racks afterwards")
	cmd.Flags().BoolVar(&o.request.AcceptDataLoss, "accept-data-loss", false,
		"For a lost node: give up the records that no live node has, and replace those replicas by empty ones")
	cmd.Flags().BoolVar(&o.yes, "yes", false, "Do not ask for confirmation")
	return a.Shaped(cmd, &operationView{})
}

// confirmDecommission asks for confirmation. With --accept-data-loss it names the partitions first.
func confirmDecommission(ctx context.Context, a *cli.App, o *operationOptions) error {
	what := fmt.Sprintf("decommissioning node %d", o.request.Node)
	if o.yes || !o.request.AcceptDataLoss {
		return a.Confirm(ctx, o.yes, cli.Step{Action: what, Measure: func(ctx context.Context, c *client.Client) (string, error) {
			cluster, err := c.WithFirstSeed().Cluster(ctx)
			if err != nil {
				return "", err
			}
			if n := cluster.Node(o.request.Node); n != nil {
				return cli.Count(n.Replicas, "replica"), nil
			}
			return "", &client.NoNodeError{Node: o.request.Node}
		}})
	}
	dryRun := o.request
	dryRun.DryRun = true
	err := a.WithClient(ctx, func(ctx context.Context, c *client.Client) error {
		report, err := c.Operate(ctx, dryRun)
		if err == nil && len(report.Operation.Abandoned) > 0 {
			what += " and giving up its records of " + abandonedPartitions(report.Operation)
		}
		return err
	})
	if err != nil {
		return operationFailure(err)
	}
	return a.Confirm(ctx, o.yes, cli.Step{Action: what})
}

func operate(ctx context.Context, a *cli.App, o *operationOptions) error {
	return a.ShowResult(ctx, &operationView{}, func(limited context.Context, c *client.Client) (cli.View, error) {
		report, err := requestOperation(limited, a, c, o)
		if err != nil {
			return nil, operationFailure(err)
		}
		if o.wait || o.request.Action == client.OperationBegin && !o.request.DryRun && !o.detach {
			return followOperation(ctx, a, c, report)
		}
		if o.cancel && report.Continuous.Enabled && o.request.Kind == metadata.OperationBalance {
			a.Note("continuous balancing is on and may start another balance: cordwood cluster balance --continuous off")
		}
		return &operationView{cli.APIVersion, *report}, nil
	})
}

func (o *operationOptions) matches(op *client.OperationStatus) bool {
	return op != nil && op.Kind == o.request.Kind && op.Node == o.request.Node
}

func requestOperation(ctx context.Context, a *cli.App, c *client.Client, o *operationOptions) (*client.OperationReport, error) {
	if o.request.Action == "" {
		report, err := c.Operation(ctx)
		if err == nil && o.wait && !o.matches(report.Operation) {
			return nil, cli.NewFailure(cli.ExitNotFound, "there is no such %s to wait for; see --status", o.request.Kind)
		}
		return report, err
	}
	report, err := c.Operate(ctx, o.request)
	// A script may repeat a decommission that is running or done.
	running, gone := errors.Is(err, kerr.ReassignmentInProgress), errors.Is(err, kerr.BrokerIDNotRegistered)
	if (running || gone) && o.request.Kind == metadata.OperationDecommission && !o.request.DryRun {
		if last, e := c.Operation(ctx); e == nil && o.matches(last.Operation) && last.Operation.State != metadata.OperationCancelled {
			a.Note("%s was started earlier, and keeps its settings", last.Operation.Title())
			return last, nil
		}
	}
	return report, err
}

// operationFailure replaces the hints of Kafka's error codes, which are about single partitions.
func operationFailure(err error) error {
	switch cli.CodeIn(err) {
	case kerr.ReassignmentInProgress.Code, kerr.NoReassignmentInProgress.Code:
		return &cli.Failure{Code: cli.ExitCodeUndecided, Err: err, Hint: "see cordwood cluster balance --status"}
	case kerr.PolicyViolation.Code:
		return &cli.Failure{Code: cli.ExitRefused, Err: err, Hint: "nothing was changed; see docs/operate/scaling.md"}
	}
	return err
}

// followOperation notes the progress of an operation until it ends. It outlasts lost connections, since the operation does too.
func followOperation(ctx context.Context, a *cli.App, c *client.Client, report *client.OperationReport) (cli.View, error) {
	began := report.Operation
	progress := a.NewProgress(progressInterval)
	defer progress.Clear()
	for report.Operation.State == metadata.OperationRunning {
		if !client.Pause(ctx, operationPollInterval) {
			a.Note("%s continues; --wait follows it again, and --cancel stops it", began.Title())
			return nil, ctx.Err()
		}
		limited, cancel := context.WithTimeout(ctx, a.Timeout)
		next, err := c.Operation(limited)
		cancel()
		switch {
		case err != nil && cli.CodeOf(err) == cli.ExitUnauthorised:
			return nil, err
		case err != nil:
			progress.Update(cli.UnknownFraction, "cannot get the progress; trying again: "+cli.Describe(err))
		case next.Operation == nil || next.Operation.ID < began.ID: // from a deposed controller
		case next.Operation.ID > began.ID:
			return nil, cli.NewFailure(cli.ExitPartial, "%s has ended, and another operation began before its outcome was read", began.Title())
		default:
			if report = next; report.Operation.State == metadata.OperationRunning {
				progress.Update(operationFraction(report.Operation), operationProgress(report.Operation))
			}
		}
	}
	v := &operationView{cli.APIVersion, *report}
	if report.Operation.State == metadata.OperationCancelled {
		return v, cli.NewFailure(cli.ExitRefused, "%s was cancelled", began.Title())
	}
	return v, nil
}
