package torture

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/configs/logmsg"
	"cordwood/integration/torture/history"
)

func TestLossIsOfMediaOnlyIfADiskWasHitSinceAllReplicasWereIntact(t *testing.T) {
	const s = time.Second
	replicas := []history.Copy{{Key: 0, Node: 1}, {Key: 0, Node: 2}, {Key: 1, Node: 3}}
	fault := func(name string, start, end time.Duration, nodes ...int) []history.Fault {
		return []history.Fault{{Name: "kill", Nodes: []int{1, 2, 3}, Start: s, End: 50 * s}, {Name: name, Nodes: nodes, Start: start, End: end}}
	}
	for name, tt := range map[string]struct {
		faults []history.Fault
		want   bool
	}{
		"only kills":                     {fault("kill", 11*s, 12*s, 1), false},
		"power cut":                      {fault("power", 11*s, 12*s, 1), false},
		"wiped disk":                     {fault("wipe", 11*s, 12*s, 1), true},
		"bits flipped, not repaired yet": {fault("bitflip", 11*s, 0, 2), true},
		"truncated before all copies were intact": {fault("truncate", 5*s, 9*s, 1), false},
		"truncated, repaired after the check":     {fault("truncate", 5*s, 11*s, 1), true},
		"wiped disk of a node without a copy":     {fault("wipe", 11*s, 12*s, 3), false},
		"wiped after the loss":                    {fault("wipe", 21*s, 22*s, 1), false},
	} {
		losses := []history.Loss{{Key: 0, From: 3, To: noEnd, At: 20 * s}}
		markMediaLosses(losses, replicas, tt.faults, []time.Duration{0, 10 * s, 30 * s})
		require.Equal(t, tt.want, losses[0].Media, name)
	}
}

func TestLossOfAbortedOrphanStartsAtItsFirstOffset(t *testing.T) {
	var r Remains
	h := &history.Header{Topics: []history.Topic{{Name: "t"}}, Keys: []history.Key{{}}}
	require.NoError(t, r.parseLog(strings.NewReader(`{"kind":"DataLossPossible","topic":"t","firstOffset":81}`), h))
	require.Equal(t, []history.Loss{{From: 81, To: noEnd, Orphan: true}}, r.Losses)
}

func TestUnsafeElectionCountsOnceWhoeverLogsIt(t *testing.T) {
	began := time.Date(2027, 1, 2, 3, 4, 0, 0, time.UTC)
	h := &history.Header{Began: began, Topics: []history.Topic{{Name: "t"}}, Keys: []history.Key{{}}}
	line := func(message string, second, lossEpoch, from int) string {
		return fmt.Sprintf(`{"time":"2027-01-02T03:04:0%dZ","msg":%q,"kind":"DataLossPossible","topic":"t","lossEpoch":%d,"mayBeGoneFrom":%d}`,
			second, message, lossEpoch, from) + "\n"
	}
	leader := line(logmsg.ElectedUnsafely, 2, 4, 10) + line(logmsg.ElectedUnsafely, 5, 6, 20) + line(logmsg.ElectedUnsafely, 7, 6, 0)
	controller := line("metadata changed", 1, 4, 10)
	for _, logs := range [][]string{{leader, controller}, {controller, leader}} {
		var r Remains
		for _, log := range logs {
			require.NoError(t, r.parseLog(strings.NewReader(log), h))
		}
		r.addMissedElections(h)
		require.Equal(t, []history.Loss{{From: 10, To: noEnd, At: time.Second}, {From: 20, To: noEnd, At: 5 * time.Second}}, r.Losses)
	}
}

func TestRangeThatWasGivenUpExcusesNoLoss(t *testing.T) {
	var r Remains
	h := &history.Header{Topics: []history.Topic{{Name: "t"}}, Keys: []history.Key{{}}}
	require.NoError(t, r.parseLog(strings.NewReader(`{"kind":"DataLossPossible","topic":"t","mayBeGoneFrom":5,"mayBeGoneBelow":7}`), h))
	require.Empty(t, r.Losses)
}

func TestOnlyAFaultThatDestroysDataExplainsALoss(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		fault               history.Fault
		orphan, unexplained bool
	}{
		"reboot":                   {history.Fault{Name: "reboot", Start: 11 * s, End: 12 * s}, false, true},
		"power cut":                {history.Fault{Name: "powerall", Start: 11 * s, End: 12 * s}, false, false},
		"later power cut":          {history.Fault{Name: "powerall", Start: 21 * s}, false, true},
		"repaired power cut":       {history.Fault{Name: "powerall", Start: 5 * s, End: 6 * s}, false, true},
		"orphan of a repaired one": {history.Fault{Name: "powerall", Start: 5 * s, End: 6 * s}, true, false},
		"orphan after a kill":      {history.Fault{Name: "killall", Start: 5 * s, End: 6 * s}, true, true},
	} {
		losses := []history.Loss{{At: 20 * s, Orphan: c.orphan}}
		markUnexplainedLosses(losses, []history.Fault{c.fault}, []time.Duration{0, 10 * s, 30 * s})
		require.Equal(t, c.unexplained, losses[0].Unexplained, name)
	}
}
