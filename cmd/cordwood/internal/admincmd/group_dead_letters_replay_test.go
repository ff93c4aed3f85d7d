package admincmd

import (
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

func TestReplayEndsIfAnAppendedRecordIsNeverAcknowledged(t *testing.T) {
	t.Parallel()
	fake, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "jobs", "retry"))
	require.NoError(t, err)
	defer fake.Close()
	app := &cli.App{Brokers: fake.ListenAddrs(), Timeout: 5 * time.Second, Err: io.Discard}
	c, err := app.Connect(t.Context(), replayOptions(app)...)
	require.NoError(t, err)
	defer c.Close()
	require.NoError(t, c.ProduceSync(t.Context(), &kgo.Record{Topic: "jobs"}).FirstErr())
	fake.ControlKey(kmsg.Produce.Int16(), func(request kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		partition := kmsg.NewProduceResponseTopicPartition()
		partition.ErrorCode = kerr.NotEnoughReplicasAfterAppend.Code
		response := request.ResponseKind().(*kmsg.ProduceResponse)
		for _, topic := range request.(*kmsg.ProduceRequest).Topics { // none, if the batch failed in the client meanwhile
			response.Topics = append(response.Topics,
				kmsg.ProduceResponseTopic{Topic: "retry", TopicID: topic.TopicID, Partitions: []kmsg.ProduceResponseTopicPartition{partition}})
		}
		return response, nil, true
	})
	giveUp := time.AfterFunc(time.Minute, c.Close)
	defer giveUp.Stop()

	letter, sources := &deadLetter{}, replaySources{}
	sources.add(client.TopicPartition{Topic: "jobs"}, 0, letter)
	replay(t.Context(), c, &cli.LargeProducer{App: app}, sources, "retry", letterReplayed)
	require.Equal(t, letterFailed, letter.Status)
	require.Contains(t, letter.Message, "not acknowledged, but it may still be written")
}

// An interrupt closes the producer of large records, whose request may have reached the leader by then.
func TestReplayFailureSaysWhetherTheOutcomeIsUnknown(t *testing.T) {
	t.Parallel()
	for _, err := range []error{kgo.ErrClientClosed, kerr.LeaderNotAvailable, io.EOF} {
		require.Contains(t, describeReplayFailure(err), "may still be written")
	}
	require.Equal(t, cli.Describe(kerr.MessageTooLarge), describeReplayFailure(kerr.MessageTooLarge))
}
