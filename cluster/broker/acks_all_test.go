package broker

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

func TestEveryRejectionIsCountedAndFewAreListed(t *testing.T) {
	const partitions = 100_000
	rejecting := map[record.PartitionID]error{}
	for i := range int32(partitions) {
		rejecting[record.PartitionID{Partition: i}] = partition.ErrNotEnoughReplicas
	}
	for i, err := range []error{partition.ErrNotLeader, partition.ErrRecordsMissing, partition.ErrInvalidAcks} {
		rejecting[record.PartitionID{Partition: int32(i)}] = err
	}
	require.Equal(t, map[string]int{"isolated": 1, "records_missing": 1, "not_enough_replicas": partitions - 2}, countByReason(rejecting))
	require.Equal(t, partitions-maxListedRejections, acksAllFacts(rejecting, metadata.NewState().Image()).Unlisted)
}
