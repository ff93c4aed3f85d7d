//go:build integration

package examples

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The leader dies while a worker holds jobs, so they are delivered again. The worker must notice that it has done them.
func TestShareGroupRedelivers(t *testing.T) {
	ctx, name := setUp(t)
	producer := newClient(t, name)
	produce(ctx, t, producer, digits...)
	start := kmsg.AlterShareGroupOffsetsRequest{GroupID: name, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: name, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 0}}}, // by default it starts at the end
	}}
	for started := false; !started; { // the coordinator may not know the new topic yet
		resp, err := start.RequestWith(ctx, producer)
		require.NoError(t, err)
		started = resp.ErrorCode == 0 && resp.Topics[0].Partitions[0].ErrorCode == 0
	}

	worker := newClient(t, name, kgo.ShareGroup(name), kgo.ConsumeTopics(name))
	var done []string
	for failed := false; !slices.Contains(done, "end") && ctx.Err() == nil; {
		jobs := worker.PollFetches(ctx).Records()
		for _, job := range jobs {
			if wrong || !slices.Contains(done, string(job.Value)) { // the wrong worker relies on a single delivery
				done = append(done, string(job.Value))
			}
		}
		if len(jobs) > 0 && !failed {
			failed = true
			inject(t, fault{"action": "kill-leader", "topic": name})
			produce(ctx, t, producer, "end")
		}
		worker.MarkAcks(kgo.AckAccept)
	}
	require.ElementsMatch(t, append([]string{"end"}, digits...), done, "jobs were done twice")
}
