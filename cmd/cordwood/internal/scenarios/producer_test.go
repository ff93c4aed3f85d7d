package scenarios

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
)

// blockedClient blocks Produce until a given time, like a client whose buffer is full. It then acknowledges at once.
type blockedClient struct{ until time.Time }

func (c blockedClient) Produce(ctx context.Context, r *kgo.Record, done func(*kgo.Record, error)) {
	sequence, _ := sequenceOf(r.Key)
	r.Offset = int64(100 + sequence)
	done(r, harness.Sleep(ctx, time.Until(c.until)))
}
func (blockedClient) Close() {}

// produceBlocked runs a schedule of four records against a client that is blocked for a time, and waits a second for them.
func produceBlocked(t *testing.T, blockedFor time.Duration) (writes []write, caughtUp bool) {
	now := time.Now()
	p := startProducer(t.Context(), blockedClient{now.Add(blockedFor)}, schedule{origin: now, first: 2 * ms, interval: 10 * ms}, 1)
	defer p.close()
	p.stop(42 * ms)
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	p.drain(ctx)
	return p.result(), p.caughtUp(30 * ms)
}

func TestBlockedProducerKeepsItsSchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		writes, caughtUp := produceBlocked(t, 25*ms)
		require.Equal(t, []write{
			{due: 2 * ms, acked: true, ackedAt: 25 * ms, offset: 100}, {due: 12 * ms, acked: true, ackedAt: 25 * ms, offset: 101},
			{due: 22 * ms, acked: true, ackedAt: 25 * ms, offset: 102}, {due: 32 * ms, acked: true, ackedAt: 32 * ms, offset: 103},
		}, writes)
		require.True(t, caughtUp)
	})
}

func TestRecordsThatWereNeverSentCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		writes, caughtUp := produceBlocked(t, time.Hour)
		require.Equal(t, []write{{due: 2 * ms}, {due: 12 * ms}, {due: 22 * ms}, {due: 32 * ms}}, writes)
		require.False(t, caughtUp)
	})
}

func FuzzSequenceOf(f *testing.F) {
	for _, key := range []string{"", "7", "bench-", "bench-7", "bench-7x", "other-7"} {
		f.Add(key)
	}
	f.Fuzz(func(t *testing.T, key string) {
		sequence, ok := sequenceOf([]byte(key))
		if !ok {
			return
		}
		require.Equal(t, keyPrefix, key[:len(keyPrefix)])
		again, ok := sequenceOf([]byte(keyPrefix + strconv.Itoa(sequence)))
		require.True(t, ok)
		require.Equal(t, sequence, again)
	})
}
