package main

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The key types of FindCoordinator.
const (
	groupKeyType       int8 = 0
	transactionKeyType int8 = 1
)

// maxCoordinatorPartitions is at least the number of partitions of a coordinator's topic in any broker that the scenarios run against.
const maxCoordinatorPartitions = 64

// keysOfAllPartitions returns keys that cover every partition of a coordinator's topic. A key's partition is its Java hash code modulo
// the number of partitions, and the hash code of a single character is its code point, so consecutive characters leave no partition out.
func keysOfAllPartitions() []string {
	keys := make([]string, maxCoordinatorPartitions)
	for i := range keys {
		keys[i] = string('0' + rune(i))
	}
	return keys
}

// awaitGroupCoordinator waits until the group coordinator has loaded all its partitions. They load independently, and scenarios also
// name groups that do not exist, so the partitions of the groups that a scenario creates are not enough.
func (r *run) awaitGroupCoordinator() {
	r.awaitCoordinatorTopic(groupKeyType)
	r.until("the group coordinator has loaded", func() bool {
		resp, ok := r.requestUnrecorded(3, describeGroupsRequest(keysOfAllPartitions()...)).(*kmsg.DescribeGroupsResponse)
		return ok && !slices.ContainsFunc(resp.Groups, func(g kmsg.DescribeGroupsResponseGroup) bool { return notReady(g.ErrorCode) })
	})
}

// awaitTxnCoordinator waits until the transaction coordinator has loaded all its partitions.
func (r *run) awaitTxnCoordinator() {
	r.awaitCoordinatorTopic(transactionKeyType)
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = keysOfAllPartitions()
	loading := func(s kmsg.DescribeTransactionsResponseTransactionState) bool { return notReady(s.ErrorCode) }
	r.until("the transaction coordinator has loaded", func() bool {
		resp, ok := r.requestUnrecorded(0, req).(*kmsg.DescribeTransactionsResponse)
		return ok && !slices.ContainsFunc(resp.TransactionStates, loading)
	})
}

// awaitCoordinatorTopic waits until a coordinator's topic exists. The first FindCoordinator request creates it.
func (r *run) awaitCoordinatorTopic(keyType int8) {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.CoordinatorKey = r.topic("any")
	req.CoordinatorType = keyType
	r.until("a coordinator is found", func() bool {
		resp, ok := r.requestUnrecorded(2, req).(*kmsg.FindCoordinatorResponse)
		return ok && !notReady(resp.ErrorCode)
	})
}
