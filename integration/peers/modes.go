package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

var (
	distanceFlags = []string{"round-trips", "producers", "catch-up-mb"}
	sharedFlags   = []string{"binary", "kafka", "dir", "short", "cold", "systems", "baseline", "profiles", "repeat", "duration", "jvm-warmup"}
)

// mode is what the program measures. A flag of its name selects it.
type mode struct {
	name, help string
	run        func(context.Context, options, plan) error
	standalone func(context.Context, options) error // instead of run, for a mode without a plan
	flags      []string                             // those that apply besides sharedFlags; nil: all that no other mode owns
	unused     []string                             // those of sharedFlags that do not apply
	defaults   map[string]string                    // by flag
	duration   time.Duration                        // of a run, by default
	bytes      int64                                // the default of -mb; 0: targetBytes
}

var modes = []mode{
	{name: "distance", help: "measure replication between nodes that are far apart", run: distance,
		flags: append([]string{"rows", "svg"}, distanceFlags...), duration: distanceRun},
	{name: "highest-rate", help: "search for the highest rate with an end-to-end p99 under 100 ms", run: highestRate,
		flags: []string{"workloads", "rates"}, duration: searchStep,
		defaults: map[string]string{"workloads": searchedWorkloads, "rates": "full"}},
	{name: "share-groups", help: "measure share groups", run: shareGroups,
		flags: []string{"rows", "mb"}, duration: targetRun, defaults: map[string]string{"systems": targetSystems}},
	{name: "tiering", help: "measure tiered storage", run: tiering,
		flags: []string{"rows", "mb", "partitions"}, duration: targetRun, defaults: map[string]string{"systems": targetSystems}},
	{name: "full-segments", help: "measure failovers and restarts with 10 GB on each node and a cold page cache", run: fullSegments,
		flags: []string{"mb"}, bytes: 10e9, defaults: map[string]string{"systems": targetSystems}},
	{name: "compaction", help: "measure the compaction of 5 million keys", run: compaction,
		flags: []string{}, duration: searchStep, defaults: map[string]string{"systems": targetSystems}},
	{name: "disk", help: "measure latency with disk durability, and Kafka's with flush.messages=1", run: fixedRate,
		flags:    []string{"workloads", "rates"},
		defaults: map[string]string{"workloads": strings.Join(namesOf(diskWorkloads), ","), "rates": "full", "systems": targetSystems}},
	{name: "durability", help: "compare disk topics with memory topics, and with Kafka's without fsync", run: durability,
		flags: []string{"rows"}, duration: durabilityRun},
	{name: "volumes", help: "measure a live topic beside background work, with a limited volume for each node (needs root)", run: onVolumes,
		flags: []string{"rows", "mb", "file-system"}, duration: targetRun, bytes: 1800e6},
	{name: "one-producer", help: "measure one producer in short runs, in bulk and synchronously, to compare two builds", run: oneProducer,
		flags: []string{"rows", "mb", "count"}, bytes: 700e6, defaults: map[string]string{"systems": "isr"},
		unused: []string{"cold", "profiles", "duration", "jvm-warmup"}},
	{name: "fixed-rate", help: "measure the fixed-rate workloads", run: fixedRate},
	{name: "overview", help: "measure throughput, the synchronous producer, groups and failovers",
		run: func(ctx context.Context, o options, _ plan) error { return compare(ctx, o, "latency", "load") }},
	{name: "latency", help: "measure the synchronous producer",
		run: func(ctx context.Context, o options, _ plan) error { return compare(ctx, o, "latency") }},
	{name: "transactions", help: "measure the synchronous producer and transactions",
		run: func(ctx context.Context, o options, _ plan) error { return compare(ctx, o, "latency", "txn") }},
	{name: "assignors", help: "compare how fast the partitions of consumer groups are shared out; starts no node",
		standalone: func(ctx context.Context, o options) error { return assignors(ctx, os.Stdout, o.kafka) }},
	{name: "startup", help: "compare cordwood dev, Kafka and kfake from their start to the first record in a group",
		standalone: func(ctx context.Context, o options) error { return startup(ctx, os.Stdout, o, o.kfake) }},
}

func runDefaultMode(ctx context.Context, o options, p plan) error {
	if err := inTempDir(o, func(o options) error { return compare(ctx, o) }); err != nil {
		return err
	}
	return fixedRate(ctx, o, p)
}

func registerModes(flags *flag.FlagSet) {
	for _, m := range modes {
		flags.Bool(m.name, false, "only "+m.help)
	}
}

// applyMode selects the mode, sets its defaults, and rejects the parsed flags that would have no effect.
func (o *options) applyMode(flags *flag.FlagSet) error {
	var given []string
	flags.Visit(func(f *flag.Flag) { given = append(given, f.Name) })
	o.mode = mode{run: runDefaultMode}
	for _, m := range modes {
		if flags.Lookup(m.name).Value.String() != "true" {
			continue
		}
		if o.mode.name != "" {
			return fmt.Errorf("-%s does not apply to -%s", m.name, o.mode.name)
		}
		o.mode = m
	}
	if o.mode.flags == nil {
		return rejectOwnedFlags(given)
	}
	o.fixedRate.duration = cmp.Or(o.fixedRate.duration, o.mode.duration)
	isUnused := func(name string) bool { return slices.Contains(o.mode.unused, name) }
	err := allowOnly(given, o.mode.name, slices.DeleteFunc(slices.Concat(sharedFlags, o.mode.flags), isUnused))
	for name, value := range o.mode.defaults {
		if !slices.Contains(given, name) {
			err = errors.Join(err, flags.Set(name, value))
		}
	}
	if err != nil || !slices.Contains(o.mode.flags, "mb") {
		return err
	}
	return o.applySizes(given)
}

func rejectOwnedFlags(given []string) error {
	for _, name := range given {
		switch {
		case name == "rows":
			return errors.New("-rows needs -distance, -durability, -one-producer, -share-groups, -tiering or -volumes")
		case name == "partitions":
			return errors.New("-partitions needs -tiering")
		case name == "file-system":
			return errors.New("-file-system needs -volumes")
		case slices.Contains(distanceFlags, name):
			return fmt.Errorf("-%s needs -distance", name)
		}
	}
	return nil
}

func (o *options) applySizes(given []string) error {
	o.failoverPartitions = cmp.Or(o.failoverPartitions, 10_000)
	if o.failoverPartitions < 0 {
		return errors.New("-partitions must not be negative")
	}
	switch sized := slices.Contains(given, "mb"); {
	case sized && o.short:
		return errors.New("-short and -mb exclude each other")
	case !sized && !o.short:
		o.bytes = cmp.Or(o.mode.bytes, targetBytes)
	}
	if o.bytes < minTargetBytes {
		return fmt.Errorf("-%s needs an -mb of at least %d", o.mode.name, minTargetBytes/1_000_000)
	}
	return nil
}

func allowOnly(given []string, mode string, allowed []string) error {
	for _, name := range given {
		if name != mode && !slices.Contains(allowed, name) {
			return fmt.Errorf("-%s does not apply to -%s", name, mode)
		}
	}
	return nil
}
