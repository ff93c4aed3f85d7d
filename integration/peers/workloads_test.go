package main

import (
	"flag"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func planOf(t *testing.T, args string) (plan, error) {
	t.Helper()
	var o fixedRateOptions
	flags := flag.NewFlagSet("peers", flag.ContinueOnError)
	o.register(flags)
	require.NoError(t, flags.Parse(strings.Fields(args)))
	return o.plan("new")
}

func TestPlanFollowsFlags(t *testing.T) {
	p, err := planOf(t, "-workloads steady -rates full,reduced,7 -systems quorum -baseline old")
	require.NoError(t, err)
	require.False(t, p.kafka)
	require.Equal(t, []subject{{rule: "quorum", binary: "old", baseline: true}, {rule: "quorum", binary: "new"}}, p.cordwood)
	var scenarios []string
	for _, s := range p.scenarios {
		scenarios = append(scenarios, fmt.Sprint(s.rate, s.duration, s.targets))
	}
	require.Equal(t, []string{"40000 1m15s {4 10 0}", "10000 10s {0 0 0}", "7 10s {0 0 0}"}, scenarios)
}

func TestPlanRejectsWrongFlags(t *testing.T) {
	for args, want := range map[string]string{
		"-workloads bulk": `-workloads: unknown workload "bulk": want steady, partitions, zstd, tls, replay, ` +
			"disk-12, disk-100, disk-1000",
		"-rates 0":      `-rates: invalid rate "0": want full, reduced or a positive number of records/s`,
		"-systems nats": `-systems: unknown system "nats": want kafka, isr or quorum`,
		"-repeat 0":     "-repeat must be at least 1, and -duration and -jvm-warmup must not be negative",
	} {
		_, err := planOf(t, args)
		require.EqualError(t, err, want)
	}
}
