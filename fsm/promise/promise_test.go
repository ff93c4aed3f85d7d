package promise

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
)

func TestPromiseOfEachKindOfTopic(t *testing.T) {
	healthy := []Partition{{Led: true, Live: 3, InSync: 3}}
	for _, c := range []struct {
		f    Topic
		want Promise
	}{
		{
			Topic{Rule: isr, Durability: memory, MinISR: 2, MinAcks: "0", Replicas: 3, Partitions: healthy},
			Promise{
				"every in-sync replica has it in memory, at least 2 of 3",
				"kill -9 of every process and the loss of any 1 of 3 nodes",
				"power loss on 2 nodes, or 1 node if written with a lower acks than all",
				"fewer than 2 of 3 replicas alive (now 3), or a slow in-sync replica",
			},
		},
		{
			Topic{Rule: quorum, Durability: memory, MinISR: 2, MinAcks: "all", Replicas: 3, Partitions: healthy},
			Promise{
				"2 of 3 replicas have it in memory",
				"kill -9 of every process and the loss of any 1 of 3 nodes",
				"power loss on 2 nodes",
				"fewer than 2 of 3 replicas alive (now 3)",
			},
		},
		{
			Topic{Rule: quorum, Durability: disk, MinISR: 3, MinAcks: "2", Replicas: 5},
			Promise{
				"3 of 5 replicas have it on disk",
				"kill -9 of every process, the loss of any 2 of 5 nodes and power loss on all nodes",
				"3 disks, or 1 node if written with a lower acks than all",
				"fewer than 3 of 5 replicas alive",
			},
		},
		{
			Topic{Rule: quorum, Durability: disk, MinISR: 2, MinAcks: "all", Replicas: 3},
			Promise{
				"2 of 3 replicas have it on disk",
				"kill -9 of every process, the loss of any 1 of 3 nodes and power loss on all nodes",
				"2 disks",
				"fewer than 2 of 3 replicas alive",
			},
		},
		{
			Topic{Rule: isr, Durability: disk, MinISR: 1, MinAcks: "all", Replicas: 1},
			Promise{
				"the only replica has it on disk", "kill -9 of every process and power loss on all nodes",
				"its disk", "the loss of its only node",
			},
		},
		{
			Topic{Rule: isrToQuorum, Durability: toDisk, MinISR: 1, MinAcks: "2", Replicas: 3, Partitions: healthy, ExemptsAcksAll: true},
			Promise{
				"every in-sync replica has it on disk, at least 1 of 3, and 2 of 3 replicas have it on disk",
				"kill -9 of every process",
				"power loss on 1 node, or the only node in sync",
				"fewer than 2 of 3 replicas alive (now 3), or a slow in-sync replica",
			},
		},
		{
			Topic{Rule: quorum, Durability: memory, MinISR: 2, MinAcks: "3", Replicas: 3},
			Promise{
				"3 of 3 replicas have it in memory",
				"kill -9 of every process and the loss of any 2 of 3 nodes",
				"power loss on 3 nodes",
				"fewer than 3 of 3 replicas alive, or a slow replica",
			},
		},
		{
			Topic{Rule: quorum, Durability: memory, MinISR: 2, MinAcks: "3", Replicas: 3, ExemptsAcksAll: true},
			Promise{
				"2 of 3 replicas have it in memory",
				"kill -9 of every process and the loss of any 1 of 3 nodes",
				"power loss on 2 nodes",
				"fewer than 2 of 3 replicas alive; with a lower acks than all, fewer than 3 alive",
			},
		},
		{
			Topic{Rule: isr, Durability: memory, MinISR: 3, MinAcks: "2", Replicas: 3},
			Promise{
				"every in-sync replica has it in memory, at least 3 of 3",
				"kill -9 of every process and the loss of any 2 of 3 nodes",
				"power loss on 3 nodes, or 1 node if written with a lower acks than all",
				"fewer than 3 of 3 replicas alive, or a slow in-sync replica",
			},
		},
		{
			Topic{Rule: isr, Durability: disk, MinISR: 2, MinAcks: "all", Replicas: 3, UncleanElection: true},
			Promise{
				"every in-sync replica has it on disk, at least 2 of 3",
				"the loss of any 1 of 3 nodes",
				"2 nodes down and an unclean election",
				"fewer than 2 of 3 replicas alive, or a slow in-sync replica",
			},
		},
	} {
		require.Equal(t, c.want, Of(c.f))
		for _, line := range Of(c.f).Lines() {
			require.LessOrEqual(t, len(line), 120)
		}
	}
}

func TestBlockedByGivesNumbersAndPartitions(t *testing.T) {
	blocked := func(rule metadata.CommitRule, l ...Partition) string {
		return Of(Topic{Rule: rule, Durability: memory, MinISR: 2, MinAcks: "all", Replicas: 3, Partitions: l}).BlockedBy
	}
	ok, alone := Partition{Led: true, Live: 3, InSync: 3}, Partition{Led: true, Live: 1, InSync: 1}
	unled := Partition{Live: 2, InSync: 2}
	require.Equal(t, "too few replicas now: 1 of 3 alive, 2 are needed", blocked(quorum, alone))
	require.Equal(t, "too few in-sync replicas now: 1 of 3, min.insync.replicas is 2 (partition 1)", blocked(isr, ok, alone))
	require.Equal(t, "the lack of a leader now (partitions 0, 1, 2, 3, 4, and 2 more)",
		blocked(quorum, unled, unled, unled, unled, unled, unled, unled))
	require.Equal(t,
		"too few in-sync replicas now: 1 of 3, min.insync.replicas is 2 (partition 1), and the lack of a leader now (partition 2)",
		blocked(isr, ok, alone, unled))
	require.Equal(t, "fewer than 2 of 3 replicas alive (now 2)", blocked(quorum, ok, Partition{Led: true, Live: 2, InSync: 1}))
}
