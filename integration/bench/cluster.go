package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"cordwood/integration/harness"
	"cordwood/integration/internal/proc"
	"cordwood/integration/load"
)

// start runs a new cluster as users run it, with extra settings of the section "cluster". It returns the time until all nodes were
// ready.
func (b *bench) start(ctx context.Context, name string, nodes int, settings ...string) (*harness.Cluster, time.Duration, error) {
	return b.startWith(ctx, name, harness.Options{Nodes: nodes, ClusterSettings: settings})
}

// startWith is start with other options.
func (b *bench) startWith(ctx context.Context, name string, opt harness.Options) (*harness.Cluster, time.Duration, error) {
	opt.Binary, opt.Dir, opt.Production, opt.Pprof = b.binary, filepath.Join(b.dir, name), true, opt.Pprof || b.pprof
	c, err := harness.New(opt)
	if err != nil {
		return nil, 0, err
	}
	began := time.Now()
	if err = c.Start(); err == nil {
		err = c.WaitReady(ctx, time.Minute)
	}
	if err != nil {
		return nil, 0, errors.Join(err, c.Close())
	}
	took := time.Since(began)
	if b.pprof {
		for _, n := range c.Nodes {
			fmt.Printf("node %d: http://%s/debug/pprof pid %d\n", n.ID, n.HTTP, n.Pid())
		}
	}
	return c, took, nil
}

// end stops a cluster and removes its files, which also frees the page cache for the next measurement.
func (b *bench) end(c *harness.Cluster) {
	if err := errors.Join(c.Close(), os.RemoveAll(filepath.Dir(c.Nodes[0].Dir))); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
	}
}

func pids(c *harness.Cluster) []int {
	var p []int
	for _, n := range c.Nodes {
		p = append(p, n.Pid())
	}
	return p
}

// cost is what a cluster has used.
type cost struct {
	cpu     time.Duration
	mallocs float64
}

// spent returns what all nodes have used so far.
func spent(ctx context.Context, c *harness.Cluster) (cost, error) {
	cpu, err := load.CPU(pids(c)...)
	if err != nil {
		return cost{}, err
	}
	sum := cost{cpu: cpu}
	for _, n := range c.Nodes {
		m, err := metric(ctx, n, "go_memstats_mallocs_total")
		if err != nil {
			return cost{}, err
		}
		sum.mallocs += m
	}
	return sum, nil
}

// metric returns one series of a node, which must have it.
func metric(ctx context.Context, n *harness.Node, series string) (float64, error) {
	v, ok, err := n.Metric(ctx, series)
	if err == nil && !ok {
		err = fmt.Errorf("node %d has no metric %s", n.ID, series)
	}
	return v, err
}

// helperLimit bounds the start and the stop of kfake and of each process of the raw pipeline.
const helperLimit = time.Minute

// stopHelper stops a process that exits at the end of its input.
func stopHelper(p *proc.Process) error {
	_ = p.Stdin.Close() // already closed if it has exited
	return errors.Join(p.Wait(helperLimit), p.Err())
}
