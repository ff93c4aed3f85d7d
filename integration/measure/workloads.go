package main

import (
	"context"
	"slices"
	"time"
)

// workload is one benchmark. Its results are named NAME/system=SYSTEM.
type workload struct {
	name string
	run  runFunc

	place  place
	layout layout // of the cluster, if the place is onCluster

	bytes    int64         // that a run writes, if -mb may change that
	shortMin int64         // the bytes that -short leaves it, if it needs more than shortBytes
	sizeFlag string        // a flag of its own for bytes, which then overrides -mb and -short; may be empty
	duration time.Duration // of a run, if -duration may change that

	onKafka    bool   // Kafka can run it too
	killsNodes bool   // it leaves a cold JVM behind, so Kafka runs it last, and other workloads warm the JVMs
	onlySystem string // if the commit rule plays no part, the one system that stands for all of Cordwood's
}

// runFunc runs a workload once, and reports its figures to the trial. After an error, they are ignored.
type runFunc func(context.Context, *trial) error

// place says what a workload measures.
type place int

const (
	onCluster place = iota // a cluster that the runner starts
	onBinary               // a binary that the workload starts itself
	inProcess              // code that is linked into this program, which another build cannot replace
)

// The systems. The first three are the values of -systems.
const (
	kafka   = "kafka"
	isr     = "isr"
	quorum  = "quorum"
	anyRule = "cordwood"
	mock    = "kfake"
)

// The sizes of workloads under -short, and the least that gives each of 100 partitions a few batches.
const (
	shortBytes    = 64e6
	shortDuration = 2 * time.Second
	minMB         = 32
)

// allWorkloads returns every workload, at the size that the options ask for.
func allWorkloads(o *options) ([]workload, error) {
	fixedRates, err := fixedRateWorkloads(o)
	if err != nil {
		return nil, err
	}
	all := slices.Concat(
		produceWorkloads(), fetchWorkloads(), transactionWorkloads(), groupWorkloads(), failoverWorkloads(o), scaleWorkloads(o),
		fullSegmentWorkloads(), fixedRates, durabilityWorkloads(), highestRateWorkloads(), distanceWorkloads(o), rackWorkloads(),
		leaderCheckWorkloads(), backgroundWorkloads(o), volumeWorkloads(o), compactionWorkloads(), balanceWorkloads(), repairWorkloads(o),
		shareWorkloads(), keyOrderWorkloads(), tieringWorkloads(), accessWorkloads(), backupWorkloads(), mirrorWorkloads(o),
		startupWorkloads(), assignorWorkloads(), logWorkloads(), simulationWorkloads(), programWorkloads())
	for i := range all {
		all[i].resize(o)
	}
	return all, nil
}

func (w *workload) resize(o *options) {
	switch {
	case o.given[w.sizeFlag]:
	case w.bytes > 0 && o.mb > 0:
		w.bytes = o.mb * 1e6
	case o.short:
		w.bytes = min(w.bytes, max(shortBytes, w.shortMin))
	}
	if o.short {
		w.duration = min(w.duration, shortDuration)
	}
	if w.duration > 0 && o.duration > 0 {
		w.duration = o.duration
	}
}

// partitionCounts returns the values of -partitions, or else the defaults of a workload.
func (o *options) partitionCounts(defaults ...int) []int {
	if len(o.partitions) > 0 {
		return o.partitions
	}
	return defaults
}
