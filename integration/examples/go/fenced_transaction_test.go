//go:build integration

package examples

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Another instance takes over just before the commit. The commit must fail, and no consumer may see the transaction's record.
func TestFencedTransaction(t *testing.T) {
	ctx, name := setUp(t)
	isolation := kgo.ReadCommitted()
	if wrong {
		isolation = kgo.ReadUncommitted() // the default
	}
	fired := inject(t, fault{"action": "fence-producer", "transactionalId": name, "api": "EndTxn"})

	producer := newClient(t, name, kgo.TransactionalID(name))
	require.NoError(t, producer.BeginTransaction())
	produce(ctx, t, producer, "payment")
	require.ErrorIs(t, producer.EndTransaction(ctx, kgo.TryCommit), kerr.ProducerFenced)

	require.Empty(t, readAll(ctx, t, name, kgo.FetchIsolationLevel(isolation)), "an aborted record was read")
	require.Equal(t, 1, fired())
}
