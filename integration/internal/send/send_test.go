package send

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestLongestGapIncludesAStallAfterTheFault(t *testing.T) {
	fake, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	require.NoError(t, err)
	defer fake.Close()
	c, err := kgo.NewClient(kgo.SeedBrokers(fake.ListenAddrs()...), kgo.DefaultProduceTopic("t"), kgo.ProducerLinger(0))
	require.NoError(t, err)
	defer c.Close()
	const stall = 300 * time.Millisecond
	gap, err := Writer{Client: c}.LongestGap(t.Context(), func() error {
		var once sync.Once
		fake.ControlKey(kmsg.Produce.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
			once.Do(func() { time.Sleep(stall) })
			return nil, nil, false
		})
		return nil
	})
	require.NoError(t, err)
	require.GreaterOrEqual(t, gap, stall)
}
