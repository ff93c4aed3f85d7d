//go:build integration

package loops

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

func TestOperatorFindsAndAbortsTransactions(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 1, harness.Options{Settings: "groups: { initial_rebalance_delay: 10ms }"})
	run := func(code int, args string) string {
		t.Helper()
		return c.CLI(strings.Fields(args)...).RequireExit(code).Stdout
	}
	// begin opens a transaction whose records have its id as their value and an old timestamp.
	begin := func(id string, partitions ...int32) *kgo.Client {
		p := c.Client(kgo.TransactionalID(id), kgo.TransactionTimeout(5*time.Minute),
			kgo.RecordPartitioner(kgo.ManualPartitioner()))
		require.NoError(t, p.BeginTransaction())
		for _, n := range partitions {
			r := &kgo.Record{Topic: "orders", Partition: n, Value: []byte(id), Timestamp: time.Now().Add(-time.Hour)}
			require.NoError(t, p.ProduceSync(t.Context(), r).FirstErr())
		}
		return p
	}
	awaitOpen := func(ids string) {
		t.Helper()
		e2e.Await(t, 30*time.Second, "open transactions: "+ids, func() error {
			open := c.CLI("txn", "list", "-o", "name") // fails while a shard is loading
			return e2e.Check(open.Code == 0 && open.Output() == ids, open)
		})
	}
	const committed = "consume orders -e --isolation-level read_committed"
	run(0, "topic create orders -p 2 -r 1")
	awaitOpen("")
	run(4, "txn describe nobody")
	run(4, "topic describe __transaction_state")

	started := time.Now().Add(-time.Minute)
	require.NoError(t, begin("done", 0).EndTransaction(t.Context(), kgo.TryCommit))
	awaitOpen("")
	undone, open := begin("undone", 0), begin("open", 0, 1)
	require.NoError(t, undone.EndTransaction(t.Context(), kgo.TryAbort)) // its marker is beyond the last stable offset
	awaitOpen("open\n")
	require.Equal(t, "done\nopen\nundone\n", run(0, "txn list --all -o name"))

	pid, epoch, err := open.ProducerID(t.Context())
	require.NoError(t, err)
	var described struct{ Blockers []client.Blocker }
	require.NoError(t, json.Unmarshal([]byte(run(0, "txn describe open -o json")), &described))
	require.Len(t, described.Blockers, 2)
	b := described.Blockers[0]
	require.Greater(t, b.Since, started.UnixMilli(), "the age does not come from record timestamps")
	require.Equal(t, client.Blocker{
		Topic: "orders", LastStableOffset: 3, ProducerID: pid, ProducerEpoch: epoch, TransactionalID: "open", Since: b.Since,
	}, b)
	require.Contains(t, run(0, "topic describe orders"),
		fmt.Sprintf("producer %d (transactional id open) has held the last stable offset of orders/0 at 3 for ", pid))
	require.EqualValues(t, pid, c.MetricSum(`cordwood_partition_oldest_transaction_producer_id{partition="0",topic="orders"}`))
	require.EqualValues(t, 3, c.MetricSum(`cordwood_partition_last_stable_offset{partition="0",topic="orders"}`))
	require.EqualValues(t, 1, c.MetricSum("cordwood_transactions_open"))
	require.EqualValues(t, 1, c.MetricSum(`cordwood_transaction_events_total{event="committed"}`))

	require.Equal(t, "done\n", run(0, committed))
	require.Equal(t, "done\n", run(0, committed+" -g careful"))
	require.ElementsMatch(t, []string{"done", "undone", "open", "open"}, strings.Fields(run(0, "consume orders -e -g eager")))
	require.ElementsMatch(t, described.Blockers, why(t, c, "careful").Blockers)
	require.Empty(t, why(t, c, "eager").Blockers)

	run(2, "txn abort open")
	run(7, "txn abort done --yes")
	run(0, "txn abort --partition orders/1 --yes")
	require.Error(t, open.EndTransaction(t.Context(), kgo.TryCommit))
	other := begin("other", 0, 1)
	run(0, "txn abort other --yes")
	require.Error(t, other.EndTransaction(t.Context(), kgo.TryCommit))
	awaitOpen("")
	run(4, "txn abort --partition orders/0 --yes")
	require.NotContains(t, run(0, "topic describe orders"), "last stable offset")
	require.Equal(t, "done\n", run(0, committed))
	require.Zero(t, c.MetricSum("cordwood_oldest_transaction_seconds"))
}
