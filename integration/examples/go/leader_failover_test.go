//go:build integration

package examples

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The leader dies as the fifth record arrives. Every record that the producer reports as sent must be in the topic.
func TestLeaderFailover(t *testing.T) {
	ctx, topic := setUp(t)
	var opts []kgo.Opt
	if wrong {
		opts = append(opts, kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite())
	}
	fired := inject(t, fault{"action": "kill-leader", "topic": topic, "api": "Produce", "nth": 5})

	producer := newClient(t, topic, opts...)
	for _, value := range digits {
		produce(ctx, t, producer, value)
	}

	require.Equal(t, digits, readAll(ctx, t, topic), "records were lost")
	require.Equal(t, 1, fired())
}
