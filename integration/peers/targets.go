package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

// Defaults of -share-groups and -tiering.
const (
	targetRun     = 10 * time.Second
	targetBytes   = 2000e6
	targetSystems = "kafka,isr"
)

// minTargetBytes gives each of 100 partitions a few batches.
const minTargetBytes = 32_000_000

// targetRow is a figure of Cordwood, with targets for its ratio to Kafka's, to a baseline of its own, or both.
type targetRow struct {
	name, title string // name is for -rows
	unit        string
	atMost      bool    // lower is better, so the targets are upper limits
	toKafka     float64 // 0: Kafka does not run this row
	toBaseline  float64 // 0: there is no baseline
	baseline    string  // what it is, such as "untiered"
	onS3        bool    // the store of -tiering is an S3 server instead of a directory
	measure     func(context.Context, targetTrial) (figures, error)
}

func (r targetRow) runsOn(who subject) bool { return !who.isKafka() || r.toKafka > 0 }

// figures is what one run of a row measured.
type figures struct {
	value, baseline float64
	note            string // evidence that the run measured what it should
}

// targetTrial is one run of a row on a cluster.
type targetTrial struct {
	cluster
	row   string
	round int // from 1; 0 only warms the JVM
}

func (t targetTrial) String() string {
	if t.round == 0 {
		return fmt.Sprintf("%s: %s, warm-up", t.row, t.subject)
	}
	return fmt.Sprintf("%s: %s, run %d", t.row, t.subject, t.round)
}

// targetBench measures rows one by one. A row that fails does not stop the others.
type targetBench struct {
	bench
	rows     []targetRow
	results  targetResults
	failures []error
}

// selectRows returns the names in the value of -rows, or all known ones if it is empty.
func selectRows(list string, known []string) ([]string, error) {
	if list == "" {
		return known, nil
	}
	names := strings.Split(list, ",")
	for _, name := range names {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("-rows: unknown row %q: want %s", name, strings.Join(known, ", "))
		}
	}
	return names, nil
}

// choose keeps those of all rows that -rows names.
func (b *targetBench) choose(all []targetRow) error {
	var known []string
	for _, row := range all {
		known = append(known, row.name)
	}
	names, err := selectRows(b.fixedRate.rows, known)
	if err != nil {
		return err
	}
	b.rows = slices.DeleteFunc(all, func(row targetRow) bool { return !slices.Contains(names, row.name) })
	b.results = targetResults{}
	return nil
}

// rowsOf returns the chosen rows that a system runs.
func (b *targetBench) rowsOf(who subject) []targetRow {
	return slices.DeleteFunc(slices.Clone(b.rows), func(row targetRow) bool { return !row.runsOn(who) })
}

// runRow measures a row, and reports the outcome at once. After an interrupt it does nothing.
func (b *targetBench) runRow(ctx context.Context, c cluster, row targetRow, round int) {
	if ctx.Err() != nil {
		return
	}
	t, began := targetTrial{cluster: c, row: row.name, round: round}, time.Now()
	f, err := row.measure(ctx, t)
	if err != nil {
		b.fail(t.String(), err)
		return
	}
	fmt.Fprintf(os.Stderr, "%s: %s [took %s]\n", t, row.describe(f), time.Since(began).Round(time.Second))
	if round > 0 {
		cell := targetCell{row.name, c.subject}
		b.results[cell] = append(b.results[cell], f)
	}
}

// fail reports an error at once, and keeps it for the end. err may be nil.
func (b *targetBench) fail(what string, err error) {
	if err == nil {
		return
	}
	fmt.Fprintf(os.Stderr, "%s: failed: %v\n", what, err)
	b.failures = append(b.failures, fmt.Errorf("%s: %w", what, err))
}

// finish prints the table, and returns every failure.
func (b *targetBench) finish(ctx context.Context, p plan) error {
	return errors.Join(printTargets(os.Stdout, b.rows, p.subjects(), b.results), errors.Join(b.failures...), ctx.Err())
}

// profile calls f while the Cordwood nodes are profiled. The profiles last for d, whenever f returns.
func (b *targetBench) profile(ctx context.Context, t targetTrial, d time.Duration, f func() error) error {
	profiled := b.startProfiles(ctx, t.cluster, t.row, t.round, d)
	err := f()
	return errors.Join(err, <-profiled)
}
