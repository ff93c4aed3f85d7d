package faultcmd

import (
	"fmt"
	"strings"
	"time"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/integration/torture"
)

// tortureProgressInterval is the time between progress lines within a phase.
const tortureProgressInterval = 5 * time.Second

// tortureLines rate-limits progress lines.
type tortureLines struct {
	last torture.Progress // of the last line
}

// next returns the line for p, or "" if it is too early for one.
func (l *tortureLines) next(p torture.Progress) string {
	last := l.last
	if p.Phase != last.Phase {
		l.last = p
		return p.Phase
	}
	since := p.Elapsed - last.Elapsed
	if since.Round(time.Second) < tortureProgressInterval {
		return ""
	}
	l.last = p
	line := fmt.Sprintf("%s %s", p.Phase, p.Elapsed.Round(time.Second))
	if p.Of > p.Elapsed { // a phase ends when its last fault is repaired
		line += fmt.Sprintf(" of %s", p.Of)
	}
	if p.Operations == 0 {
		return line // clients do not run yet
	}
	faults := "no fault"
	switch len(p.Faults) {
	case 0:
	case 1:
		faults = "fault " + p.Faults[0]
	default:
		faults = "faults " + strings.Join(p.Faults, ", ")
	}
	line += fmt.Sprintf(": %s; %.0f operations/s, %s acknowledged", faults,
		float64(p.Operations-last.Operations)/since.Seconds(), cli.Count(int(p.Acknowledged), "record"))
	if p.Anomalies > 0 {
		line += fmt.Sprintf("; %s found so far", anomalies(p.Anomalies))
	}
	return line
}

// tortureProgress returns the progress callback; nil with -q.
func tortureProgress(a *cli.App) func(torture.Progress) {
	if a.Quiet {
		return nil
	}
	var lines tortureLines
	return func(p torture.Progress) {
		if line := lines.next(p); line != "" {
			a.Note("%s", line)
		}
	}
}

func anomalies(n int) string {
	if n == 1 {
		return "1 anomaly"
	}
	return fmt.Sprintf("%d anomalies", n)
}
