package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/clitest"
	"cordwood/transport/client/clienttest"
)

func TestTransactionFlagsAreValidated(t *testing.T) {
	f := clienttest.ThreeNodes(t)
	for args, want := range map[string]string{
		"txn abort":                          "either a transactional id or --partition",
		"txn abort a --partition orders/0":   "either a transactional id or --partition",
		"txn abort a --watch":                "does not take --watch",
		"consume orders --isolation-level x": "write read_committed or read_uncommitted",
	} {
		r := cordwood(t, f.Addr, "", strings.Fields(args)...)
		require.Equal(t, cli.ExitUsage, r.code, args)
		require.Contains(t, r.err, want)
	}
}

func TestOpenTransactionIsShownWithoutItsProducerIfReadIsDenied(t *testing.T) {
	f := clienttest.ThreeNodes(t)
	list := f.Handle(kmsg.ListOffsets, nil)
	f.Handle(kmsg.ListOffsets, func(r kmsg.Request) kmsg.Response {
		resp := list(r).(*kmsg.ListOffsetsResponse)
		for i, p := range resp.Topics[0].Partitions {
			if p.Partition == 0 && r.(*kmsg.ListOffsetsRequest).IsolationLevel == 1 {
				resp.Topics[0].Partitions[i].Offset = 0
			}
		}
		return resp
	})
	f.Handle(kmsg.DescribeProducers, func(kmsg.Request) kmsg.Response {
		return &kmsg.DescribeProducersResponse{Topics: []kmsg.DescribeProducersResponseTopic{
			{Topic: "orders", Partitions: []kmsg.DescribeProducersResponseTopicPartition{{ErrorCode: kerr.TopicAuthorizationFailed.Code}}},
		}}
	})
	r := cordwood(t, f.Addr, "", "topic", "describe", "orders")
	require.Equal(t, cli.ExitDone, r.code, r.err)
	require.Contains(t, r.out, "\nan open transaction holds the last stable offset of orders/0 at 0\n")
	require.Equal(t, cli.ExitUnauthorised, cordwood(t, f.Addr, "", "txn", "abort", "--partition", "orders/0", "--yes").code)
}

func TestCommittingTransactionIsDescribedButNotAborted(t *testing.T) {
	const id = "etl\x1b[2J"
	f := clienttest.ThreeNodes(t)
	f.Handle(kmsg.DescribeTopicPartitions, func(kmsg.Request) kmsg.Response { // the commands need no ACL on __transaction_state
		return &kmsg.DescribeTopicPartitionsResponse{Topics: []kmsg.DescribeTopicPartitionsResponseTopic{
			{ErrorCode: kerr.TopicAuthorizationFailed.Code},
		}}
	})
	f.Handle(kmsg.ListTransactions, func(kmsg.Request) kmsg.Response {
		return &kmsg.ListTransactionsResponse{TransactionStates: []kmsg.ListTransactionsResponseTransactionState{{TransactionalID: id}}}
	})
	f.Handle(kmsg.DescribeTransactions, func(kmsg.Request) kmsg.Response {
		return &kmsg.DescribeTransactionsResponse{TransactionStates: []kmsg.DescribeTransactionsResponseTransactionState{{
			TransactionalID: id, State: "PrepareCommit", ProducerID: 7, ProducerEpoch: 2, TimeoutMillis: 60_000,
			Topics: []kmsg.DescribeTransactionsResponseTransactionStateTopic{{Topic: "orders", Partitions: []int32{0}}},
		}}}
	})
	clitest.Golden(t, "txn-describe.txt", cordwood(t, f.Addr, "", "txn", "describe", id).out)
	clitest.Golden(t, "txn-list.json", cordwood(t, f.Addr, "", "txn", "list", "-o", "json").out)
	r := cordwood(t, f.Addr, "", "txn", "abort", id, "--yes")
	require.Equal(t, cli.ExitRefused, r.code)
	require.Contains(t, r.err, "its commit is already decided")
}
