package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
)

func setMinAcksTo(t *testing.T, w *World, value string) {
	t.Helper()
	require.NoError(t, w.alter(metadata.TopicConfigChange{Set: map[string]string{metadata.SettingMinAcks: value}}))
	w.learn()
}

// TestS230_CountAndCommitAreBothAwaited, whether the producer or the topic names the count.
func TestS230_CountAndCommitAreBothAwaited(t *testing.T) {
	for minAcks, acks := range map[string]int16{"3": all, "all": 3} {
		t.Run(minAcks, func(t *testing.T) {
			byDurability(t, Setup{Rule: metadata.RuleQuorum}, func(t *testing.T, w *World) {
				setMinAcksTo(t, w, minAcks)
				x := w.put(A, acks)
				w.sync(B)
				require.EqualValues(t, 1, w.hw(A))
				require.False(t, x.done, "it is committed, but on two replicas")
				w.sync(C)
				require.True(t, x.acked())
			})
		})
	}
}

func TestS230_TopicCanRequireTheCommit(t *testing.T) {
	byBoth(t, Setup{}, func(t *testing.T, w *World) {
		setMinAcksTo(t, w, "all")
		x := w.put(A, 1)
		require.False(t, x.done)
		w.sync(B, C)
		require.True(t, x.acked())
	})
}

// TestS231_WriteThatCannotBeAcknowledgedIsNotAppended: each retry would be another record for consumers.
func TestS231_WriteThatCannotBeAcknowledgedIsNotAppended(t *testing.T) {
	passLagTime := func(w *World, meanwhile func()) {
		for range 4 {
			w.pass(3 * time.Second)
			w.sync(B)
			meanwhile()
		}
	}
	for name, disable := range map[string]func(w *World){
		"fenced": func(w *World) {
			w.out(C)
			w.learn()
		},
		"full": func(w *World) {
			w.node(C).disk.SetCapacity(1)
			w.put(A, 1)
			w.sync(B, C)
			w.pass(2 * time.Second) // C reports it with its next fetch, after a backoff
			w.sync(B, C)
		},
		"silent": func(w *World) { passLagTime(w, func() {}) },
		"lagging": func(w *World) {
			w.put(A, 1)
			passLagTime(w, func() { w.fetchLosingResponse(C) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			byRule(t, Setup{}, func(t *testing.T, w *World) {
				committed(t, w, 1)
				disable(w)
				end := w.end(A)
				require.ErrorIs(t, w.put(A, 3).result.Err, partition.ErrNotEnoughReplicas)
				require.Equal(t, end, w.end(A))

				w.node(C).disk.SetCapacity(0)
				w.node(C).dir.Tick(w.now)
				w.in(C)
				w.runQuietly()
				x := w.put(w.head().Leader, 3)
				w.sync(w.running()...)
				require.True(t, x.acked(), "writes resume by themselves")
			})
		})
	}
}
