package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/group"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// coordinatorRoute says where the state for one type of coordinator key is stored. The leader of that partition is the coordinator.
type coordinatorRoute struct {
	feature  string               // for error messages
	topic    string               // created by the first FindCoordinator request
	level    int32                // the metadata level that enables it
	resource kmsg.ACLResourceType // that a key names
}

// coordinatorRoutes has an entry for every supported key type. cluster/broker maps the topics to their coordinators.
var coordinatorRoutes = map[int8]coordinatorRoute{
	keyGroup:       {feature: "consumer groups", topic: metadata.OffsetsTopic, level: metadata.GroupsLevel, resource: onGroup},
	keyTransaction: {feature: "transactions", topic: metadata.TransactionsTopic, level: metadata.TransactionsLevel, resource: onTxn},
}

// partition returns the partition that stores a key, or nil if the topic does not exist yet. Kafka hashes all key types alike.
func (c coordinatorRoute) partition(img *metadata.Image, key string) *metadata.Partition {
	t := img.Topic(c.topic)
	if t == nil {
		return nil
	}
	return t.Partitions[group.PartitionOf(key, int32(len(t.Partitions)))]
}

// leaders returns the coordinators of keys; none if the topic does not exist yet.
func (c coordinatorRoute) leaders(img *metadata.Image, keys ...string) (leaders []awaitedLeader) {
	for _, key := range keys {
		if p := c.partition(img, key); p != nil {
			leaders = append(leaders, awaitedLeader{p.ID, record.NoEpoch})
		}
	}
	return leaders
}
