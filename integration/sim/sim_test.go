package sim

import (
	"flag"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	seedFlag    = flag.Uint64("seed", 0, "run this one schedule of -profile and print its trace")
	profileFlag = flag.String("profile", "", "run only this profile; empty: all, in turns")
	forFlag     = flag.Duration("for", 0, "how long to run random schedules; 0: a fixed number, with fixed seeds")
	fromFlag    = flag.Uint64("from", 0, "seed of the first schedule with -for; 0: drawn")
	stepsFlag   = flag.Int("steps", 0, "cut a schedule to this many steps before it is healed; 0: the profile's")
)

func profiles(t *testing.T) []Profile {
	all := append(Profiles(), Profile{Name: "swarm"})
	if *profileFlag == "" {
		return slices.DeleteFunc(all, func(p Profile) bool {
			// These profiles add no faults that would expose a mutant of replication.
			specialised := p.transactions || p.followerReads || p.tiered || p.rollbacks || p.timed != nil
			return specialised && os.Getenv(mutantVariable) != ""
		})
	}
	for _, p := range all {
		if p.Name == *profileFlag {
			return []Profile{p}
		}
	}
	t.Fatalf("no profile %q", *profileFlag)
	return nil
}

// fixedSchedules is how many schedules of each profile run if no time is given.
const fixedSchedules = 30

// TestRandomSchedulesKeepTheInvariants runs schedules of all profiles round-robin until its time is over. It fails if an event
// that a profile is meant for never happened: such a run proves nothing.
func TestRandomSchedulesKeepTheInvariants(t *testing.T) {
	ps := profiles(t)
	if *seedFlag != 0 {
		for _, p := range ps {
			p.cut(*stepsFlag)
			counts := map[string]int{}
			r := runWithTimeout(*seedFlag, p, counts)
			t.Logf("profile %s, seed %d: %d steps\n%s\n%s",
				p.Name, *seedFlag, r.Steps, strings.Join(dropRepeatedLines(r.Trace), "\n"), formatCounts(counts))
			if r.Fault != "" {
				t.Errorf("profile %s, seed %d: %s", p.Name, *seedFlag, r.Fault)
			}
		}
		return
	}
	first, most := uint64(1), fixedSchedules*len(ps)
	if *forFlag > 0 {
		if first, most = *fromFlag, math.MaxInt; first == 0 {
			first = rand.Uint64() >> 1
		}
	}
	t.Logf("seeds from %d", first)
	counts := make([]map[string]int, len(ps))
	for i := range counts {
		counts[i] = map[string]int{}
	}
	began, schedules, steps := time.Now(), 0, 0
	for k := uint64(0); schedules < most && (*forFlag == 0 || time.Since(began) < *forFlag || schedules < len(ps)); k++ {
		i := int(k % uint64(len(ps)))
		p, seed := ps[i], first+k
		r := runWithTimeout(seed, p, counts[i])
		schedules++
		steps += r.Steps + 1
		if r.Fault != "" {
			n := r.Steps + 1
			if os.Getenv(mutantVariable) == "" {
				r, n = shorten(seed, p, r)
			}
			t.Fatalf("%s\nrepeat with: make sim SEED=%d PROFILE=%q STEPS=%d\n%s",
				r.Fault, seed, p.Name, n, strings.Join(dropRepeatedLines(r.Trace), "\n"))
		}
	}
	took := time.Since(began)
	t.Logf("%d schedules, %d steps before the heal, %.0f steps a second", schedules, steps, float64(steps)/took.Seconds())
	for i, p := range ps {
		t.Logf("profile %s\n%s", p.Name, formatCounts(counts[i]))
		if schedules < 30*len(ps) || os.Getenv(mutantVariable) != "" {
			continue
		}
		requireExpected(t, p, first+uint64(schedules), counts[i])
	}
}

// extraSchedules is how many more schedules of a profile may run until a rare event that it expects has happened.
const extraSchedules = 1000

func requireExpected(t *testing.T, p Profile, first uint64, counts map[string]int) {
	seed := first
	for _, class := range p.Expect {
		for ; counts[class] == 0 && seed < first+extraSchedules; seed++ {
			if r := runWithTimeout(seed, p, counts); r.Fault != "" {
				t.Fatalf("%s\nrepeat with: make sim SEED=%d PROFILE=%q STEPS=%d", r.Fault, seed, p.Name, r.Steps+1)
			}
		}
		if counts[class] == 0 {
			t.Errorf("profile %s never came to %q", p.Name, class)
		}
	}
}

// scheduleMax is far more than any schedule takes.
const scheduleMax = 30 * time.Second

// runWithTimeout is Run with a time limit. A schedule that hangs ends the process, which prints the seed and all goroutines.
func runWithTimeout(seed uint64, p Profile, counts map[string]int) Result {
	t := time.AfterFunc(scheduleMax, func() {
		all := make([]byte, 1<<20)
		fmt.Printf("HANGS after %v: profile %q, seed %d\n%s\n", scheduleMax, p.Name, seed, all[:runtime.Stack(all, true)])
		os.Exit(2)
	})
	defer t.Stop()
	return Run(seed, p, counts)
}

// cut shortens a schedule.
func (p *Profile) cut(steps int) {
	if steps > 0 {
		p.Steps = min(p.Steps, steps)
	}
}

// shorten finds the fewest steps of a schedule after which an invariant still breaks.
func shorten(seed uint64, p Profile, broken Result) (Result, int) {
	if p.Name == "swarm" {
		p = Swarm(rand.New(rand.NewPCG(seed, 0x5a)))
		p.Name = "drawn swarm"
	}
	lo, hi, best := 1, broken.Steps+1, broken
	for lo < hi {
		mid := (lo + hi) / 2
		short := p
		short.Steps = mid
		if r := runWithTimeout(seed, short, map[string]int{}); r.Fault != "" {
			hi, best = mid, r
		} else {
			lo = mid + 1
		}
	}
	return best, hi
}

// dropRepeatedLines drops repeated lines of a trace.
func dropRepeatedLines(trace []string) (out []string) {
	seen := map[string]int{}
	for _, l := range trace {
		if seen[l]++; seen[l] <= 3 {
			out = append(out, l)
		}
	}
	return out
}

func formatCounts(counts map[string]int) string {
	var b strings.Builder
	for _, k := range slices.Sorted(maps.Keys(counts)) {
		fmt.Fprintf(&b, "  %-28s %d\n", k, counts[k])
	}
	return b.String()
}

// corpus holds schedules that once broke an invariant. Entries are never removed. A change of the simulation gives a seed
// another schedule, so each fault also has a test of its own.
var corpus = []struct {
	profile string
	seed    uint64
	why     string
}{
	{"disks", 6320666518267827687, "a damaged log that rotted on between its inspection and its repair was never opened again"},
	{"ranges", 5812087597856025908, "followers behind a damaged range never learned the log start offset that their repair needed"},
	{"ranges", 1128, "the front of a batch was given up because a donor's log start offset lay inside it"},
	{"ranges", 101648, "the same, with a batch that is not the first of the range"},
	{"ranges", 101028, "a rewritten segment lost a known boundary, so two ranges and the intact batch between them became one"},
	{"disks", 1935261043352795455, "a rotten offset in a header made a truncation take a committed record"},
	{"log start", 144856005017965, "a log cut to its start kept a batch below it, and took no batch that begins there"},
	{"storms", 246745133680069, "a process that was killed before it opened its logs took the loss of power before it along"},
	{"moves", 23435843828822, "older records stood again below newer ones after a cut that was not durable and the loss of power"},
	{"log start", 10770032449, "a log of which only the start was left could not follow a leader chosen without it"},
	{"disks", 7039096645142956274, "a directory that failed in a repair that was tried again stopped nobody"},
	{"groups", 39483379650794, "a member's time to give up partitions began before it was told"},
	{"log start", 3280371667414334132, "a power loss brought back an old producer snapshot, and the log rejected the producer's next batch"},
	{"liveness", 571641722874867816, "a quorum leader whose disk was full at its election never took office, and was never replaced"},
	{"pauses", 6021513593341338222, "an election during a change from quorum to isr made the new leader refuse writes"},
	{rollbacksName, 7917025038169681545, "a safely elected leader discarded its log, because the remote end had no epoch"},
	{rollbacksName, 6457, "a quarantined replica reported an offset above where the logs part"},
	{rollbacksName, 51431, "an elected log of a lost history repaired a range with records of the other history"},
	{rollbacksName, 56037, "a truncation emptied a compacted log, of which only the end was copied to a stray directory"},
	{rollbacksName, 102447, "a directory became a stray one without a sync, and a power loss took its last records"},
	{rollbacksName, 104064, "an unsafe election of the lost history had replaced records that a later one reported as common"},
	{rollbacksName, 109352, "a quarantined replica reported its own log start as the offset where the logs part"},
	{rollbacksName, 212415, "a follower restarted forever at a remote end without an epoch, which its leader knew"},
	{rollbacksName, 305669, "a log kept the loss epoch of the lost history, and ignored the election of another history"},
	{rollbacksName, 344669, "a log matched the leader's, although compaction in the lost history had removed records that the leader has"},
	{rollbacksName, 1902, "each history had committed another tail from before the fork, which the reported loss left out"},
	{rollbacksName, 2562, "a log with an unknown fork led with other records than the cluster had uploaded in the same epoch"},
	{rollbacksName, 3430002708442039077, "a leader discarded committed records after a guess of the remote end's epoch"},
	{rollbacksName, 873368326016958762, "a forked leader deleted records below the log start of another history, without a copy"},
	{"compacted ranges", 150897892917648, "a repair brought back a transaction marker, and no pass was due to remove it again"},
	{"tiering", 4344338637178596338, "a replica that was added again after tiering had ended kept a log that began above the log start"},
}

func TestSchedulesThatOnceFailed(t *testing.T) {
	all := append(Profiles(), Profile{Name: "swarm"})
	for _, c := range corpus {
		i := slices.IndexFunc(all, func(p Profile) bool { return p.Name == c.profile })
		if i < 0 {
			t.Fatalf("no profile %q", c.profile)
		}
		if r := runWithTimeout(c.seed, all[i], map[string]int{}); r.Fault != "" {
			t.Errorf("profile %s, seed %d (%s): %s", c.profile, c.seed, c.why, r.Fault)
		}
	}
}

// TestOneSeedGivesOneSchedule would fail if the order of a map showed in a decision of the code that ships.
func TestOneSeedGivesOneSchedule(t *testing.T) {
	for i, p := range append(Profiles(), Profile{Name: "swarm"}) {
		for seed := uint64(1); seed <= 4; seed++ {
			first, second := map[string]int{}, map[string]int{}
			a, b := runWithTimeout(seed+uint64(10*i), p, first), runWithTimeout(seed+uint64(10*i), p, second)
			if !slices.Equal(a.Trace, b.Trace) || !maps.Equal(first, second) {
				t.Fatalf("profile %s, seed %d: two runs differ", p.Name, seed+uint64(10*i))
			}
		}
	}
}
