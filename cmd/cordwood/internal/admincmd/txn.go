package admincmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

// NewTxnCommand returns the txn command.
func NewTxnCommand(a *cli.App) *cobra.Command {
	return cli.Group("txn", "List, describe and abort transactions", []string{"transaction", "transactions"},
		newTxnList(a), newTxnDescribe(a), newTxnAbort(a))
}

type txnListView struct {
	APIVersion   string               `json:"apiVersion"`
	Transactions []client.Transaction `json:"transactions"`
}

func (v *txnListView) Table(w io.Writer, wide bool) {
	fmt.Fprintln(w, "TRANSACTIONAL ID\tSTATE\tPRODUCER\tEPOCH\tOPEN FOR\tTIMEOUT\tCOORDINATOR\tPARTITIONS")
	for _, t := range v.Transactions {
		age, partitions := "-", fmt.Sprint(len(flattenPartitions(t.Partitions)))
		if t.Since > 0 {
			age = cli.HowLong(time.Now().UnixMilli() - t.Since)
		}
		if wide {
			partitions = cli.Dash(client.PartitionNames(t.Partitions))
		}
		fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%s\t%s\t%d\t%s\n",
			t.ID, t.State, t.ProducerID, t.ProducerEpoch, age, cli.HowLong(int64(t.TimeoutMillis)), t.Coordinator, partitions)
	}
}

func (v *txnListView) Names() (ids []string) {
	for _, t := range v.Transactions {
		ids = append(ids, t.ID)
	}
	return ids
}

func flattenPartitions(byTopic map[string][]int32) (out []client.TopicPartition) {
	for topic, partitions := range byTopic {
		for _, p := range partitions {
			out = append(out, client.TopicPartition{Topic: topic, Partition: p})
		}
	}
	return out
}

func newTxnList(a *cli.App) *cobra.Command {
	var all bool
	cmd := &cobra.Command{Use: "list", Aliases: []string{"ls"}, Short: "List the open transactions", Args: cli.Takes(0, 0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.ShowResult(cmd.Context(), &txnListView{}, func(ctx context.Context, c *client.Client) (cli.View, error) {
				txns, err := c.Transactions(ctx, all)
				if err != nil {
					return nil, err
				}
				return &txnListView{cli.APIVersion, txns}, nil
			})
		}}
	cmd.Flags().BoolVar(&all, "all", false, "Include transactional ids without an open transaction")
	return cmd
}

type txnDescribeView struct {
	txnListView
	Blockers []client.Blocker `json:"blockers"` // where these transactions hold the last stable offset
}

func (v *txnDescribeView) Table(w io.Writer, _ bool) {
	v.txnListView.Table(w, true)
	cli.WriteBlockers(w, v.Blockers, time.Now())
}

func newTxnDescribe(a *cli.App) *cobra.Command {
	return a.Shaped(&cobra.Command{Use: "describe ID...", Aliases: []string{"info"},
		Short:             "Show transactions and the last stable offsets that they hold",
		Args:              cli.Takes(1, -1, "one or more transactional ids"),
		ValidArgsFunction: completeTransactions(a),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.ShowResult(cmd.Context(), &txnDescribeView{}, func(ctx context.Context, c *client.Client) (cli.View, error) {
				return describeTransactions(ctx, a, c, args)
			})
		}}, &txnDescribeView{})
}

func describeTransactions(ctx context.Context, a *cli.App, c *client.Client, ids []string) (cli.View, error) {
	txns, err := c.DescribeTransactions(ctx, ids...)
	if err != nil {
		return nil, err
	}
	var partitions []client.TopicPartition
	for _, t := range txns {
		partitions = append(partitions, flattenPartitions(t.Partitions)...)
	}
	ctx, cancel := context.WithTimeout(ctx, a.Timeout/3) // some partitions may be offline
	defer cancel()
	blockers, err := c.Blockers(ctx, partitions)
	if err != nil {
		a.NoteGap(client.Gap{What: "last stable offsets are not fully known", Err: err})
	}
	v := &txnDescribeView{txnListView{cli.APIVersion, txns}, []client.Blocker{}}
	for _, b := range blockers {
		if slices.ContainsFunc(txns, func(t client.Transaction) bool { return t.ProducerID == b.ProducerID }) {
			v.Blockers = append(v.Blockers, b)
		}
	}
	return v, nil
}

// completeTransactions offers the ids of open transactions to a shell.
func completeTransactions(a *cli.App) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
		return a.Complete(cmd.Context(), func(ctx context.Context, c *client.Client) ([]string, error) {
			txns, err := c.Transactions(ctx, false)
			return (&txnListView{Transactions: txns}).Names(), err
		})
	}
}
