package promise

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
)

func tieredPartition(remoteEnd int64) *WhatIf {
	w := &WhatIf{Rule: metadata.RuleISR, Durability: metadata.DurabilityDisk, MinISR: 1, Leader: 1, LastLeader: metadata.NoNode,
		Replicas: []int32{1, 2}, ISR: []int32{1, 2}, LogStart: 10, HighWatermark: 100, RemoteEnd: remoteEnd}
	w.Copies = []Copy{{ID: 1, Start: 50, End: 100, Flushed: 100, Alive: true}, {ID: 2, Start: 40, End: 100, Flushed: 100, Alive: true}}
	return w
}

func TestTieredRanges(t *testing.T) {
	w := tieredPartition(60)
	both := []int32{1, 2}
	require.Equal(t, []Range{
		{From: 10, End: 40, Holders: []int32{}, OnDisk: []int32{}, Committed: true, InStore: true},
		{From: 40, End: 50, Holders: []int32{2}, OnDisk: []int32{2}, Committed: true, InStore: true},
		{From: 50, End: 60, Holders: both, OnDisk: both, Committed: true, InStore: true},
		{From: 60, End: 100, Holders: both, OnDisk: both, Committed: true},
	}, w.Ranges())
	var fates []Fate
	for _, r := range w.Ranges() {
		fates = append(fates, w.IfDown(r, both))
	}
	require.Equal(t, []Fate{FateOffline, FateOffline, FateOffline, FateLost}, fates, "the store outlives every replica")
}

// A replica may delete uploaded records that it has never flushed.
func TestFlushedOffsetBelowTheLocalStartSplitsNoRange(t *testing.T) {
	w := tieredPartition(100)
	w.Copies = []Copy{{ID: 1, Start: 100, End: 100, Flushed: 30, Alive: true}}
	require.Equal(t, []Range{{From: 10, End: 100, Holders: []int32{}, OnDisk: []int32{}, Committed: true, InStore: true}}, w.Ranges())
}

func TestRecordsInNeitherTierAreLost(t *testing.T) {
	w := tieredPartition(30)
	gap := w.Ranges()[1]
	require.Equal(t, Range{From: 30, End: 40, Holders: []int32{}, OnDisk: []int32{}, Committed: true}, gap)
	require.Equal(t, FateLost, w.IfDown(gap, nil))
	require.Equal(t, FateLost, w.IfPowerLost(gap))
}
