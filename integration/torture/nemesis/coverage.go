package nemesis

import (
	"maps"
	"strings"
	"time"

	"cordwood/integration/torture/history"
)

// Why a fault did not run, besides its own errors.
const (
	reasonNotReached = "the run ended first"
	reasonCutShort   = "cut short by the end of the run"
	reasonAborted    = "an earlier fault could not be repaired"
)

// Parameters of the estimate in coveringDuration.
const (
	minOverhead  = 5 * time.Second // of a period; the first few periods say little about the slow faults that are still to come
	adviceMargin = 1.25            // for retries, and because no two runs take the same time
	adviceStep   = 10 * time.Second
)

// tally is what a schedule has done so far.
type tally struct {
	ran      map[string]int    // how often each fault took effect
	reasons  map[string]string // why the last attempt of a fault took no effect
	periods  int               // that were completed
	overhead time.Duration     // that these spent on settling, starting and healing
	elapsed  time.Duration
	aborted  bool // a fault could not be healed
}

// Coverage reports which of the requested faults took effect, and why the others did not. Call it after Run has returned.
//
// A fault took effect if it started without an error and then stayed active for at least half of ScheduleOptions.Faults.
func (s *Schedule) Coverage() history.Coverage {
	c := history.Coverage{Requested: len(s.faults) + len(s.left), Ran: maps.Clone(s.tally.ran), NotRun: []history.NotRun{}}
	for _, name := range s.Names() {
		if c.Ran[name] == 0 {
			c.NotRun = append(c.NotRun, history.NotRun{Name: name, Reason: s.whyNotRun(name)})
		}
	}
	for _, k := range kinds {
		if err := s.left[k.Name]; err != nil {
			c.NotRun = append(c.NotRun, history.NotRun{Name: k.Name, Reason: strings.Replace(err.Error(), ": "+k.Name+" ", ": ", 1)})
		}
	}
	c.CoveringSeconds = int(s.coveringDuration() / time.Second)
	return c
}

func (s *Schedule) whyNotRun(name string) string {
	switch {
	case s.tally.reasons[name] != "":
		return s.tally.reasons[name]
	case s.tally.aborted:
		return reasonAborted
	}
	return reasonNotReached
}

// coveringDuration estimates how long a run with the same seed must be to finish the first round. It returns 0 if time was not the
// obstacle. The number of periods that are left is known; their length is estimated from those that were completed.
func (s *Schedule) coveringDuration() time.Duration {
	periods := s.rounds.periodsToCover()
	if periods == 0 || s.tally.aborted {
		return 0
	}
	overhead := max(minOverhead, s.tally.overhead/time.Duration(max(1, s.tally.periods)))
	needed := s.tally.elapsed + time.Duration(periods)*(s.opt.Faults+s.opt.Quiet+overhead)
	return time.Duration(float64(needed)*adviceMargin).Truncate(adviceStep) + adviceStep
}
