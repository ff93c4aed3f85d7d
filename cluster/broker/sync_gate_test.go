package broker

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/cluster/controller"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

func TestSyncGateWaitsForMetadataAndForTheOldVoterToBeRemoved(t *testing.T) {
	w := &world{t: t, state: metadata.NewState()}
	w.apply(&metadata.SetCluster{ClusterID: "c", Level: metadata.LatestLevel})
	w.addBroker(1)
	s := syncState{node: 1, applied: 9, image: w.state.Image()}
	require.Equal(t, "no controller has acknowledged a heartbeat yet", s.metadataLag())
	s.heartbeat = &ackedHeartbeat{index: 10}
	require.Equal(t, "the metadata is applied up to index 9 of 10", s.metadataLag())
	s.applied = 10
	require.Empty(t, s.metadataLag(), "a node need not be a voter")
	s.quorum.Voters = []controller.QuorumReplica{{ID: 0, DirectoryID: "0"}, {ID: 1, DirectoryID: "1"}, {ID: 1, DirectoryID: "lost"}}
	require.Equal(t, "the previous data directory of this node, lost, is still a raft voter", s.metadataLag())
	s.quorum.Voters = s.quorum.Voters[:2]
	require.Empty(t, s.metadataLag())
}

func TestSyncGateWaitsForReplicasThatHaveALeader(t *testing.T) {
	w := &world{t: t, state: metadata.NewState()}
	w.apply(&metadata.SetCluster{ClusterID: "c", Level: metadata.LatestLevel})
	for id := range int32(3) {
		w.addBroker(id)
	}
	topic := record.NewTopicID()
	w.apply(&metadata.CreateTopics{Topics: []metadata.NewTopic{{ID: topic, Name: "t", Assignment: [][]int32{{0, 1}, {2, 1}}}}})
	current := func(id int32) metadata.BrokerEpoch {
		return metadata.BrokerEpoch{ID: id, Epoch: w.state.Image().BrokerEpoch(id)}
	}
	lag := func(epoch int64) string { return syncState{node: 1, epoch: epoch, image: w.state.Image()}.replicaLag() }
	const unregistered = "this process is not registered and unfenced yet"
	require.Empty(t, lag(current(1).Epoch))
	require.Equal(t, unregistered, lag(0), "the ISRs are those of the previous process")

	// Node 1 restarts and may have lost records.
	epoch := w.apply(&metadata.RegisterBroker{Broker: metadata.Broker{
		ID: 1, Incarnation: "second", DirectoryID: "1", MinLevel: 1, MaxLevel: metadata.LatestLevel,
	}}).Epoch
	require.Equal(t, unregistered, lag(epoch))
	w.apply(&metadata.UnfenceBroker{Broker: current(1)})
	require.Equal(t, "replicas that are not in sync or not certified: 2", lag(epoch))

	w.apply(&metadata.FenceBrokers{Brokers: []metadata.BrokerEpoch{current(2)}})
	require.Equal(t, 1, w.state.Image().LeaderlessCount())
	const one = "replicas that are not in sync or not certified: 1"
	require.Equal(t, one, lag(epoch))

	p := w.state.Image().Partition(record.PartitionID{Topic: topic})
	w.apply(&metadata.AlterPartitions{Changes: []metadata.PartitionChange{{
		Partition: p.ID, Leader: 0, LeaderBrokerEpoch: current(0).Epoch, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch,
		ISR: []metadata.BrokerEpoch{current(0), current(1)},
	}}})
	require.Equal(t, one, lag(epoch), "in the ISR, but not certified")
	w.apply(&metadata.Certify{Items: []metadata.Certification{{
		Partition: p.ID, LeaderEpoch: p.LeaderEpoch, LeaderBrokerEpoch: current(0).Epoch, Broker: current(1), JoinPE: p.Member(1).JoinPE,
	}}})
	require.Empty(t, lag(epoch))
}
