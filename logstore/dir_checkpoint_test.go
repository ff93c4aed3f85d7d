package logstore

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/record"
)

// The checkpoint reuses the rows of the previous one, but must equal one that is built from scratch, both on disk and in the entries
// that truncations consult.
func TestDir_CheckpointEqualsOneBuiltFromScratch(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	d := newTestDir(t)
	var logs [8]*Log
	for step := range 2000 {
		p := r.Int32N(int32(len(logs)))
		switch l, action := logs[p], r.IntN(20); {
		case l == nil:
			logs[p] = d.create(p, testConfig())
		case action == 0:
			require.NoError(t, d.Delete(l))
			logs[p] = nil
		case action == 1:
			require.NoError(t, l.SetLoss(int32(step), l.HighWatermark())) // changes only the generation
		case action == 2:
			require.NoError(t, l.Truncate(r.Int64N(l.EndOffset()+1)))
		case action == 3:
			d.now = d.now.Add(kafkaInterval)
		case action < 6:
			_, err := l.Flush()
			require.NoError(t, err)
		case action < 9:
			l.SetHighWatermark(l.EndOffset())
		case action < 12:
			appendN(t, l, 1, 1)
		default:
			require.NoError(t, d.Checkpoint())
			entries, lines := map[record.PartitionID]checkpointEntry{}, ""
			for _, l := range logs {
				if l != nil {
					h := checkpointEntry{"t", l.id, l.HighWatermark(), l.FlushedOffset(), l.state.Load().generation}
					entries[l.id] = h
					lines += fmt.Sprintln("t", l.id.Partition, l.id.Topic, h.hw, h.flushed, h.generation)
				}
			}
			require.Equal(t, fmt.Sprintf("0\n%d\n%s", len(entries), lines), string(content(t, d.mem, "data/"+checkpointFile)), "step %d", step)
			require.Equal(t, entries, d.checkpointed, "step %d", step)
		}
	}
}

func TestDir_CheckpointLocksOnlyChangedLogs(t *testing.T) {
	d := newTestDir(t)
	idle, active := d.create(0, testConfig()), d.create(1, testConfig())
	require.NoError(t, d.Checkpoint())
	appendN(t, active, 1, 1)
	active.SetHighWatermark(active.EndOffset())

	idle.maintenanceMu.Lock()
	defer idle.maintenanceMu.Unlock()
	done := make(chan error, 1)
	go func() { done <- d.Checkpoint() }()
	select {
	case err := <-done:
		require.NoError(t, err)
	case <-time.After(time.Minute):
		t.Fatal("the checkpoint waits for an idle log")
	}
	require.Equal(t, active.EndOffset(), d.checkpointOf(active.id).hw)
}
