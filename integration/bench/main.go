// Command bench measures Cordwood against baselines: what the same machine can do at best, measured in the same run. It prints one table.
// Compare the ratios of different runs, not their figures, because machines and their load differ.
//
// Each measurement is a method of bench in a file of its own. It starts the nodes it needs (cluster.go), measures baseline and figure in
// turns, and adds rows to the table (table.go). The load comes from the package load.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"cordwood/integration/load"
)

// bench is one run.
type bench struct {
	binary string
	kfake  string
	dir    string // removed at the end
	bytes  int64  // per measurement of throughput
	rounds int
	count  int // records of the synchronous producer
	pprof  bool
	table  table
}

func main() {
	if len(os.Args) > 3 && os.Args[1] == rawCommand {
		fmt.Fprintln(os.Stderr, "bench:", runRawPipeline(os.Args[2], os.Args[3], os.Args[4:]...))
		os.Exit(1)
	}
	var b bench
	var only string
	var partitions int
	var scale, cold bool
	mb := flag.Int64("mb", 512, "MiB to write for each measurement of throughput")
	flag.StringVar(&b.binary, "binary", "bin/cordwood", "path of the cordwood binary, stripped as in a release")
	flag.StringVar(&b.kfake, "kfake", ".cache/kfake", "path of the kfake binary, built from integration/clients/kfake")
	flag.StringVar(&b.dir, "dir", "", "directory for data and for the baselines of the disk (default: the system's temporary directory)")
	flag.IntVar(&b.rounds, "rounds", 3, "how often to measure; the table shows the median ratio")
	flag.IntVar(&b.count, "count", 5000, "records that the synchronous producer sends")
	flag.BoolVar(&b.pprof, "pprof", false, "serve /debug/pprof on the nodes")
	flag.StringVar(&only, "only", "", "measurements to run, separated by commas: append, fsync, fetch, one, three, bare, sync, "+
		"idle, rules, ack, failover, thousand, commits, members, groups, grow, compact, beside, secured, quota, backup, sim (default: all)")
	flag.BoolVar(&scale, "scale", false, "measure a cluster with many partitions instead")
	flag.IntVar(&partitions, "partitions", 0, "number of partitions for -scale (default: 10,000, then 100,000)")
	flag.BoolVar(&cold, "cold", false, "don't fill the page cache first: quicker, but on a virtual machine the throughput is too low")
	flag.Parse()
	b.bytes = *mb << 20
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := b.run(ctx, only, scale, cold, partitions)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func (b *bench) run(ctx context.Context, only string, scale, cold bool, partitions int) (err error) {
	if b.dir, err = os.MkdirTemp(b.dir, "cordwood-bench-"); err != nil {
		return err
	}
	defer func() {
		if rerr := os.RemoveAll(b.dir); err == nil {
			err = rerr
		}
	}()
	if scale {
		if err := b.scales(ctx, partitions); err != nil {
			_ = b.table.print(os.Stdout) // print the earlier measurements
			return fmt.Errorf("scale: %w", err)
		}
		return b.table.print(os.Stdout)
	}
	if !cold {
		fmt.Fprintln(os.Stderr, "filling the page cache")
		if err := load.WarmMemory(b.dir); err != nil {
			return err
		}
	}
	parts := []struct {
		name string
		do   func(context.Context) error
	}{
		{"append", b.append}, {"fsync", b.fsync}, {"fetch", b.fetch}, {"one", b.one}, {"three", b.three}, {"bare", b.bare},
		{"sync", b.synchronous}, {"idle", b.idle}, {"rules", b.rules}, {"ack", b.ack}, {"failover", b.failover},
		{"thousand", b.thousand}, {"commits", b.commits}, {"members", b.members}, {"groups", b.groups}, {"grow", b.grow},
		{"compact", b.compact}, {"beside", b.latencyDuringCompaction}, {"secured", b.secured}, {"quota", b.quota},
		{"backup", b.backup}, {"sim", b.sim},
	}
	for _, p := range parts {
		if only != "" && !strings.Contains(","+only+",", ","+p.name+",") {
			continue
		}
		fmt.Fprintln(os.Stderr, "measuring", p.name)
		if err := p.do(ctx); err != nil {
			_ = b.table.print(os.Stdout) // print the earlier measurements
			return fmt.Errorf("%s: %w", p.name, err)
		}
	}
	return b.table.print(os.Stdout)
}
