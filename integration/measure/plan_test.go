package main

import (
	"flag"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/measure/internal/figures"
)

func planOf(args string) ([]job, error) {
	flags := flag.NewFlagSet("measure", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	opt, err := parseOptions(flags, strings.Fields(args))
	if err != nil {
		return nil, err
	}
	return opt.plan()
}

func mustPlan(t *testing.T, args string) []job {
	t.Helper()
	jobs, err := planOf(args)
	require.NoError(t, err, args)
	return jobs
}

// These are the command lines in the manuals of the releases, each after the -default of its make target.
func TestDocumentedFlagsSelectTheirWorkloads(t *testing.T) {
	for args, want := range map[string]string{
		"-default bench -mb 128 -only three,rules": "Produce/acks=all [isr quorum]; Produce/acks=1 [isr quorum]; " +
			"Distance/load=commits/round-trip=0s [isr quorum]",
		"-default bench -only backup -mb 1024":                "Backup/partitions=100 [cordwood]; Backup/partitions=1000 [cordwood]",
		"-default scale -partitions 10000 -binary PATH -cold": "Scale/partitions=10000 [isr]",
		"-default damage -repair-mib 500": "Fetch/listener=plain [cordwood]; " +
			"Background/work=scrub/volumes=none [isr]; Repair [cordwood]",
		"-default mirror -mb 10000 -rounds 1 -replicas 1 -alone -round-trip 70ms -partitions 100": "" +
			"Mirror/partitions=100/replicas=1/round-trip=70ms/copier=cordwood [cordwood]",
		"-default peers -latency -profiles DIR": "Synchronous/durability=memory [kafka isr]",
		"-default peers -durability -rows p50-1000,p99-1000,writes-1000 -systems kafka,quorum -repeat 5": "" +
			"Durability/partitions=1000/durability=memory [kafka quorum]; Durability/partitions=1000/durability=disk [kafka quorum]",
		"-default peers -fixed-rate -rates reduced -svg plot.svg -run steady":     "FixedRate/load=steady/rate=10000 [kafka isr quorum]",
		"-default peers -distance -rows latency -round-trips 0.5 -svg plot.svg":   "Distance/load=commits/round-trip=500µs [kafka isr quorum]",
		"-default peers -volumes -rows catch-up,catch-up-rate -file-system xfs":   "Background/work=catch-up/volumes=xfs [kafka isr quorum]",
		"-default peers -one-producer -rows bulk-1 -baseline BINARY -repeat 9":    "Bulk/partitions=1 [isr]",
		"-default peers -share-groups -rows few-keys -systems quorum -run =key$":  "KeyOrder/backlog=few-keys/order=key [quorum]",
		"-default compare -baseline last-release -run ^Compaction|^OffsetCommits": "OffsetCommits [isr]; Compaction [cordwood]",
	} {
		var got []string
		for _, j := range mustPlan(t, args) {
			got = append(got, fmt.Sprint(j.name, " ", j.systems))
		}
		require.Equal(t, want, strings.Join(got, "; "), args)
	}
}

// A pattern that matches nothing would silently drop a renamed workload from its selection, its target or its flag.
func TestEveryPatternMatchesAWorkload(t *testing.T) {
	all := mustPlan(t, "-only all -systems kafka,isr")
	requireMatch := func(pattern string) {
		matches := func(j job) bool {
			return regexp.MustCompile("^(?:" + pattern + ")").MatchString(j.name + "/system=isr")
		}
		require.True(t, slices.ContainsFunc(all, matches), pattern)
	}
	for name, s := range selections {
		mustPlan(t, "-only "+name)
		for row := range s.rows {
			mustPlan(t, "-only "+name+" -rows "+row)
		}
	}
	for _, name := range modes {
		mustPlan(t, "-"+name)
	}
	for _, target := range targets {
		requireMatch(target.benchmarks)
	}
	for _, pattern := range parameters {
		requireMatch(pattern)
	}
}

func TestAPublishedRunMeasuresExactlyWhatTheTablesShow(t *testing.T) {
	unmeasured := slices.DeleteFunc(figures.Benchmarks(), func(benchmark string) bool { return strings.HasPrefix(benchmark, "LongRun/") })
	for _, j := range mustPlan(t, "-published") {
		for _, system := range j.systems {
			before := len(unmeasured)
			unmeasured = slices.DeleteFunc(unmeasured, func(benchmark string) bool {
				namedByAProgram := strings.HasPrefix(benchmark, j.name+"/") && !strings.Contains(benchmark, "/system=")
				return namedByAProgram || benchmark == j.name+"/system="+system
			})
			require.Less(t, len(unmeasured), before, "no table shows %s on %s", j.name, system)
		}
	}
	require.Empty(t, unmeasured)
}

func TestSizesFollowTheFlags(t *testing.T) {
	type size struct {
		bytes    int64
		duration time.Duration
	}
	for flags, want := range map[string]size{
		"": {2e9, briefRun}, "-short": {shortBytes, shortDuration}, "-short -mb 100": {100e6, shortDuration}, "-duration 1m": {2e9, time.Minute},
	} {
		j := mustPlan(t, "-run Share/consumers=1/ "+flags)[0]
		require.Equal(t, want, size{j.bytes, j.duration}, flags)
	}
}

func TestShortShareLoadsKeepTenPollsInEachPartition(t *testing.T) {
	for _, name := range []string{"Share/consumers=10/partitions=100", "Share/consumers=100/partitions=100", "ShareBesideCommits"} {
		require.EqualValues(t, 500e6, mustPlan(t, "-short -run "+name)[0].bytes, name)
	}
}

func TestTheSizeFlagOfAWorkloadOverridesTheGeneralOnes(t *testing.T) {
	require.EqualValues(t, 500<<20, mustPlan(t, "-run Repair -repair-mib 500 -short -mb 100")[0].bytes)
	require.EqualValues(t, 300e6, mustPlan(t, "-run new-replica -catch-up-mb 300 -short")[0].bytes)
	require.EqualValues(t, shortBytes, mustPlan(t, "-run Repair -short")[0].bytes)
}

func TestWrongFlagsAndThoseWithoutEffectAreRejected(t *testing.T) {
	for args, want := range map[string]string{
		"-only tree":                 `there is no selection "tree"`,
		"-overview -rows latency":    `overview: there is no row "latency"`,
		"-systems redpanda":          `there is no system "redpanda"`,
		"-run Bulk -systems kafka":   "the flags select no workload",
		"-run (":                     "-run: error parsing regexp",
		"-fixed-rate -rates 0":       `-rates: "0" is not a positive number`,
		"-distance -round-trips 2ms": `"2ms" is not a time of 0 to 1000 milliseconds`,
		"-rounds 0":                  "must be at least 1",
		"-mb 1":                      "-mb must be at least 32",
		"-volumes -file-system zfs":  "must be ext4 or xfs",
		"-distance -svg no/plot.svg": "-svg: stat no",
		"overview":                   `"overview" is no flag`,
		"-latency -mb 100":           "-mb has no effect on the selected workloads",
		"-latency -partitions 10":    "-partitions has no effect",
		"-latency -svg plot.svg":     "-svg has no effect",
		"-assignors -baseline old":   "-baseline has no effect",
		"-published -mb 100":         "-mb does not apply to -published",
		"-published -binary old":     "-binary does not apply to -published",
	} {
		_, err := planOf(args)
		require.ErrorContains(t, err, want, args)
	}
}
