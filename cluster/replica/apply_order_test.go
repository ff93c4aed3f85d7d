package replica

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

// interruptedNode returns node 1 of a world, whose Apply always finds the next delta waiting. It follows node 2 in the topic of the world.
func interruptedNode(t *testing.T) (*world, *member) {
	w := newWorld(t, 1, 2)
	w.create(1, 2, 1)
	w.replayAll()
	n := w.nodes[1]
	n.m.opt.DeltaWaits = func() bool { return true }
	n.m.opt.Workers, n.m.opt.SyncWorkers = 1, 1
	return w, n
}

func (w *world) createNamed(name string, id record.TopicID, partitions int) {
	r := w.do(&metadata.CreateTopics{Topics: []metadata.NewTopic{{ID: id, Name: name, Assignment: slices.Repeat([][]int32{{1}}, partitions),
		MinISR: 1, Rule: metadata.RuleISR, Durability: metadata.DurabilityMemory, Recovery: metadata.RecoverWaitAll, Forced: true}}})
	require.NoError(w.t, errors.Join(append(r.Items, r.Err)...))
}

// createAssigned creates the topic of the world with several partitions, on all of their nodes.
func (w *world) createAssigned(rule metadata.CommitRule, assignment [][]int32) {
	r := w.do(&metadata.CreateTopics{Topics: []metadata.NewTopic{{ID: w.topic, Name: "t", Assignment: assignment,
		MinISR: 2, Rule: rule, Durability: metadata.DurabilityMemory, Recovery: metadata.RecoverWaitAll, Forced: true}}})
	require.NoError(w.t, errors.Join(append(r.Items, r.Err)...))
	w.replayAll()
}

func (n *member) replayRest() { n.replay(len(n.w.images)) }

// finishBacklog applies empty deltas until the backlog is empty.
func (n *member) finishBacklog() {
	for n.m.HasBacklog() {
		image := n.m.image()
		require.NoError(n.w.t, n.m.Apply(image, metadata.Delta{Old: image, New: image}))
	}
}

func (n *member) logsOf(topic record.TopicID) (count int) {
	for _, l := range n.dir.Logs() {
		if l.ID().Topic == topic {
			count++
		}
	}
	return count
}

var (
	largeTopic = record.TopicID{2, 6: 0x40, 8: 0x80}
	laterTopic = record.TopicID{3, 6: 0x40, 8: 0x80}
)

const largePartitions = 3 * createBatch

func TestElectionOvertakesCreationsAndDeletions(t *testing.T) {
	w, n := interruptedNode(t)
	w.createNamed("large", largeTopic, largePartitions)
	n.replayRest()
	require.Equal(t, createBatch, n.logsOf(largeTopic))
	w.elect(1)
	n.replayRest()
	require.True(t, n.part().isLeader())
	require.Equal(t, 2*createBatch, n.logsOf(largeTopic))
	n.finishBacklog()
	require.Equal(t, largePartitions, n.logsOf(largeTopic))

	w.do(&metadata.DeleteTopics{Topics: []record.TopicID{largeTopic}})
	n.replayRest()
	w.elect(2)
	w.createNamed("other", laterTopic, 1)
	n.replayRest()
	require.False(t, n.part().isLeader())
	require.Equal(t, 1, n.logsOf(laterTopic))
	require.Equal(t, largePartitions-2*deleteBatch, n.logsOf(largeTopic))
	n.finishBacklog()
	require.Zero(t, n.logsOf(largeTopic))
}

// The other nodes may delete their replicas first. A leader that remained would then report that it rejects writes for lack of followers.
func TestReplicasOfADeletedTopicStopBeforeTheirLogsAreDeleted(t *testing.T) {
	for _, rule := range []metadata.CommitRule{metadata.RuleISR, metadata.RuleQuorum} {
		t.Run(string(rule), func(t *testing.T) {
			const each = 2 * deleteBatch
			w := newWorld(t, 1, 2, 3)
			followed, led := slices.Repeat([][]int32{{2, 1, 3}}, each), slices.Repeat([][]int32{{1, 2, 3}}, each)
			w.createAssigned(rule, slices.Concat(followed, led))
			n := w.nodes[1]
			n.m.opt.DeltaWaits = func() bool { return true }
			n.m.opt.Workers = 1
			write := n.produceTo(2*each-1, partition.AcksAll, newBatch(1))
			w.elapse(2 * n.m.opt.LagMax)
			_, notFetched := n.m.RejectingWrites()
			require.Equal(t, each, notFetched)

			w.do(&metadata.DeleteTopics{Topics: []record.TopicID{w.topic}})
			n.replayRest()
			require.Equal(t, 2*each-deleteBatch, n.logsOf(w.topic))
			_, notFetched = n.m.RejectingWrites()
			require.Zero(t, notFetched)
			require.Empty(t, n.m.RejectingAcksAll())
			require.Zero(t, n.m.Leading())
			fetchers, _ := n.m.countFetchers()
			require.Zero(t, fetchers)
			result, answered := write.answered()
			require.True(t, answered)
			require.ErrorIs(t, result.Err, partition.ErrNotLeader)

			n.finishBacklog()
			require.Zero(t, n.logsOf(w.topic))
		})
	}
}

func TestSuspendedReplicaFollowsAgainIfItIsAssignedAgain(t *testing.T) {
	for _, rule := range []metadata.CommitRule{metadata.RuleISR, metadata.RuleQuorum} {
		t.Run(string(rule), func(t *testing.T) {
			const partitions = 2 * deleteBatch
			w := newWorld(t, 1, 2, 3, 4)
			w.createAssigned(rule, slices.Repeat([][]int32{{1, 2, 3}}, partitions))
			reassign := func(target []int32) {
				var items []metadata.Reassignment
				for _, rec := range w.st.Image().TopicByID(w.topic).Partitions {
					items = append(items, metadata.Reassignment{Partition: rec.ID, PartitionEpoch: metadata.AnyPartitionEpoch, Target: target})
				}
				require.NoError(t, errors.Join(w.do(&metadata.Reassign{Items: items}).Items...))
				w.replayAll()
			}
			reassign([]int32{1, 2, 4})
			n := w.nodes[4]
			n.m.opt.DeltaWaits = func() bool { return true }
			n.m.opt.Workers = 1
			last := n.m.find(record.PartitionID{Topic: w.topic, Partition: partitions - 1})

			reassign(nil) // cancels
			_, follows := last.follows()
			require.False(t, follows)

			reassign([]int32{1, 2, 4})
			require.Same(t, last, n.m.find(last.id))
			require.Zero(t, last.log.EndOffset())
			w.nodes[1].produceTo(partitions-1, 1, newBatch(1))
			w.replicateFrom(1, 4)
			require.Equal(t, int64(1), last.log.EndOffset())
		})
	}
}

func TestTopicOfTheSameNameWaitsForTheDeletion(t *testing.T) {
	w, n := interruptedNode(t)
	w.createNamed("large", largeTopic, largePartitions)
	n.replayRest()
	w.do(&metadata.DeleteTopics{Topics: []record.TopicID{largeTopic}})
	w.createNamed("large", laterTopic, largePartitions)
	n.replayRest()
	require.Equal(t, createBatch-deleteBatch, n.logsOf(largeTopic), "the logs that were not created yet never are")
	require.Zero(t, n.logsOf(laterTopic))
	n.finishBacklog()
	require.Zero(t, n.logsOf(largeTopic))
	require.Equal(t, largePartitions, n.logsOf(laterTopic))
}

func TestCloseFinishesDeletions(t *testing.T) {
	w, n := interruptedNode(t)
	w.createNamed("large", largeTopic, createBatch)
	n.replayRest()
	w.do(&metadata.DeleteTopics{Topics: []record.TopicID{largeTopic}})
	n.replayRest()
	require.True(t, n.m.HasBacklog())
	require.NoError(t, n.m.Close())

	entries, err := n.disk.ReadDir("/data")
	require.NoError(t, err)
	deleted := 0
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "large-") && strings.HasSuffix(e.Name(), "-delete") {
			deleted++
		}
	}
	require.Equal(t, createBatch, deleted)
}
