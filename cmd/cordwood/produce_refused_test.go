package main

import (
	"bufio"
	"context"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/kfaketest"
	"cordwood/transport/client/clienttest"
)

// refuseProduce responds to a request for partition 0 of one topic. The request has no topic if its batch failed in the client meanwhile.
func refuseProduce(r kmsg.Request, code *kerr.Error, message *string) kmsg.Response {
	resp := r.ResponseKind().(*kmsg.ProduceResponse)
	refusal := kmsg.NewProduceResponseTopicPartition()
	refusal.ErrorCode, refusal.ErrorMessage = code.Code, message
	for _, topic := range r.(*kmsg.ProduceRequest).Topics {
		resp.Topics = append(resp.Topics,
			kmsg.ProduceResponseTopic{Topic: topic.Topic, TopicID: topic.TopicID, Partitions: []kmsg.ProduceResponseTopicPartition{refusal}})
	}
	return resp
}

func TestProduceSaysThatAPartitionHasNoLeader(t *testing.T) {
	t.Parallel()
	f := clienttest.ThreeNodes(t)
	metadata := f.Handle(kmsg.Metadata, nil)
	f.Handle(kmsg.Metadata, func(r kmsg.Request) kmsg.Response {
		resp := *metadata(r).(*kmsg.MetadataResponse)
		resp.Topics = slices.Clone(resp.Topics)
		for i := range resp.Topics {
			resp.Topics[i].Partitions = []kmsg.MetadataResponseTopicPartition{{Leader: -1, ErrorCode: kerr.LeaderNotAvailable.Code}}
		}
		return &resp
	})
	f.Handle(kmsg.Produce, func(r kmsg.Request) kmsg.Response { return refuseProduce(r, kerr.NotLeaderForPartition, nil) })
	ctx, interrupt := context.WithTimeout(t.Context(), time.Minute)
	defer interrupt()
	printed, stderr := io.Pipe()
	go func() {
		run(ctx, []string{"-b", f.Addr, "produce", "orders", "--acks", "1", "--count", "1"}, strings.NewReader(""), io.Discard, stderr)
		_ = stderr.Close()
	}()
	noted := false
	for lines := bufio.NewScanner(printed); lines.Scan(); {
		if strings.HasSuffix(lines.Text(), "(--delivery-timeout): orders/0: the partition has no leader   [LEADER_NOT_AVAILABLE]") {
			noted = true
			interrupt()
		}
	}
	require.True(t, noted)
}

func TestProduceShowsTheErrorThatItRetries(t *testing.T) {
	t.Parallel()
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"), kfake.ListenFn(kfaketest.Listen))
	require.NoError(t, err)
	defer broker.Close()
	broker.ControlKey(kmsg.Produce.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		return refuseProduce(r, kerr.NotEnoughReplicas, new("2 of 3 replicas are in sync")), nil, true
	})
	const cause = "orders/0: 2 of 3 replicas are in sync   [NOT_ENOUGH_REPLICAS]\n"
	r := cordwood(t, broker.ListenAddrs()[0], `{"value":1}`, "produce", "orders", "--input", "json", "--delivery-timeout", "5s")
	require.Equal(t, cli.ExitUnreachable, r.code, r.err)
	require.Equal(t, 1, strings.Count(r.err, "retrying for up to 5s (--delivery-timeout): "+cause), r.err)
	require.Contains(t, r.err, "error: no record was acknowledged for 5s (--delivery-timeout): "+cause)
}
