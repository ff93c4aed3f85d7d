package faultcmd

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/cmd/cordwood/internal/cli"
)

// stalledSink blocks every send until a given time, like a producer whose buffer is full. It then acknowledges at once.
type stalledSink struct{ until time.Time }

func (s stalledSink) Send(_ context.Context, r *kgo.Record, done func(*kgo.Record, error)) {
	time.Sleep(time.Until(s.until))
	done(r, nil)
}
func (stalledSink) Finish(context.Context) error { return nil }
func (stalledSink) Close()                       {}

func TestBenchCountsLatencyFromDueTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &benchProducer{sink: stalledSink{time.Now().Add(400 * time.Microsecond)}, acked: cli.NewHistogram()}
		require.NoError(t, s.runRound(t.Context(), 10000, 4))
		var micros []int64
		for _, bar := range s.acked.Distribution() {
			for range bar.Count {
				micros = append(micros, bar.From)
			}
		}
		require.Equal(t, []int64{100, 200, 300, 400}, micros)
	})
}
