package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"
)

const (
	// p99Limit is what p99 from producer to consumer must stay under.
	p99Limit = 100 * time.Millisecond
	// searchStep is the default time for which a rate is tried.
	searchStep        = 3 * time.Second
	searchedWorkloads = "steady,partitions"
)

// searchCell identifies a figure of the table. The rate of the scenario is where the search began.
type searchCell struct {
	scenario scenario
	subject  subject
}

// searchResult is the outcome of one search.
type searchResult struct {
	bracket
	best result // of the step at the highest rate that passed
}

// searchResults holds the result of each round.
type searchResults map[searchCell][]searchResult

// highestRate searches, for every scenario and system, for the highest rate whose p99 stays under p99Limit. It prints the results.
// The steps of a search share a topic and its clients; each begins when the last one's records are consumed.
func highestRate(ctx context.Context, opt options, p plan) (err error) {
	if slices.ContainsFunc(p.scenarios, func(s scenario) bool { return s.replay }) {
		return errors.New("-highest-rate cannot run the workload replay")
	}
	b, results := &bench{options: opt}, searchResults{}
	if b.keys, err = newKeyStore(opt.dir); err != nil {
		return err
	}
	// The JVMs are warmed on the topic of each search, because creating and deleting 1,000 partitions takes Kafka as long as a search.
	warmup := b.fixedRate.jvmWarmup
	var jobs []job
	for _, s := range p.scenarios {
		jobs = append(jobs, job{name: s.title, run: func(ctx context.Context, t targetTrial) (string, error) {
			err := b.search(ctx, t.cluster, trial{s, t.subject, t.round}, warmup, results)
			warmup = b.fixedRate.jvmWarmup / 3 // later searches run code that is mostly compiled already
			return "done", err
		}})
	}
	err = b.runSuite(ctx, p, suite{jobs: jobs})
	return errors.Join(err, printHighestRate(os.Stdout, p, results))
}

// search runs one search on a new topic and adds its result.
func (b *bench) search(ctx context.Context, c cluster, t trial, jvmWarmup time.Duration, results searchResults) error {
	topic, err := b.createTopic(ctx, c, t.scenario.partitions, 3)
	if err != nil {
		return err
	}
	if err := b.warmMemory(ctx); err != nil {
		return err
	}
	warmup := t.scenario
	warmup.rate = max(1, warmup.rate/2)
	live, err := b.openWarmStream(ctx, c, topic, warmup)
	if err != nil {
		return err
	}
	defer live.close()
	if c.subject.isKafka() && jvmWarmup > 0 {
		if _, err := live.run(ctx, warmup.rate, jvmWarmup); err != nil {
			return err
		}
	}
	found, err := b.runSteps(ctx, c, t, live)
	if err != nil {
		return err
	}
	cell := searchCell{t.scenario, t.subject}
	results[cell] = append(results[cell], found)
	if len(c.profiled) == 0 || found.passed == 0 {
		return nil
	}
	// Profiling costs CPU time, so it gets a run of its own.
	t.scenario.rate, t.scenario.duration = found.passed, 3*t.scenario.duration
	_, err = b.observe(ctx, c, t, live, "")
	return err
}

// runSteps fails if a step loses, duplicates or fails a record.
func (b *bench) runSteps(ctx context.Context, c cluster, t trial, live *stream) (found searchResult, err error) {
	c.profiled = nil
	overloaded := false
	found.bracket, err = searchRate(t.scenario.rate, func(rate int) (bool, error) {
		t.scenario.rate = rate
		// A failing step ends within a moment. Without time to recover, one overload would fail every lower rate in turn.
		if overloaded {
			if _, err := live.run(ctx, rate, t.scenario.duration); err != nil {
				return false, fmt.Errorf("recovering at %s records/s: %w", thousands(rate), err)
			}
		}
		live.maxP99 = p99Limit
		r, err := b.observe(ctx, c, t, live, "")
		live.maxP99 = 0
		if err == nil {
			err = live.verify(ctx)
		}
		if err != nil {
			return false, fmt.Errorf("at %s records/s: %w", thousands(rate), err)
		}
		passed := r.p99 < p99Limit
		overloaded = !passed
		verdict := "fails"
		if passed {
			verdict, found.best = "passes", r
		}
		fmt.Fprintf(os.Stderr, "  %s records/s %s: p50 %s, p99 %s ms over %s records; machine CPU %.0f %%\n",
			thousands(rate), verdict, millis(r.p50), millis(r.p99), thousands(r.records), 100*r.utilisation)
		return passed, nil
	})
	return found, err
}

// median returns the round with the median rate; of two in the middle, the lower. ok is false if there was none.
func (all searchResults) median(cell searchCell) (r searchResult, ok bool) {
	rounds := slices.SortedFunc(slices.Values(all[cell]), func(a, b searchResult) int { return cmp.Compare(a.passed, b.passed) })
	if len(rounds) == 0 {
		return searchResult{}, false
	}
	return rounds[(len(rounds)-1)/2], true
}

// printHighestRate writes a Markdown table with a row for each scenario and system.
func printHighestRate(w io.Writer, p plan, results searchResults) error {
	table := [][]string{{"p99 under " + axisLabel(p99Limit), "system", "highest records/s", "fails at", "to Kafka", "to baseline",
		"p50 / p99", "broker CPU per record", "machine CPU"}}
	for _, s := range p.scenarios {
		for _, who := range p.subjects() {
			row := append([]string{s.title, who.String()}, results.formatCells(searchCell{s, who})...)
			table = append(table, append(row, slices.Repeat([]string{"-"}, len(table[0])-len(row))...))
		}
	}
	return printMarkdown(w, table)
}

// formatCells returns the figures of a row, as far as there are any.
func (all searchResults) formatCells(cell searchCell) []string {
	r, ok := all.median(cell)
	if !ok {
		return []string{notMeasured}
	}
	if r.passed == 0 {
		return []string{"none", thousands(r.failed)}
	}
	failed := "not reached"
	if r.failed > 0 {
		failed = thousands(r.failed)
	}
	isBaseline := func(s subject) bool { return s.baseline && s.rule == cell.subject.rule }
	best := r.best
	return []string{thousands(r.passed), failed, all.formatRatio(cell, subject.isKafka), all.formatRatio(cell, isBaseline),
		fmt.Sprintf("%s / %s ms", millis(best.p50), millis(best.p99)),
		fmt.Sprintf("%.0f µs", best.cpu.Seconds()*1e6/float64(best.records)), fmt.Sprintf("%.0f %%", 100*best.utilisation)}
}

// formatRatio divides the rate of a cell by that of a reference system in the same scenario.
func (all searchResults) formatRatio(cell searchCell, isReference func(subject) bool) string {
	r, _ := all.median(cell)
	for other := range all {
		reference, _ := all.median(other)
		if other != cell && other.scenario == cell.scenario && isReference(other.subject) && reference.passed > 0 {
			return fmt.Sprintf("%.2f", float64(r.passed)/float64(reference.passed))
		}
	}
	return "-"
}
