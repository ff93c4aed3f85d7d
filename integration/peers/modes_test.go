package main

import (
	"flag"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func optionsOf(t *testing.T, args string) (options, error) {
	t.Helper()
	var o options
	flags := flag.NewFlagSet("peers", flag.ContinueOnError)
	registerModes(flags)
	flags.IntVar(&o.failoverPartitions, "partitions", 0, "")
	flags.BoolVar(&o.short, "short", false, "")
	mb := flags.Int64("mb", 1000, "")
	o.fixedRate.register(flags)
	o.distance.register(flags)
	o.fileSystem.register(flags)
	require.NoError(t, flags.Parse(strings.Fields(args)))
	o.bytes = *mb * 1e6
	err := o.applyMode(flags)
	return o, err
}

func TestHighestRateHasItsOwnDefaults(t *testing.T) {
	for args, want := range map[string][]any{
		"-highest-rate": {"steady,partitions", "full", 3 * time.Second},
		"-highest-rate -workloads tls -rates 7 -duration 1m": {"tls", "7", time.Minute},
	} {
		o, err := optionsOf(t, args)
		require.NoError(t, err)
		require.Equal(t, want, []any{o.fixedRate.workloads, o.fixedRate.rates, o.fixedRate.duration})
	}
}

func TestTargetModesHaveTheirOwnDefaults(t *testing.T) {
	for args, want := range map[string][]any{
		"-tiering -partitions 7": {"kafka,isr", int64(2000e6), 10 * time.Second},
		"-share-groups":          {"kafka,isr", int64(2000e6), 10 * time.Second},
		"-share-groups -systems quorum -mb 100 -duration 1s": {"quorum", int64(100e6), time.Second},
	} {
		o, err := optionsOf(t, args)
		require.NoError(t, err)
		require.Equal(t, want, []any{o.fixedRate.systems, o.bytes, o.fixedRate.duration})
	}
}

func TestFlagsOfAnotherModeAreRejected(t *testing.T) {
	for args, want := range map[string]string{
		"-rows latency":             "-rows needs -distance, -durability, -one-producer, -share-groups, -tiering or -volumes",
		"-tiering -short -mb 500":   "-short and -mb exclude each other",
		"-partitions 5":             "-partitions needs -tiering",
		"-tiering -partitions -1":   "-partitions must not be negative",
		"-tiering -share-groups":    "-tiering does not apply to -share-groups",
		"-file-system xfs":          "-file-system needs -volumes",
		"-one-producer -profiles p": "-profiles does not apply to -one-producer",
		"-producers 3":              "-producers needs -distance",
		"-share-groups -svg a.svg":  "-svg does not apply to -share-groups",
		"-share-groups -mb 1":       "-share-groups needs an -mb of at least 32",
		"-distance -rates 5":        "-rates does not apply to -distance",
		"-distance -highest-rate":   "-highest-rate does not apply to -distance",
		"-highest-rate -svg a.svg":  "-svg does not apply to -highest-rate",
	} {
		_, err := optionsOf(t, args)
		require.EqualError(t, err, want)
	}
}
