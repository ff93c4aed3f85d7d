package broker

import (
	"context"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/configs"
	"cordwood/fsm/metadata"
)

// Another node creates the topic first, and a client deletes it before this node looks again.
func TestDeclaredTopicThatExistedIsNotCreatedAgain(t *testing.T) {
	d := &declaredTopics{
		expectedNodes: 1, image: metadata.NewState().Image, log: slog.New(slog.DiscardHandler),
		send: func(context.Context, kmsg.Request) kmsg.Response {
			return &kmsg.CreateTopicsResponse{Topics: []kmsg.CreateTopicsResponseTopic{{ErrorCode: kerr.TopicAlreadyExists.Code}}}
		},
	}
	require.True(t, d.settle(t.Context(), configs.DeclaredTopic{Name: "orders", Partitions: 1, Replicas: 1}))
}
