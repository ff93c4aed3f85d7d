package admincmd

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

type txnAbortView struct {
	APIVersion      string `json:"apiVersion"`
	TransactionalID string `json:"transactionalId,omitempty"`
	ProducerID      int64  `json:"producerId"`
	ProducerEpoch   int16  `json:"producerEpoch"`
}

func (v *txnAbortView) Table(w io.Writer, _ bool) { fmt.Fprintln(w, "aborted "+v.subject()) }

func (v *txnAbortView) Names() []string { return []string{cli.Dash(v.TransactionalID)} }

func (v *txnAbortView) subject() string {
	text := fmt.Sprintf("the transaction of producer %d", v.ProducerID)
	if v.TransactionalID != "" {
		text += " (transactional id " + v.TransactionalID + ")"
	}
	return text
}

// abortPlan is a transaction that was looked up before the confirmation, so that the abort cannot hit another producer.
type abortPlan struct {
	view  txnAbortView
	abort func(context.Context, *client.Client) error
}

func newTxnAbort(a *cli.App) *cobra.Command {
	var yes bool
	var partition string
	cmd := a.Shaped(&cobra.Command{Use: "abort [ID]", Short: "Abort an open transaction and fence its producer",
		Long: "Abort an open transaction in all its partitions and fence its producer. " +
			"The cluster refuses once the commit is decided.",
		Example:           "  cordwood txn abort billing-1\n  cordwood txn abort --partition orders/0",
		Args:              cli.Takes(0, 1, "a transactional id, or --partition"),
		ValidArgsFunction: completeTransactions(a),
		RunE: func(cmd *cobra.Command, args []string) error {
			var plan abortPlan
			var err error
			switch {
			case a.Watch > 0:
				return cli.Usage("cordwood txn abort does not take --watch")
			case len(args) == 1 && partition == "":
				plan, err = planAbortByID(cmd.Context(), a, args[0])
			case len(args) == 0 && partition != "":
				plan, err = planAbortByPartition(cmd.Context(), a, partition)
			default:
				return cli.Usage("specify either a transactional id or --partition")
			}
			if err != nil {
				return err
			}
			if err := a.Confirm(cmd.Context(), yes, cli.Step{Action: "aborting " + plan.view.subject()}); err != nil {
				return err
			}
			if err := a.WithClient(cmd.Context(), plan.abort); err != nil {
				return err
			}
			return a.Print(&plan.view)
		}}, &txnAbortView{})
	cmd.Flags().StringVar(&partition, "partition", "", "Abort the transaction that holds the last stable offset of TOPIC/PARTITION")
	cmd.Flags().BoolVar(&yes, "yes", false, "Do not ask for confirmation")
	return cmd
}

func planAbortByID(ctx context.Context, a *cli.App, id string) (plan abortPlan, err error) {
	err = a.WithClient(ctx, func(ctx context.Context, c *client.Client) error {
		txns, err := c.DescribeTransactions(ctx, id)
		if err != nil {
			return err
		}
		t := &txns[0]
		plan.view = txnAbortView{cli.APIVersion, t.ID, t.ProducerID, t.ProducerEpoch}
		plan.abort = func(ctx context.Context, c *client.Client) error { return c.AbortTransaction(ctx, t) }
		return nil
	})
	return plan, err
}

func planAbortByPartition(ctx context.Context, a *cli.App, name string) (plan abortPlan, err error) {
	topic, number, err := cli.PartitionArg(name, false)
	if err != nil {
		return plan, err
	}
	err = a.WithClient(ctx, func(ctx context.Context, c *client.Client) error {
		if _, err := c.Partition(ctx, topic, number); err != nil {
			return err
		}
		blockers, err := c.Blockers(ctx, []client.TopicPartition{{Topic: topic, Partition: number}})
		if err != nil {
			return err
		}
		if len(blockers) == 0 {
			return cli.NewFailure(cli.ExitNotFound, "%s has no open transaction", name)
		}
		b := &blockers[0]
		plan.view = txnAbortView{cli.APIVersion, b.TransactionalID, b.ProducerID, b.ProducerEpoch}
		plan.abort = func(ctx context.Context, c *client.Client) error { return c.AbortBlocker(ctx, b) }
		return nil
	})
	return plan, err
}
