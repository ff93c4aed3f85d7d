//go:build integration

package loops

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// produceCounter counts the Produce requests of a client.
type produceCounter struct{ requests atomic.Int32 }

func (c *produceCounter) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, _ kgo.BrokerE2E) {
	if key == kmsg.Produce.Int16() {
		c.requests.Add(1)
	}
}

// TestSlowMarkersDoNotRejectTheNextTransaction makes each marker wait for a follower for longer than a coordinator holds a request.
// franz-go would repeat a rejected Produce request only after its next refresh of the metadata.
func TestSlowMarkersDoNotRejectTheNextTransaction(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{})
	for _, rule := range bothRules {
		c.CreateTopicOn(rule, [][]int32{{1, 2, 3}}, "commit.rule="+rule)
		c.AwaitInSync(rule)
	}
	for _, follower := range []int32{2, 3} {
		require.NoError(t, c.Admin().DelayNode(t.Context(), follower, 700*time.Millisecond))
	}
	for _, rule := range bothRules {
		var counter produceCounter
		producer := c.Client(kgo.TransactionalID(rule), kgo.WithHooks(&counter))
		var values []string
		transact := func() {
			value := fmt.Sprint(len(values))
			values = append(values, value)
			require.NoError(t, producer.BeginTransaction())
			require.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: rule, Value: []byte(value)}).FirstErr())
			require.NoError(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
		}
		transact() // it can meet a coordinator that is still loading
		counter.requests.Store(0)
		for range 3 {
			transact()
		}
		require.EqualValues(t, 3, counter.requests.Load(), "Produce requests under %s", rule)
		read := c.CLIf("consume %s --from-beginning --max-messages 4 --isolation-level read_committed", rule).RequireExit(0)
		require.Equal(t, values, strings.Fields(read.Stdout), rule)
	}
}
