package broker

import (
	"errors"
	"maps"
	"slices"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
	"cordwood/transport/dialect"
)

// maxListedRejections bounds the node's status, because one dead node can make every partition reject acks=all.
const maxListedRejections = 1000

// acksAllFacts names the partitions in a result of RejectingAcksAll. It sorts them, so that successive reports list the same ones.
func acksAllFacts(rejecting map[record.PartitionID]error, image *metadata.Image) *dialect.AcksAllFacts {
	ids := slices.SortedFunc(maps.Keys(rejecting), metadata.ComparePartitions)
	listed := min(len(ids), maxListedRejections)
	f := &dialect.AcksAllFacts{Rejecting: map[string][]int32{}, Unlisted: len(ids) - listed}
	for _, id := range ids[:listed] {
		if t := image.TopicByID(id.Topic); t != nil {
			f.Rejecting[t.Name] = append(f.Rejecting[t.Name], id.Partition)
		}
	}
	return f
}

// countByReason counts a result of RejectingAcksAll by the label of its metric. Every label is present, so that no series comes and goes.
func countByReason(rejecting map[record.PartitionID]error) map[string]int {
	var isolated, recordsMissing, notEnoughReplicas int
	for _, err := range rejecting {
		switch {
		case errors.Is(err, partition.ErrNotLeader):
			isolated++
		case errors.Is(err, partition.ErrRecordsMissing):
			recordsMissing++
		default: // also a min.acks above the number of replicas
			notEnoughReplicas++
		}
	}
	return map[string]int{"isolated": isolated, "records_missing": recordsMissing, "not_enough_replicas": notEnoughReplicas}
}
