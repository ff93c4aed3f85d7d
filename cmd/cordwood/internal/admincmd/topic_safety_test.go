package admincmd

import (
	"bytes"
	"strings"
	"testing"
	"text/tabwriter"

	"cordwood/cmd/cordwood/internal/clitest"
	"cordwood/fsm/metadata"
	"cordwood/fsm/promise"
	"cordwood/transport/client"
)

// behindByTen is a quorum partition of three, of which node 3 is ten records behind.
func behindByTen() promise.WhatIf {
	return promise.WhatIf{
		Rule: metadata.RuleQuorum, Durability: metadata.DurabilityMemory, MinISR: 2, Leader: 1, LastLeader: 1,
		Replicas: []int32{1, 2, 3}, ISR: []int32{1, 2}, HighWatermark: 2000,
		Copies: []promise.Copy{
			{ID: 1, End: 2003, Flushed: 2000, Trusted: true, Alive: true},
			{ID: 2, End: 2000, Flushed: 2000, Trusted: true, Alive: true},
			{ID: 3, End: 1990, Flushed: 1988, Trusted: true, Alive: true},
		},
		Voters: []promise.Voter{{ID: 1, Alive: true}, {ID: 2, Alive: true}, {ID: 3, Alive: true}},
	}
}

func drawn(facts promise.WhatIf, down ...int32) string {
	s := client.Judge(facts, down)
	s.Topic, s.LeaderEpoch = "orders", 4
	var b bytes.Buffer
	tw := tabwriter.NewWriter(&b, 0, 8, 2, ' ', 0)
	(&safetiesView{Partitions: []client.Safety{s}, ifDown: down}).Table(tw, false)
	_ = tw.Flush() // into memory
	return b.String()
}

func TestSafetyPicture(t *testing.T) {
	clitest.Golden(t, "topic-safety.txt", drawn(behindByTen()))

	f := behindByTen()
	f.Rule, f.ISR, f.Durability = metadata.RuleISR, []int32{1}, metadata.DurabilityDisk
	clitest.Golden(t, "topic-safety-if-down.txt", drawn(f, 1, 3))

	f = behindByTen() // no leader, node 1 is dead, node 2 may not vote
	f.Leader, f.HighWatermark, f.Voters[0].Alive, f.Copies[1].Trusted = metadata.NoNode, 1990, false, false
	f.Copies[0] = promise.Copy{ID: 1, End: -1, Flushed: -1, Trusted: true}
	clitest.Golden(t, "topic-safety-offline.txt", drawn(f))

	for i := range f.Copies {
		f.Copies[i].End, f.Copies[i].Flushed = -1, -1
	}
	f.HighWatermark = -1
	if text := drawn(f); !strings.Contains(text, "no response") {
		t.Error(text)
	}
}

func TestGiveUpDoesNotTakeOtherRecordsForACopy(t *testing.T) {
	for excluded, want := range map[client.Exclusion]string{
		{State: client.ExcludedQuarantined, From: 10}: copyAbsent,
		{State: client.ExcludedQuarantined, From: 15}: copyUnknown,
		{State: client.ExcludedQuarantined, From: 20}: copyNoDamage,
		{State: client.ExcludedFailed}:                copyUnknown,
		{State: client.ExcludedUnverified}:            copyUnknown,
	} {
		replica := client.ReplicaSafety{LogEnd: 100, Integrity: &client.ReplicaIntegrity{}, Excluded: &excluded}
		if got := copyState(replica, client.OffsetRange{From: 10, End: 20}); got != want {
			t.Errorf("%+v: %q, want %q", excluded, got, want)
		}
	}
}
