//go:build integration

package examples

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The broker appends a record, but its response is lost. The producer's retry must not append it again.
func TestLostProduceResponse(t *testing.T) {
	ctx, topic := setUp(t)
	var opts []kgo.Opt
	if wrong {
		opts = append(opts, kgo.DisableIdempotentWrite())
	}
	fired := inject(t, fault{"action": "drop-response", "api": "Produce", "topic": topic})

	produce(ctx, t, newClient(t, topic, opts...), "payment")

	require.Equal(t, []string{"payment"}, readAll(ctx, t, topic), "a record was duplicated")
	require.Equal(t, 1, fired())
}
