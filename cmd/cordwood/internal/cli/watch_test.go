package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"cordwood/transport/client"
)

func TestWatcherSeesChanges(t *testing.T) {
	at := time.Date(2026, 11, 29, 14, 6, 2, 0, time.UTC)
	snap := func(ms int, controller int32, nodes map[int32]string, parts map[string]client.Partition) *snapshot {
		return &snapshot{at: at.Add(time.Duration(ms) * time.Millisecond), controller: controller, nodes: nodes, partitions: parts}
	}
	var w watcher
	var lines []string
	for _, s := range []*snapshot{
		snap(0, 1, map[int32]string{1: "alive", 2: "alive"},
			map[string]client.Partition{"t/0": {Leader: 1, LeaderEpoch: 4, ISR: []int32{1, 2}}, "gone/0": {Leader: 1}}),
		snap(100, -1, map[int32]string{1: "alive", 2: "alive"},
			map[string]client.Partition{"t/0": {Leader: -1, LeaderEpoch: 4, ISR: []int32{1, 2}}, "gone/0": {Leader: 1}}),
		snap(920, 2, map[int32]string{1: "dead", 2: "alive"},
			map[string]client.Partition{"t/0": {Leader: 2, LeaderEpoch: 5, ISR: []int32{2}}, "new/0": {Leader: 2}}),
		snap(1000, 2, map[int32]string{2: "alive", 3: "alive"},
			map[string]client.Partition{"t/0": {Leader: 2, LeaderEpoch: 5, ISR: []int32{2}}, "new/0": {Leader: 2}}),
	} {
		for _, e := range w.next(s) {
			lines = append(lines, e.Time[17:23]+" "+strings.Join(strings.Fields(e.line()), " "))
		}
	}
	want := []string{
		"02.100 cluster controller 1 → none",
		"02.100 t/0 leader 1 → none (epoch 4)",
		"02.920 cluster controller none → 2",
		"02.920 node 1 node alive → dead",
		"02.920 gone/0 topic there → deleted",
		"02.920 new/0 topic - → created",
		"02.920 t/0 leader none → 2 (epoch 5) unavailable for 0.82s",
		"02.920 t/0 isr 1,2 → 2",
		"03.000 node 1 node dead → -",
		"03.000 node 3 node - → alive",
	}
	if d := cmp.Diff(want, lines); d != "" {
		t.Error(d)
	}
}
