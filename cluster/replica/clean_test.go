package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/cluster/internal/pace"
	"cordwood/logstore/record"
)

// TestCompactionLeavesAQuarantinedLogAlone: an operator may want any of its values, until the replica leads.
func TestCompactionLeavesAQuarantinedLogAlone(t *testing.T) {
	w := newWorld(t, 1, 2)
	w.create(1, 1, 2)
	w.replayAll()
	a, b := w.nodes[1], w.nodes[2]
	for range 30 {
		a.produce(1, record.NewBatch(0, record.NewRecord{Key: []byte("k"), Value: make([]byte, 50), Timestamp: 1}))
	}
	for range 60 {
		b.round(1)
	}
	p := b.part()
	cfg := p.log.Config()
	cfg.Compact = true
	p.log.SetConfig(cfg)
	p.quarantine("a test", false)
	require.Nil(t, b.m.cleanNext(func(int) error { return nil }))
	w.elect(2)
	b.replay(100)
	require.Equal(t, p.log, b.m.cleanNext(func(int) error { return nil }))
}

func TestCompactionDoesNotMakeUpForSlowTimes(t *testing.T) {
	r := pace.Limiter{Rate: 1000, Ahead: cleanBurst}
	now := time.UnixMilli(0)
	require.Zero(t, r.Delay(5, now), "a little ahead")
	require.Equal(t, 105*time.Millisecond, r.Delay(100, now))
	now = now.Add(time.Hour) // compressing took longer than the rate asks for
	require.Equal(t, time.Second, r.Delay(1000, now))
	require.Equal(t, 3*time.Second, r.Delay(2000, now))
	require.Zero(t, new(pace.Limiter).Delay(1<<30, now), "without a limit")
}
