package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"slices"
)

var (
	distanceFlags = []string{"round-trips", "producers", "catch-up-mb"}
	sharedFlags   = []string{"binary", "kafka", "dir", "short", "cold", "systems", "baseline", "profiles", "repeat", "duration", "jvm-warmup"}
)

// applyMode sets the defaults of a benchmark that runs only on request, and rejects the parsed flags that would have no effect.
func (o *options) applyMode(flags *flag.FlagSet) error {
	var given []string
	flags.Visit(func(f *flag.Flag) { given = append(given, f.Name) })
	switch {
	case o.distanceOnly:
		o.fixedRate.duration = cmp.Or(o.fixedRate.duration, distanceRun)
		return allowOnly(given, "distance", slices.Concat(sharedFlags, distanceFlags, []string{"rows", "svg"}))
	case o.highestRateOnly:
		o.fixedRate.duration = cmp.Or(o.fixedRate.duration, searchStep)
		if !slices.Contains(given, "workloads") {
			o.fixedRate.workloads = searchedWorkloads
		}
		if !slices.Contains(given, "rates") {
			o.fixedRate.rates = "full"
		}
		return allowOnly(given, "highest-rate", slices.Concat(sharedFlags, []string{"workloads", "rates"}))
	case o.shareGroupsOnly:
		return o.applyTargetMode(given, "share-groups")
	case o.tieringOnly:
		o.failoverPartitions = cmp.Or(o.failoverPartitions, 10_000)
		if o.failoverPartitions < 0 {
			return errors.New("-partitions must not be negative")
		}
		return o.applyTargetMode(given, "tiering", "partitions")
	}
	for _, name := range given {
		switch {
		case name == "rows":
			return errors.New("-rows needs -distance, -share-groups or -tiering")
		case name == "partitions":
			return errors.New("-partitions needs -tiering")
		case slices.Contains(distanceFlags, name):
			return fmt.Errorf("-%s needs -distance", name)
		}
	}
	return nil
}

func (o *options) applyTargetMode(given []string, mode string, ownFlags ...string) error {
	o.fixedRate.duration = cmp.Or(o.fixedRate.duration, targetRun)
	if !slices.Contains(given, "systems") {
		o.fixedRate.systems = targetSystems
	}
	switch sized := slices.Contains(given, "mb"); {
	case sized && o.short:
		return errors.New("-short and -mb exclude each other")
	case !sized && !o.short:
		o.bytes = targetBytes
	}
	if o.bytes < minTargetBytes {
		return fmt.Errorf("-%s needs an -mb of at least %d", mode, minTargetBytes/1_000_000)
	}
	return allowOnly(given, mode, slices.Concat(sharedFlags, ownFlags, []string{"rows", "mb"}))
}

func allowOnly(given []string, mode string, allowed []string) error {
	for _, name := range given {
		if name != mode && !slices.Contains(allowed, name) {
			return fmt.Errorf("-%s does not apply to -%s", name, mode)
		}
	}
	return nil
}
