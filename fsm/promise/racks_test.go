package promise

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
)

func TestCriticalRacksAgreeWithWhatIf(t *testing.T) {
	nodes := []int32{1, 2, 3, 4, 5}
	for _, rule := range []metadata.CommitRule{metadata.RuleISR, metadata.RuleQuorum, metadata.RuleISRToQuorum} {
		for minISR := int32(1); minISR <= 4; minISR++ {
			w := WhatIf{Rule: rule, MinISR: minISR, Leader: 1, LastLeader: 1, Replicas: nodes, ISR: nodes}
			for _, id := range nodes {
				w.Copies = append(w.Copies, Copy{ID: id, Trusted: true, Alive: true})
			}
			racks := Racks{}
			for i, id := range nodes {
				racks[id] = "x"
				critical := racks.Critical(nodes, CommitNeeds(rule, len(nodes), minISR))
				require.Equal(t, w.WhyOffline(nodes[:i+1]) != "", slices.Equal(critical, []string{"x"}), "%s, %d, %v", rule, minISR, racks)
			}
		}
	}
}

func TestTwoRacksCannotSpreadAMajority(t *testing.T) {
	racks := Racks{1: "x", 2: "x", 3: "y", 4: "y", 5: ""}
	require.False(t, racks.CanSpread(3, 2))
	require.True(t, racks.CanSpread(4, 2))
	require.Empty(t, racks.Critical([]int32{1}, 1))
	racks[5] = "z"
	require.True(t, racks.CanSpread(3, 2))
}
