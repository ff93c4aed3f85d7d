// Command tools runs programs of Kafka's ecosystem against three nodes on loopback. Each does something useful with two processes. One of
// them is killed, then a node is killed and started again, and the result is checked. It prints a table, and exits with 1 if a program
// failed or is not installed (unless -skip-absent is given).
//
// There is one file for each program: its row in tools (tool.go), with what it needs of Maven Central or PyPI, and what it does. stage.go
// has the nodes and the processes of one run. Programs that no registry has are played: registry.go, lag.go and consoles.go send their
// requests.
//
// -migrate runs cordwood mirror on the same stage instead: see migrate.go.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
)

type options struct {
	binary, kafka, sources, cache, out string
	only                               *regexp.Regexp
	download, skipAbsent, tier, quorum bool
	migrate                            bool
}

func main() {
	var opt options
	flag.StringVar(&opt.binary, "binary", "bin/cordwood", "path of the cordwood binary")
	flag.StringVar(&opt.kafka, "kafka", "integration/kafka/kafka.sh", "path of the script that runs a real Kafka")
	flag.StringVar(&opt.sources, "sources", "integration/tools", "directory of java/ and python/")
	flag.StringVar(&opt.cache, "cache", "", "directory for downloads (default: cordwood-tools in the user's cache)")
	flag.StringVar(&opt.out, "out", ".cache/tools.md", "file for the table")
	only := flag.String("only", "", "run only programs whose name matches this regular expression (eos: the exactly-once runs)")
	flag.BoolVar(&opt.download, "download", false, "only download the programs")
	flag.BoolVar(&opt.skipAbsent, "skip-absent", false, "do not fail for programs that are not installed")
	flag.BoolVar(&opt.tier, "tier", false, "tier every eligible topic with minimal local retention")
	flag.BoolVar(&opt.quorum, "quorum", false, "make quorum the default commit rule")
	flag.BoolVar(&opt.migrate, "migrate", false, "only migrate the clients of a real Kafka to Cordwood; -only then matches its version")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var err error
	if opt.only, err = regexp.Compile("^(" + *only + ")"); err == nil {
		err = opt.run(ctx)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "tools:", err)
		os.Exit(1)
	}
}

var errMissed = errors.New("not everything passed")

func (opt options) run(ctx context.Context) error {
	for _, path := range []*string{&opt.binary, &opt.kafka, &opt.sources} {
		var err error
		if *path, err = filepath.Abs(*path); err != nil {
			return err
		}
	}
	if opt.cache == "" {
		dir, err := os.UserCacheDir()
		if err != nil {
			return err
		}
		opt.cache = filepath.Join(dir, "cordwood-tools")
	}
	if (opt.tier || opt.quorum) && opt.migrate {
		return errors.New("-tier and -quorum exclude -migrate")
	}
	chosen := opt.choose()
	if len(chosen) == 0 {
		return fmt.Errorf("no program matches %s", opt.only)
	}
	if opt.download {
		var all error
		for _, t := range chosen {
			progress("%s", t.title)
			_, err := t.install(ctx, opt)
			all = errors.Join(all, err)
		}
		return all
	}
	return opt.table(ctx, chosen)
}

// choose returns the programs that -only matches, or the migrations whose version of Kafka it matches.
func (opt options) choose() []tool {
	if opt.migrate {
		return slices.DeleteFunc(slices.Clone(migrations), func(t tool) bool { return !opt.only.MatchString(t.version) })
	}
	return slices.DeleteFunc(slices.Clone(tools), func(t tool) bool { return !opt.only.MatchString(t.id()) })
}

// table runs programs one after another, prints the table and writes it to a file.
func (opt options) table(ctx context.Context, chosen []tool) error {
	dir, err := os.MkdirTemp("", "cordwood-tools-")
	if err != nil {
		return err
	}
	if err := os.Chmod(dir, 0o755); err != nil { // Postgres runs as another user
		return err
	}
	var rows []row
	missed := false
	for _, t := range chosen {
		progress("%s", t.title)
		r := t.do(ctx, opt, dir)
		rows = append(rows, r)
		if r.fault != nil {
			missed = missed || !opt.skipAbsent || !errors.As(r.fault, new(absent))
			progress("  %v", r.fault)
		} else {
			progress("  %s", r.verdict())
		}
		if err := ctx.Err(); err != nil {
			return errors.Join(err, os.RemoveAll(dir))
		}
	}
	if err := os.MkdirAll(filepath.Dir(opt.out), 0o755); err != nil {
		return err
	}
	out, err := os.Create(opt.out)
	if err != nil {
		return err
	}
	writeTable(io.MultiWriter(os.Stdout, out), rows)
	if err := out.Close(); err != nil {
		return err
	}
	if missed {
		return fmt.Errorf("%w: the logs are in %s", errMissed, dir)
	}
	return os.RemoveAll(dir)
}

// progress prints progress on standard error, apart from the table.
func progress(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }
