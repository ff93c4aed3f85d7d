//go:build integration

package torture

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/internal/e2e"
	"cordwood/integration/mutant"
	"cordwood/integration/torture/history"
)

var (
	plantFlag  = flag.String("planted", "", "run only these mutants, separated by commas; healthy is the broker without a planted fault")
	shardFlag  = flag.String("shard", "", "run only this part of the mutants, such as 2/3")
	roundsFlag = flag.Int("tries", 3, "a planted fault must be found in this many runs")
)

// planted lists the mutants that torture must find, and the faults under which they do harm.
var planted = []struct {
	name   string         // in integration/mutant/table.go
	faults string         // for the flag --faults
	kinds  []history.Kind // torture must report at least one of these anomalies; nil: a violation of the schema registry or a counter
	more   string         // other flags, for mutants that rarely do harm
}{
	{"healthy", "all", nil, ""},
	{"ackEarly", "kill,isolate", lost, ""},
	{"countsSent", "isolate,halves", lost, ""},
	// A follower must be elected before it has fetched again what it truncated, which on loopback takes no time. Even with
	// the delay, few restarts elect such a follower, so the run is longer.
	{"truncToHW", "killall", lost, "--period 2s --round-trip 50ms --duration 120s"},
	{"offByOne", "kill,elect", []history.Kind{history.AckOffset}, ""},
	// These append a record twice only if its leader changed after copying it but before acknowledging it, or if the answer was
	// late. On loopback, a fault rarely begins within that moment, so the delay lengthens it.
	{"lostProducers", "kill,elect", []history.Kind{history.Duplicate}, "--period 3s --clients 64 --rate 2000"},
	{"noDedup", "kill,pause", []history.Kind{history.Duplicate}, "--period 3s --clients 64 --rate 2000 --round-trip 50ms"},
	{"diskEarly", "powerall", lost, ""},
	{"wLow", "isolate", lost, ""},
	{"serveUnflushed", "isolate", []history.Kind{history.InconsistentOffsets, history.DirtyRead, history.AbortedRead, history.PollSkip,
		history.NonmonotonicPoll, history.LostWrite}, ""},
	{"amnesiacVotes", "amnesia", lost, ""},
	{"unclean", "amnesia", lost, ""},
	{"appendAnywhere", "kill", nil, "--registry"},
	{"conditionAtHighWatermark", "kill", nil, "--conditional"},
	{"retryConflicts", "pause,kill", nil, "--conditional --period 3s"},
	{"keyFreedEarly", "isolate", outOfOrder, "--share-group --key-order --period 3s"},
	{"keysForgotten", "kill,elect", outOfOrder, "--share-group --key-order --period 3s"},
}

var outOfOrder = []history.Kind{history.ShareOutOfOrder}

var lost = []history.Kind{history.LostWrite, history.Unseen, history.LostOnNode, history.CopiesDiffer, history.InconsistentOffsets}

// usual are the flags of every run.
const usual = "--duration 40s --period 4s --recovery 30s"

// Torture must find each mutant within a few runs, and must find nothing wrong with a healthy broker.
func TestEveryPlantedFaultIsFound(t *testing.T) {
	e2e.OptIn(t, "torture-mutants")
	var chosen []string
	for _, p := range planted {
		if *plantFlag == "" || slices.Contains(strings.Split(*plantFlag, ","), p.name) {
			chosen = append(chosen, p.name)
		}
	}
	chosen, err := mutant.Shard(chosen, *shardFlag)
	require.NoError(t, err)
	binaries := buildAll(t, "hashicorpmetrics", chosen) // before the first run, which a build would slow down
	missed := 0
	for _, p := range planted {
		if !slices.Contains(chosen, p.name) {
			continue
		}
		how, ok := "", false
		for try := range *roundsFlag {
			how, ok = judged(t, binaries[p.name], p.name, p.faults, p.more, p.kinds)
			if ok && p.name != "healthy" || !ok && p.name == "healthy" {
				how = fmt.Sprintf("run %d: %s", try+1, how)
				break
			}
		}
		t.Logf("%-16s %-9t %s", p.name, ok, how)
		if !ok {
			missed++
		}
	}
	require.Zero(t, missed, "some mutants were not found, or a healthy broker was reported as faulty")
}

// buildAll builds a binary with these build tags for each mutant, and returns their paths by name.
func buildAll(t *testing.T, tags string, names []string) map[string]string {
	t.Helper()
	dir, binaries := t.TempDir(), map[string]string{}
	for _, name := range names {
		m := mutant.Mutant{Name: name} // without edits
		var err error
		if name != "healthy" {
			m, err = mutant.Find(name)
			require.NoError(t, err)
		}
		binaries[name], err = m.Build(t.Context(), "../..", dir, tags)
		require.NoError(t, err)
	}
	return binaries
}

// judged runs torture once. ok means that the result is as expected: nothing wrong with a healthy broker, or one of the kinds of
// anomalies for a mutant. how describes the result.
func judged(t *testing.T, binary, name, faults, more string, kinds []history.Kind) (how string, ok bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	args := append([]string{"torture", "-q", "-o", "json", "--faults", faults}, strings.Fields(usual+" "+more)...)
	cmd := exec.CommandContext(ctx, binary, args...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGQUIT) } // prints where torture waits
	cmd.WaitDelay = time.Minute
	if name != "healthy" {
		cmd.Env = append(cmd.Environ(), "TMPDIR="+t.TempDir()) // a mutant is expected to fail, and a failed run keeps its data
	}
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	err := cmd.Run()
	if ctx.Err() != nil {
		t.Errorf("torture of %s did not end: %s", name, &errs)
	}
	var ended *exec.ExitError
	if err != nil && !errors.As(err, &ended) {
		return err.Error(), false
	}
	var v struct {
		history.Report
		Repeat string
	}
	if json.Unmarshal(out.Bytes(), &v) != nil {
		return "torture printed no report: " + strings.TrimSpace(errs.String()), false
	}
	count := map[history.Kind]int{} // in all keys together
	for _, a := range v.Anomalies {
		if n := a.Count - a.Allowed; n > 0 {
			count[a.Kind] += n
			ok = ok || slices.Contains(kinds, a.Kind)
		}
	}
	var found []string
	for _, kind := range slices.Sorted(maps.Keys(count)) {
		found = append(found, fmt.Sprintf("%s %d", kind, count[kind]))
	}
	if v.Registry.Violated() {
		ok = ok || kinds == nil
		found = append(found, fmt.Sprintf("schema ids reused %d, unchecked schemas %d", v.Registry.IDsReused, v.Registry.Unchecked))
	}
	if c := v.ViolatedCounter(); c != nil {
		ok = ok || kinds == nil
		found = append(found, fmt.Sprintf("increments lost %d, doubled %d, rejected but present %d", c.Lost, c.Doubled, c.RejectedPresent))
	}
	how = fmt.Sprintf("%s after %d operations: %s (%s)", v.Verdict, v.Operations, strings.Join(found, ", "), v.Repeat)
	if name == "healthy" {
		return how, v.Verdict == history.VerdictOK
	}
	return how, ok
}
