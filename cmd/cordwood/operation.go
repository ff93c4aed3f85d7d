package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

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
	f.StringVar(&o.throttle, "throttle", defaultThrottle, "Bytes per second that each node may send, and receive, for the moves; or off")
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
			return usage(fmt.Sprintf("--%s and --%s exclude each other", mode, name))
		}
		mode = name
	}
	if watch && !o.status && !o.request.DryRun {
		return usage("--watch needs --status or --dry-run")
	}
	q := &o.request
	switch mode {
	case "", "dry-run", "detach":
		q.Action = client.OperationBegin
	case "continuous":
		if q.Action, q.Enable = client.OperationContinuous, o.continuous == "on"; !q.Enable && o.continuous != "off" {
			return usage(fmt.Sprintf("--continuous %s: write on or off", o.continuous))
		}
	case "cancel":
		q.Action = client.OperationCancel
	case "set-throttle":
		q.Action = client.OperationThrottle
	}
	switch {
	case q.AcceptDataLoss && q.Action != client.OperationBegin:
		return usage("--" + mode + " does not take --accept-data-loss")
	case q.Action == client.OperationBegin || q.Enable:
		q.Rate, err = parseThrottle("--throttle", o.throttle)
	case cmd.Flags().Changed("throttle") || q.Force:
		return usage("--" + mode + " takes neither --throttle nor --force")
	case q.Action == client.OperationThrottle:
		q.Rate, err = parseThrottle("--set-throttle", o.setThrottle)
	}
	return err
}

func newClusterBalance(a *app) *cobra.Command {
	o := operationOptions{request: client.OperationRequest{Kind: metadata.OperationBalance, Node: metadata.NoNode}}
	cmd := &cobra.Command{Use: "balance", Aliases: []string{"rebalance"}, Short: "Even out replicas, bytes and leaders over the nodes",
		Long: "Give each node its share of bytes and replicas by disk size, and even out leaders, to within 5 % and with few moves. The plan\n" +
			"respects racks, partition limits and drains, and stays clear of the disk-low warning. All nodes must be alive.\n\n" + operationHelp,
		Example: "  cordwood cluster balance --dry-run\n  cordwood cluster balance --throttle 100MiB\n  cordwood cluster balance --continuous on",
		Args:    takes(0, 0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.resolve(cmd, a.watch > 0); err != nil {
				return err
			}
			return a.operate(cmd.Context(), &o)
		}}
	o.register(cmd)
	cmd.Flags().StringVar(&o.continuous, "continuous", "", "on: the controller starts a balance whenever a node is 10 % off its share; or off")
	return a.shaped(cmd, &operationView{})
}

func newNodeDecommission(a *app) *cobra.Command {
	o := operationOptions{request: client.OperationRequest{Kind: metadata.OperationDecommission}}
	cmd := &cobra.Command{Use: "decommission NODE", Short: "Move everything off a node and remove it permanently",
		Long: "Move all replicas and the raft vote of a node, alive or dead, to the other nodes, then remove it. Its process exits, and\n" +
			"its data directory is refused from then on. Repeating the command follows the decommission that is running.\n\n" + operationHelp,
		Example: "  cordwood node decommission 2 --dry-run\n  cordwood node decommission 2 --yes",
		Args:    takes(1, 1, "a node id"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if o.request.Node, err = nodeID(args[0]); err != nil {
				return err
			}
			if err := o.resolve(cmd, a.watch > 0); err != nil {
				return err
			}
			if o.request.Action == client.OperationBegin && !o.request.DryRun {
				if err := a.confirmDecommission(cmd.Context(), &o); err != nil {
					return err
				}
			}
			return a.operate(cmd.Context(), &o)
		}}
	o.register(cmd)
	cmd.Flags().BoolVar(&o.request.Force, "force", false, "Accept that partitions span fewer racks afterwards")
	cmd.Flags().BoolVar(&o.request.AcceptDataLoss, "accept-data-loss", false,
		"For a lost node: give up the records that no live node has, and replace those replicas by empty ones")
	cmd.Flags().BoolVar(&o.yes, "yes", false, "Do not ask for confirmation")
	return a.shaped(cmd, &operationView{})
}

// confirmDecommission asks for confirmation. With --accept-data-loss it names the partitions first.
func (a *app) confirmDecommission(ctx context.Context, o *operationOptions) error {
	what := fmt.Sprintf("decommissioning node %d", o.request.Node)
	if o.yes || !o.request.AcceptDataLoss {
		return a.confirm(ctx, o.yes, what)
	}
	dryRun := o.request
	dryRun.DryRun = true
	err := a.withClient(ctx, func(ctx context.Context, c *client.Client) error {
		report, err := c.Operate(ctx, dryRun)
		if err == nil && len(report.Operation.Abandoned) > 0 {
			what += " and giving up its records of " + abandonedPartitions(report.Operation)
		}
		return err
	})
	if err != nil {
		return operationFailure(err)
	}
	return a.confirm(ctx, o.yes, what)
}

func (a *app) operate(ctx context.Context, o *operationOptions) error {
	return a.showResult(ctx, &operationView{}, func(limited context.Context, c *client.Client) (view, error) {
		report, err := a.requestOperation(limited, c, o)
		if err != nil {
			return nil, operationFailure(err)
		}
		if o.wait || o.request.Action == client.OperationBegin && !o.request.DryRun && !o.detach {
			return a.followOperation(ctx, c, report)
		}
		if o.cancel && report.Continuous.Enabled && o.request.Kind == metadata.OperationBalance {
			a.note("continuous balancing is on and may start another balance: cordwood cluster balance --continuous off")
		}
		return &operationView{apiVersion, *report}, nil
	})
}

func (o *operationOptions) matches(op *client.OperationStatus) bool {
	return op != nil && op.Kind == o.request.Kind && op.Node == o.request.Node
}

func (a *app) requestOperation(ctx context.Context, c *client.Client, o *operationOptions) (*client.OperationReport, error) {
	if o.request.Action == "" {
		report, err := c.Operation(ctx)
		if err == nil && o.wait && !o.matches(report.Operation) {
			return nil, newFailure(exitNotFound, "there is no such %s to wait for; see --status", o.request.Kind)
		}
		return report, err
	}
	report, err := c.Operate(ctx, o.request)
	// A script may repeat a decommission that is running or done.
	running, gone := errors.Is(err, kerr.ReassignmentInProgress), errors.Is(err, kerr.BrokerIDNotRegistered)
	if (running || gone) && o.request.Kind == metadata.OperationDecommission && !o.request.DryRun {
		if last, e := c.Operation(ctx); e == nil && o.matches(last.Operation) && last.Operation.State != metadata.OperationCancelled {
			a.note("%s was started earlier, and keeps its settings", last.Operation.Title())
			return last, nil
		}
	}
	return report, err
}

// operationFailure replaces the hints of Kafka's error codes, which are about single partitions.
func operationFailure(err error) error {
	switch codeIn(err) {
	case kerr.ReassignmentInProgress.Code, kerr.NoReassignmentInProgress.Code:
		return &failure{code: exitCodeUndecided, err: err, hint: "see cordwood cluster balance --status"}
	case kerr.PolicyViolation.Code:
		return &failure{code: exitRefused, err: err, hint: "nothing was changed; see docs/operate/scaling.md"}
	}
	return err
}

// followOperation notes the progress of an operation until it ends. It outlasts lost connections, since the operation does too.
func (a *app) followOperation(ctx context.Context, c *client.Client, report *client.OperationReport) (view, error) {
	began := report.Operation
	progress := a.newProgress(progressInterval)
	defer progress.clear()
	for report.Operation.State == metadata.OperationRunning {
		if !client.Pause(ctx, operationPollInterval) {
			a.note("%s continues; --wait follows it again, and --cancel stops it", began.Title())
			return nil, ctx.Err()
		}
		limited, cancel := context.WithTimeout(ctx, a.timeout)
		next, err := c.Operation(limited)
		cancel()
		switch {
		case err != nil && codeOf(err) == exitUnauthorised:
			return nil, err
		case err != nil:
			progress.update(unknownFraction, "cannot get the progress; trying again: "+describe(err))
		case next.Operation == nil || next.Operation.ID < began.ID: // from a deposed controller
		case next.Operation.ID > began.ID:
			return nil, newFailure(exitPartial, "%s has ended, and another operation began before its outcome was read", began.Title())
		default:
			if report = next; report.Operation.State == metadata.OperationRunning {
				progress.update(operationFraction(report.Operation), operationProgress(report.Operation))
			}
		}
	}
	v := &operationView{apiVersion, *report}
	if report.Operation.State == metadata.OperationCancelled {
		return v, newFailure(exitRefused, "%s was cancelled", began.Title())
	}
	return v, nil
}
