// Command franztests runs franz-go's own tests of consumer groups, share groups and transactions against three nodes. With -kill-every it
// also kills one node after another, and starts it again. A test that is skipped counts as failed, and so does a run without tests.
//
// The tests are those of the version in go.mod. They create their topics with the settings that a user gets by default.
package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"cordwood/integration/systems"
)

type options struct {
	binary, kafka, tests, run, skip string
	records                         int
	killEvery, limit                time.Duration
}

func main() {
	var opt options
	flag.StringVar(&opt.binary, "binary", "../../bin/cordwood", "path of the cordwood binary")
	flag.StringVar(&opt.kafka, "kafka", "", "path of the script that runs a real Kafka, to test that instead")
	flag.StringVar(&opt.tests, "tests", "", "path of the compiled tests of franz-go's package kgo")
	flag.StringVar(&opt.run, "run", "^(TestGroupETL|TestTxnEtl|TestGroupSimple|TestConsumeRegex|Test848.*|TestShareGroup.*)$",
		"tests to run")
	flag.StringVar(&opt.skip, "skip", "", "tests to leave out")
	flag.IntVar(&opt.records, "records", 100_000, "records that each group reads")
	flag.DurationVar(&opt.killEvery, "kill-every", 0, "time between two kills of a node; 0: none")
	flag.DurationVar(&opt.limit, "limit", 15*time.Minute, "time limit")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := opt.test(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "franztests:", err)
		os.Exit(1)
	}
}

func (opt options) test(ctx context.Context) (err error) {
	dir, err := os.MkdirTemp("", "cordwood-franztests-")
	if err != nil {
		return err
	}
	defer func() {
		if err == nil {
			err = os.RemoveAll(dir)
		} else {
			fmt.Fprintln(os.Stderr, "kept the logs in", dir)
		}
	}()
	var n systems.System = &systems.Cordwood{Binary: opt.binary, Dir: filepath.Join(dir, "cordwood")}
	if opt.kafka != "" {
		n = &systems.Kafka{Script: opt.kafka, Dir: filepath.Join(dir, "kafka")}
	}
	defer func() { err = errors.Join(err, n.Stop()) }()
	if _, err := n.Start(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, opt.limit)
	defer cancel()
	kills := make(chan killed, 1)
	done, finish := context.WithCancel(ctx)
	go func() { kills <- opt.kill(done, n) }()
	result, err := opt.runAll(ctx, n.Seeds(), dir)
	finish()
	k := <-kills
	fmt.Printf("%d passed, %d failed, %d skipped; nodes were killed %d times\n", result.passed, result.failed, result.skipped, k.times)
	if err == nil && (result.passed == 0 || result.failed+result.skipped > 0) {
		err = errors.New("not every test passed")
	}
	return errors.Join(err, k.err)
}

type killed struct {
	times int
	err   error
}

// kill kills the nodes in turns until ctx ends. Each one runs again, and is ready, before the next one is killed.
func (opt options) kill(ctx context.Context, n systems.System) (k killed) {
	if opt.killEvery == 0 {
		return k
	}
	tick := time.NewTicker(opt.killEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return k
		case <-tick.C:
		}
		id := int32(1 + k.times%3)
		fmt.Printf("%s killing node %d\n", time.Now().Format(time.TimeOnly), id)
		k.times++
		if k.err = errors.Join(n.Kill(id), n.Revive(ctx, id)); k.err != nil {
			if ctx.Err() != nil {
				k.err = nil
			}
			return k
		}
	}
}

// result counts tests, without those that only have other tests in them.
type result struct{ passed, failed, skipped int }

var verdict = regexp.MustCompile(`^ *--- (PASS|FAIL|SKIP): (\S+) `)

// racy is a test that fails now and then without a fault of the nodes: it reads until records of two topics have come, and misses one of
// them if the other was __consumer_offsets. It has several attempts.
const (
	racy     = "Test848RegexBrokerResolves"
	attempts = 5
)

// runAll runs the tests, first those that must pass at once.
func (opt options) runAll(ctx context.Context, seeds []string, dir string) (result, error) {
	all := opt
	all.skip = strings.TrimPrefix(opt.skip+"|^"+racy+"$", "|")
	r, err := all.runTests(ctx, seeds, filepath.Join(dir, "tests.log"))
	if wanted, bad := regexp.MatchString(opt.run, racy); err != nil || bad != nil || !wanted {
		return r, errors.Join(err, bad)
	}
	opt.run = "^" + racy + "$"
	var last result
	for i := range attempts {
		if last, err = opt.runTests(ctx, seeds, filepath.Join(dir, fmt.Sprintf("%s-%d.log", racy, i+1))); err == nil {
			break
		}
	}
	return result{r.passed + last.passed, r.failed + last.failed, r.skipped + last.skipped}, err
}

// runTests runs the compiled tests. Everything they print goes to a file, and their results to standard output.
func (opt options) runTests(ctx context.Context, seeds []string, log string) (r result, err error) {
	file, err := os.Create(log)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	args := []string{"-test.v", "-test.run", opt.run, "-test.timeout", opt.limit.String()}
	if opt.skip != "" {
		args = append(args, "-test.skip", opt.skip)
	}
	cmd := exec.CommandContext(ctx, opt.tests, args...)
	cmd.Dir = filepath.Dir(log)
	cmd.Env = append(os.Environ(), "KGO_SEEDS="+strings.Join(seeds, ","), "KGO_TEST_RF=3", "KGO_TEST_RECORDS="+strconv.Itoa(opt.records))
	out, err := cmd.StdoutPipe()
	if err != nil {
		return r, err
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		return r, err
	}
	lines := bufio.NewReader(out)
	for {
		line, err := lines.ReadString('\n')
		if _, err := file.WriteString(line); err != nil {
			return r, errors.Join(err, cmd.Process.Kill(), cmd.Wait())
		}
		if m := verdict.FindStringSubmatch(line); m != nil {
			fmt.Print(line)
			r.add(m[1])
		} else if strings.Contains(line, "sendErr") || strings.HasPrefix(line, "panic: ") {
			fmt.Print(line)
		}
		if err != nil {
			break
		}
	}
	if err := cmd.Wait(); err != nil {
		return r, fmt.Errorf("the tests ended with %w", err)
	}
	return r, nil
}

func (r *result) add(verdict string) {
	switch verdict {
	case "PASS":
		r.passed++
	case "FAIL":
		r.failed++
	case "SKIP":
		r.skipped++
	}
}
