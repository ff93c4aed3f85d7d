package console

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/fsm/promise"
	"cordwood/transport/client"
)

// whatIf returns a partition on nodes 1 to 3, led by node 1, with these ends and flushed offsets.
func whatIf(rule metadata.CommitRule, high int64, ends, flushed [3]int64) promise.WhatIf {
	f := promise.WhatIf{Rule: rule, Durability: metadata.DurabilityMemory, MinISR: 2, Leader: 1, LastLeader: 1, HighWatermark: high}
	for i := range int32(3) {
		f.Replicas, f.ISR = append(f.Replicas, i+1), append(f.ISR, i+1)
		f.Copies = append(f.Copies, promise.Copy{ID: i + 1, End: ends[i], Flushed: flushed[i], Trusted: true, Alive: true})
		f.Voters = append(f.Voters, promise.Voter{ID: i + 1, Alive: true})
	}
	return f
}

func judged(f promise.WhatIf, power bool, down ...int32) *Survival {
	s := client.Judge(f, down)
	s.Topic = "orders"
	return survival(&s, down, power)
}

func TestReportsWhatBecomesOfRecords(t *testing.T) {
	all := whatIf(metadata.RuleQuorum, 100, [3]int64{110, 100, 100}, [3]int64{50, 50, 0})
	now := judged(all, false)
	require.Equal(t, levelOK, now.Level, now.Title)
	require.Equal(t, []Range{
		{0, 50, []string{"n1", "n2", "n3"}, fateSafe, promise.FateSafe}, {50, 100, []string{"n1", "n2", "n3"}, fateMemory, promise.FateSafe},
		{100, 110, []string{"n1"}, fateUnacked, promise.FateSafe},
	}, now.Ranges[:3])

	one := judged(all, false, 1)
	require.Equal(t, "Nothing is lost without n1", one.Title)
	require.Contains(t, one.Text, "Producers retry 10 unacknowledged records")
	require.Equal(t, "cordwood topic safety orders/0 --if-down 1", one.Command)
	require.Equal(t, []string{"dead", "in sync", "in sync"}, []string{one.Copies[0].State, one.Copies[1].State, one.Copies[2].State})

	two := judged(all, false, 1, 2)
	require.Equal(t, levelWarning, two.Level)
	require.Contains(t, two.Text, "nothing can be written")

	alone := whatIf(metadata.RuleISR, 100, [3]int64{100, 40, 40}, [3]int64{60, 40, 40})
	alone.ISR, alone.MinISR = []int32{1}, 1
	require.Equal(t, levelRisk, judged(alone, false).Level)
	killed := judged(alone, false, 1)
	require.Equal(t, levelCritical, killed.Level)
	require.Contains(t, killed.Title, "60 acknowledged records would be lost, unless n1 comes back")
	dark := judged(alone, true, 1)
	require.Contains(t, dark.Title, "40 acknowledged records would be lost permanently", "the others are on its disk")

	everybody := judged(all, false, 1, 2, 3)
	require.Equal(t, levelCritical, everybody.Level)
	require.Contains(t, everybody.Title, "unless n1, n2 and n3 come back")
}

func TestReportsCurrentState(t *testing.T) {
	ends := [3]int64{100, 100, 100}
	short := whatIf(metadata.RuleQuorum, 100, [3]int64{-1, 100, -1}, [3]int64{-1, 100, -1})
	short.Leader, short.Copies[0].Alive, short.Copies[2].Alive = metadata.NoNode, false, false
	short.Voters[0].Alive, short.Voters[2].Alive = false, false
	now := judged(short, false)
	require.Equal(t, levelCritical, now.Level)
	require.Contains(t, now.Title, "Offline: too few voters")
	require.Contains(t, now.Text, "100 acknowledged records are on one reachable node: do not stop it. Start n1 and n3 again.")

	nobody := whatIf(metadata.RuleISR, 100, ends, ends)
	nobody.Leader = metadata.NoNode
	require.Equal(t, "Leader election in progress", judged(nobody, false).Title)

	behind := whatIf(metadata.RuleQuorum, 100, [3]int64{-1, 40, -1}, [3]int64{-1, 40, -1})
	behind.Leader, behind.Copies[0].Alive, behind.Copies[2].Alive = metadata.NoNode, false, false
	require.Contains(t, judged(behind, false).Title, "60 acknowledged records are on no reachable node")
	require.NotContains(t, judged(behind, false, 2).Title, "lost permanently", "nobody knows what the silent ones have")
	require.Contains(t, judged(short, false, 1).Title, "with or without n1")

	unknown := whatIf(metadata.RuleQuorum, -1, [3]int64{-1, -1, -1}, [3]int64{-1, -1, -1})
	require.Equal(t, levelInfo, judged(unknown, false).Level)
	require.Equal(t, levelInfo, judged(unknown, false, 2).Level)

	memory := whatIf(metadata.RuleISR, 100, [3]int64{-1, 100, 100}, [3]int64{-1, 0, 0})
	memory.Leader, memory.ISR = 2, []int32{2, 3}
	require.Contains(t, judged(memory, true, 2, 3).Title, "unless n1 still has them", "n2 and n3 have forgotten them")
}

// TestAgreesWithTheCommandLine: what the picture shows as lost or waiting is what topic safety --if-down says.
func TestAgreesWithTheCommandLine(t *testing.T) {
	seed := rand.Uint64()
	t.Log("seed", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	for range 2000 {
		high := r.Int64N(100)
		var ends, flushed [3]int64
		for i := range ends {
			ends[i] = r.Int64N(120)
			flushed[i] = r.Int64N(ends[i] + 1)
		}
		f := whatIf([]metadata.CommitRule{metadata.RuleISR, metadata.RuleQuorum}[r.IntN(2)], min(high, ends[0]), ends, flushed)
		f.ISR = slices.DeleteFunc(f.ISR, func(id int32) bool { return id != 1 && r.IntN(3) == 0 })
		var down []int32
		for id := int32(1); id <= 3; id++ {
			if r.IntN(3) == 0 {
				down = append(down, id)
			}
		}
		said := client.Judge(f, down)
		for i, x := range judged(f, r.IntN(2) == 0, down...).Ranges {
			want := said.Ranges[i].IfDown
			require.Equal(t, want, x.IfDown)
			switch x.Fate {
			case fateLost, fateUnavailable:
				require.Equal(t, promise.FateLost, want)
			case fateOffline:
				require.Equal(t, promise.FateOffline, want)
			case fateUnacked:
				require.False(t, said.Ranges[i].Acknowledged)
			default:
				require.Equal(t, promise.FateSafe, want)
			}
		}
	}
}

func TestNeverReassuresAboutAQuarantinedReplica(t *testing.T) {
	ends := [3]int64{100, 100, 100}
	f := whatIf(metadata.RuleQuorum, 100, ends, ends)
	f.Copies[2].Stuck = true
	s := client.Judge(f, nil)
	s.Replicas[2].Excluded = &client.Exclusion{State: client.ExcludedQuarantined, From: 100}
	require.Equal(t, "Not a complete copy: n3 (quarantined). Keep the others running", survival(&s, nil, false).Title)

	f.Missing = []int32{3}
	require.Equal(t, "The leader lacks acknowledged records that are on n3", judged(f, false).Title)
	require.Equal(t, "The leader lacks acknowledged records that are on n3", judged(f, false, 3).Title)
}
