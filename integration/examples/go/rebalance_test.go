//go:build integration

package examples

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The partition is revoked half way through a batch. The rest of the batch must be delivered again.
func TestRebalanceInMidBatch(t *testing.T) {
	ctx, name := setUp(t)
	owned, revoke := context.WithCancel(ctx)
	c := newClient(t, name, kgo.ConsumerGroup(name), kgo.ConsumeTopics(name), kgo.DisableAutoCommit(), kgo.Balancers(kgo.RangeBalancer()),
		kgo.OnPartitionsRevoked(func(context.Context, *kgo.Client, map[string][]int32) { revoke() }))
	produce(ctx, t, c, digits...)
	processed := ""
	for !strings.HasSuffix(processed, "end") && ctx.Err() == nil {
		batch := c.PollFetches(ctx).Records()
		for i, r := range batch {
			if len(processed) == 5 && owned.Err() == nil {
				inject(t, fault{"action": "rebalance", "group": name})
				<-owned.Done()
				produce(ctx, t, c, "end")
				break // the rest belongs to the next owner
			}
			processed += string(r.Value)
			if wrong {
				i = len(batch) - 1 // commits records before they are processed
			}
			require.NoError(t, c.CommitRecords(ctx, batch[i]))
		}
	}
	require.Equal(t, "0123456789end", processed, "records were skipped")
}
