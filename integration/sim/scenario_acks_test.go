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
	require.NoError(t, w.alterTopic(metadata.TopicConfigChange{Set: map[string]string{metadata.SettingMinAcks: value}}))
	w.applyMetadata()
}

// TestS230_CountAndCommitAreBothAwaited, whether the producer or the topic names the count.
func TestS230_CountAndCommitAreBothAwaited(t *testing.T) {
	for minAcks, acks := range map[string]int16{"3": acksAll, "all": 3} {
		t.Run(minAcks, func(t *testing.T) {
			forEachDurability(t, Setup{Rule: metadata.RuleQuorum}, func(t *testing.T, w *World) {
				setMinAcksTo(t, w, minAcks)
				x := w.produceOne(A, acks)
				w.replicateTo(B)
				require.EqualValues(t, 1, w.highWatermark(A))
				require.False(t, x.done, "it is committed, but on two replicas")
				w.replicateTo(C)
				require.True(t, x.acked())
			})
		})
	}
}

func TestS230_TopicCanRequireTheCommit(t *testing.T) {
	forEachRuleAndDurability(t, Setup{}, func(t *testing.T, w *World) {
		setMinAcksTo(t, w, "all")
		x := w.produceOne(A, 1)
		require.False(t, x.done)
		w.replicateTo(B, C)
		require.True(t, x.acked())
	})
}

// TestS231_WriteThatCannotBeAcknowledgedIsNotAppended: each retry would be another record for consumers.
func TestS231_WriteThatCannotBeAcknowledgedIsNotAppended(t *testing.T) {
	passLagTime := func(w *World, meanwhile func()) {
		for range 4 {
			w.advanceTime(3 * time.Second)
			w.replicateTo(B)
			meanwhile()
		}
	}
	for name, disable := range map[string]func(w *World){
		"fenced": func(w *World) {
			w.fenceNodes(C)
			w.applyMetadata()
		},
		"full": func(w *World) {
			w.node(C).disk.SetCapacity(1)
			w.produceOne(A, 1)
			w.replicateTo(B, C)
			w.advanceTime(2 * time.Second) // C reports it with its next fetch, after a backoff
			w.replicateTo(B, C)
		},
		"silent": func(w *World) { passLagTime(w, func() {}) },
		"lagging": func(w *World) {
			w.produceOne(A, 1)
			passLagTime(w, func() { w.fetchLosingResponse(C) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			forEachRule(t, Setup{}, func(t *testing.T, w *World) {
				produceCommitted(t, w, 1)
				disable(w)
				end := w.logEnd(A)
				require.ErrorIs(t, w.produceOne(A, 3).result.Err, partition.ErrNotEnoughReplicas)
				require.Equal(t, end, w.logEnd(A))

				w.node(C).disk.SetCapacity(0)
				w.node(C).dir.Tick(w.now)
				w.unfenceNodes(C)
				w.runWithoutFaults()
				x := w.produceOne(w.partitionState().Leader, 3)
				w.replicateTo(w.running()...)
				require.True(t, x.acked(), "writes resume by themselves")
			})
		})
	}
}
