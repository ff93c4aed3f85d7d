package broker

import (
	"sync/atomic"

	"cordwood/cluster/replica"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// partitionCoordinator is a coordinator that serves the partitions of an internal topic which this node leads.
type partitionCoordinator interface {
	Lead(id record.PartitionID, epoch int32)
	Continue(id record.PartitionID, epoch int32)
	Leave(id record.PartitionID)
	Loaded(partition int32) bool
}

// coordinators maps each internal topic to its coordinator. transport/api maps key types to these topics.
var coordinators = map[string]func(*Broker) partitionCoordinator{
	metadata.OffsetsTopic:      func(b *Broker) partitionCoordinator { return b.groups },
	metadata.TransactionsTopic: func(b *Broker) partitionCoordinator { return b.transactions },
}

// onLeadership routes a leadership change to the coordinator of the partition's topic.
func (b *Broker) onLeadership(l replica.Leadership) {
	t := b.controller.Image().TopicByID(l.Partition.Topic)
	for topic, coordinatorOf := range coordinators {
		owns := t != nil && t.Name == topic
		switch {
		case l.Change == replica.Lost && (owns || t == nil): // the topic may have been deleted
			coordinatorOf(b).Leave(l.Partition)
		case l.Change == replica.Gained && owns:
			coordinatorOf(b).Lead(l.Partition, l.Epoch)
		case l.Change == replica.Continued && owns:
			coordinatorOf(b).Continue(l.Partition, l.Epoch)
		}
	}
}

// serves implements api.Deps.Serves.
func (b *Broker) serves(p *metadata.Partition) bool {
	if t := b.controller.Image().TopicByID(p.ID.Topic); t != nil && coordinators[t.Name] != nil {
		return coordinators[t.Name](b).Loaded(p.ID.Partition)
	}
	s, hosted := b.replicas.State(p.ID)
	return hosted && s.Leader && s.LeaderEpoch >= p.LeaderEpoch
}

// maxCoordinatorBatch keeps a batch within the response size that followers accept (rpc.DefaultMaxBytes), whatever segment.bytes is.
const maxCoordinatorBatch = 100 << 20

// coordinatorBatchLimit returns a function that yields the current batch size limit of an internal topic. It is called for every append,
// so it parses the topic's configs only when the topic has changed.
func (b *Broker) coordinatorBatchLimit(topic string) func() int64 {
	type entry struct {
		topic *metadata.Topic
		limit int64
	}
	var cache atomic.Pointer[entry]
	return func() int64 {
		t, e := b.controller.Image().Topic(topic), cache.Load()
		if e == nil || e.topic != t {
			e = &entry{t, min(b.defaults.Effective(t).SegmentBytes, maxCoordinatorBatch)}
			cache.Store(e)
		}
		return e.limit
	}
}
