package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"cordwood/transport/client"
)

func newTxnCommand(a *app) *cobra.Command {
	return group("txn", "List, describe and abort transactions", []string{"transaction", "transactions"},
		newTxnList(a), newTxnDescribe(a), newTxnAbort(a))
}

type txnListView struct {
	APIVersion   string               `json:"apiVersion"`
	Transactions []client.Transaction `json:"transactions"`
}

func (v *txnListView) table(w io.Writer, wide bool) {
	fmt.Fprintln(w, "TRANSACTIONAL ID\tSTATE\tPRODUCER\tEPOCH\tOPEN FOR\tTIMEOUT\tCOORDINATOR\tPARTITIONS")
	for _, t := range v.Transactions {
		age, partitions := "-", fmt.Sprint(len(flattenPartitions(t.Partitions)))
		if t.Since > 0 {
			age = howLong(time.Now().UnixMilli() - t.Since)
		}
		if wide {
			partitions = dash(client.PartitionNames(t.Partitions))
		}
		fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%s\t%s\t%d\t%s\n",
			t.ID, t.State, t.ProducerID, t.ProducerEpoch, age, howLong(int64(t.TimeoutMillis)), t.Coordinator, partitions)
	}
}

func (v *txnListView) names() (ids []string) {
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

func newTxnList(a *app) *cobra.Command {
	var all bool
	cmd := &cobra.Command{Use: "list", Aliases: []string{"ls"}, Short: "List the open transactions", Args: takes(0, 0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.showResult(cmd.Context(), &txnListView{}, func(ctx context.Context, c *client.Client) (view, error) {
				txns, err := c.Transactions(ctx, all)
				if err != nil {
					return nil, err
				}
				return &txnListView{apiVersion, txns}, nil
			})
		}}
	cmd.Flags().BoolVar(&all, "all", false, "Include transactional ids without an open transaction")
	return cmd
}

type txnDescribeView struct {
	txnListView
	Blockers []client.Blocker `json:"blockers"` // where these transactions hold the last stable offset
}

func (v *txnDescribeView) table(w io.Writer, _ bool) {
	v.txnListView.table(w, true)
	writeBlockers(w, v.Blockers, time.Now())
}

func newTxnDescribe(a *app) *cobra.Command {
	return a.shaped(&cobra.Command{Use: "describe ID...", Aliases: []string{"info"},
		Short:             "Show transactions and the last stable offsets that they hold",
		Args:              takes(1, -1, "one or more transactional ids"),
		ValidArgsFunction: a.completeTransactions,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.showResult(cmd.Context(), &txnDescribeView{}, func(ctx context.Context, c *client.Client) (view, error) {
				return a.describeTransactions(ctx, c, args)
			})
		}}, &txnDescribeView{})
}

func (a *app) describeTransactions(ctx context.Context, c *client.Client, ids []string) (view, error) {
	txns, err := c.DescribeTransactions(ctx, ids...)
	if err != nil {
		return nil, err
	}
	var partitions []client.TopicPartition
	for _, t := range txns {
		partitions = append(partitions, flattenPartitions(t.Partitions)...)
	}
	ctx, cancel := context.WithTimeout(ctx, a.timeout/3) // some partitions may be offline
	defer cancel()
	blockers, err := c.Blockers(ctx, partitions)
	if err != nil {
		a.noteGap(client.Gap{What: "last stable offsets are not fully known", Err: err})
	}
	v := &txnDescribeView{txnListView{apiVersion, txns}, []client.Blocker{}}
	for _, b := range blockers {
		if slices.ContainsFunc(txns, func(t client.Transaction) bool { return t.ProducerID == b.ProducerID }) {
			v.Blockers = append(v.Blockers, b)
		}
	}
	return v, nil
}

// completeTransactions offers the ids of open transactions to a shell.
func (a *app) completeTransactions(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	return a.complete(cmd.Context(), func(ctx context.Context, c *client.Client) ([]string, error) {
		txns, err := c.Transactions(ctx, false)
		return (&txnListView{Transactions: txns}).names(), err
	})
}
