package main

import (
	"cmp"
	"flag"
	"fmt"
	"slices"
)

var (
	distanceFlags = []string{"round-trips", "rows", "producers", "catch-up-mb"}
	sharedFlags   = []string{"binary", "kafka", "dir", "short", "cold", "systems", "baseline", "profiles", "repeat", "duration", "jvm-warmup"}
)

// applyMode sets the defaults of -distance or -highest-rate, and rejects the parsed flags that would have no effect.
func (o *options) applyMode(flags *flag.FlagSet) error {
	var given []string
	flags.Visit(func(f *flag.Flag) { given = append(given, f.Name) })
	switch {
	case o.distanceOnly:
		o.fixedRate.duration = cmp.Or(o.fixedRate.duration, distanceRun)
		return allowOnly(given, "distance", slices.Concat(sharedFlags, distanceFlags, []string{"svg"}))
	case o.highestRateOnly:
		o.fixedRate.duration = cmp.Or(o.fixedRate.duration, searchStep)
		if !slices.Contains(given, "workloads") {
			o.fixedRate.workloads = searchedWorkloads
		}
		if !slices.Contains(given, "rates") {
			o.fixedRate.rates = "full"
		}
		return allowOnly(given, "highest-rate", slices.Concat(sharedFlags, []string{"workloads", "rates"}))
	}
	for _, name := range given {
		if slices.Contains(distanceFlags, name) {
			return fmt.Errorf("-%s needs -distance", name)
		}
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
