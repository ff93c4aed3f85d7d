package faultcmd

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/integration/torture"
)

func TestTortureReportsEveryFiveSecondsHowFarItIs(t *testing.T) {
	var lines tortureLines
	var told []string
	for second := range 11 {
		p := torture.Progress{Phase: "running", Elapsed: time.Duration(second)*time.Second + time.Millisecond, Of: 30 * time.Second,
			Operations: int64(300 * second), Acknowledged: int64(200 * second)}
		if second > 5 {
			p.Faults, p.Anomalies = []string{"isolate", "kill"}, 1
		}
		if line := lines.next(p); line != "" {
			told = append(told, line)
		}
	}
	told = append(told, lines.next(torture.Progress{Phase: "checking", Operations: 3300}))
	require.Equal(t, []string{
		"running",
		"running 5s of 30s: no fault; 300 operations/s, 1000 records acknowledged",
		"running 10s of 30s: faults isolate, kill; 300 operations/s, 2000 records acknowledged; 1 anomaly found so far",
		"checking",
	}, told)
	require.Nil(t, tortureProgress(&cli.App{Quiet: true}))
}
