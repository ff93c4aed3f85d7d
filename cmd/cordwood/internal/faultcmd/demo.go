package faultcmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/integration/harness"
	"cordwood/integration/lab"
	"cordwood/integration/torture/workload"
	"cordwood/transport/client"
)

const (
	demoTopic   = "demo"
	demoRecords = 2000
	demoRate    = 1000             // records per second
	demoWait    = 15 * time.Second // for a response, a leader or a node
)

// demoSettings enable automatic topic creation and disable the initial rebalance delay, so that a first client works at once.
const demoSettings = `topics: { auto_create: true }
groups: { initial_rebalance_delay: 0s }`

// demoPorts are the clients' ports of the first three nodes: those of DefaultBrokers. Free ones are taken instead when any of them is
// in use.
var demoPorts = []int{19092, 29092, 31092}

// NewDemoCommand returns the demo command.
func NewDemoCommand(a *cli.App) *cobra.Command {
	var o demoOptions
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Start three nodes, kill the leader under load and check that nothing acknowledged was lost",
		Long: `Start nodes as child processes on loopback, with data in a temporary directory. Write with acks=all, kill the leader
with SIGKILL half way, write on, and verify. On a terminal the nodes then keep running for your programs, with a small prompt
to break things. With --stay they keep running without a terminal, until SIGINT or SIGTERM.

Exit codes as of verify: 0, 20 when an acknowledged record is missing, 21 when one is duplicated or out of order.`,
		Args: cli.Takes(0, 0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, stop := cancelOnHangup(cmd.Context())
			defer stop()
			return runDemo(ctx, a, o)
		},
	}
	cmd.Flags().IntVar(&o.nodes, "nodes", 3, "Number of nodes, 3 to 9")
	cmd.Flags().BoolVar(&o.keep, "keep", false, "Keep the data directory")
	cmd.Flags().BoolVar(&o.stay, "stay", false, "Keep the nodes running until SIGINT or SIGTERM, without a prompt")
	cmd.Flags().StringVar(&o.chart, "svg", "", "Run both commit rules for ten seconds and chart them in this file (and a dark version)")
	return cmd
}

type demoOptions struct {
	nodes      int
	keep, stay bool
	chart      string // --svg
}

// demo is one run: the nodes, and where its progress is printed.
type demo struct {
	out     io.Writer
	binary  string
	cluster *harness.Cluster
}

func runDemo(ctx context.Context, a *cli.App, o demoOptions) (err error) {
	out := a.Out
	if o.nodes < 3 || o.nodes > 9 {
		return cli.Usage(fmt.Sprintf("--nodes %d: a demo takes 3 to 9 nodes", o.nodes))
	}
	if o.stay && o.chart != "" {
		return cli.Usage("--svg ends by itself: leave out --stay")
	}
	binary, err := os.Executable()
	if err != nil {
		return err
	}
	clearStale(a, os.TempDir())
	dir, remove, err := makeDemoDir(os.TempDir(), o.keep)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, remove()) }()
	stays := o.stay || cli.Terminal(a.In) && o.chart == ""
	// The lab needs dev_mode for disk faults and console changes.
	opt := harness.Options{Binary: binary, Nodes: o.nodes, Dir: dir, Settings: demoSettings, Production: !stays}
	if stays && harness.HasEdges() {
		opt.Edges = &harness.EdgeOptions{} // lets the lab partition the network
	}
	if harness.PortsFree(demoPorts...) {
		opt.External = demoPorts
	}
	c, err := harness.New(opt)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	cleanupNote := "removed on exit; --keep keeps it"
	if o.keep {
		cleanupNote = "kept"
	}
	fmt.Fprintf(out, "cordwood demo: %d nodes on loopback, data in %s (%s)\n", o.nodes, dir, cleanupNote)
	fmt.Fprintf(out, "  kafka   %s\n", strings.Join(c.Bootstrap(), ", "))
	d := &demo{out: out, binary: binary, cluster: c}
	began := time.Now()
	if err := c.Start(); err != nil {
		return err
	}
	if err := c.WaitReady(ctx, 30*time.Second); err != nil {
		return err
	}
	admin, err := client.Connect(ctx, client.Options{Seeds: c.Bootstrap(), Timeout: demoWait})
	if err != nil {
		return err
	}
	defer admin.Close()
	if err := readyForGroups(ctx, admin); err != nil {
		return err
	}
	fmt.Fprintf(out, "  ready   after %.1f s\n", time.Since(began).Seconds())
	if o.chart != "" {
		return d.chart(ctx, dir, o.chart)
	}
	verdict := d.kill(ctx, admin, dir)
	if verdict != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if !stays || o.stay && verdict != nil {
		return verdict
	}
	return errors.Join(verdict, d.stay(ctx, admin, a.In, dir, !o.stay))
}

// kill writes, kills the leader half way, writes on and verifies. The error carries verify's exit code.
func (d *demo) kill(ctx context.Context, c *client.Client, dir string) error {
	before, err := d.createTopic(ctx, c)
	if err != nil {
		return err
	}
	acked := filepath.Join(dir, "acked")
	w, err := workload.StartWriter(workload.WriterOptions{
		Seeds: d.cluster.Bootstrap(), Topic: demoTopic, Tag: "demo", File: acked, Rate: demoRate, Size: 200,
	})
	if err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	killed, err := d.killLeader(limited, c, w, int(before.Leader))
	if err != nil {
		return errors.Join(err, w.Stop(time.Second))
	}
	gap := w.LongestGap(killed)
	if err := w.Stop(30 * time.Second); err != nil {
		return err
	}
	fmt.Fprintf(d.out, "longest time without an acknowledgement: %d ms\n", gap.Milliseconds())
	if failed := w.Errors(); len(failed) > 0 {
		return fmt.Errorf("%d records failed, the first with: %w", len(failed), failed[0])
	}
	return d.verify(limited, demoTopic, acked)
}

// createTopic returns the demo's partition once it has a leader.
func (d *demo) createTopic(ctx context.Context, c *client.Client) (*client.Partition, error) {
	created, err := c.CreateTopics(ctx, []client.NewTopic{{Name: demoTopic, Partitions: 1, Replication: 3}}, client.ChangeOptions{})
	for _, t := range created {
		err = t.Err
	}
	if err != nil {
		return nil, fmt.Errorf("create topic %s: %w", demoTopic, err)
	}
	p, err := demoLeader(ctx, c)
	if err != nil {
		return nil, err
	}
	fmt.Fprintf(d.out, "topic %s: 1 partition, 3 replicas, min.insync.replicas 2; node %d leads in epoch %d\n",
		demoTopic, p.Leader, p.LeaderEpoch)
	return p, nil
}

// killLeader kills a node after half of the records, and waits for the other half. It returns when the node was killed.
func (d *demo) killLeader(ctx context.Context, c *client.Client, w *workload.Writer, id int) (killed time.Time, err error) {
	if err := w.WaitAcked(ctx, demoRecords/2); err != nil {
		return killed, err
	}
	written, killed := w.Acked(), time.Now()
	if err := d.cluster.Node(id).Kill(); err != nil {
		return killed, err
	}
	fmt.Fprintf(d.out, "killed the leader, node %d, with SIGKILL after %d acknowledged records\n", id, written)
	if err := w.WaitAcked(ctx, demoRecords/2); err != nil {
		return killed, err
	}
	after, err := demoLeader(ctx, c)
	if err != nil {
		return killed, err
	}
	fmt.Fprintf(d.out, "node %d leads in epoch %d\n", after.Leader, after.LeaderEpoch)
	return killed, nil
}

// demoLeader waits until the demo's partition has a leader.
func demoLeader(ctx context.Context, c *client.Client) (*client.Partition, error) {
	ctx, cancel := context.WithTimeout(ctx, demoWait)
	defer cancel()
	for {
		p, err := c.Partition(ctx, demoTopic, 0)
		if err == nil && p.Leader >= 0 {
			return p, nil
		}
		if !client.Pause(ctx, cli.PollInterval) {
			return nil, fmt.Errorf("no leader of %s/0: %w", demoTopic, errors.Join(ctx.Err(), err))
		}
	}
}

// command returns a cordwood command that targets the demo's nodes, regardless of the user's profile.
func (d *demo) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, d.binary, append([]string{"--profile=", "-b", strings.Join(d.cluster.Bootstrap(), ",")}, args...)...)
	cmd.Env = harness.Environment()
	return cmd
}

// verify runs the product's own verify on what was acknowledged.
func (d *demo) verify(ctx context.Context, topic, acked string) error {
	cmd := d.command(ctx, "verify", topic, acked)
	cmd.Stdout = d.out
	cmd.Stderr = os.Stderr
	err := harness.Run(cmd)
	var ended *exec.ExitError
	if errors.As(err, &ended) {
		return cli.Exit(ended.ExitCode())
	}
	return err
}

const demoCommands = "kill N, start N, pause N, resume N, cut N, connect N, slow N, faster N, fill N, empty N, corrupt N, status, quit"

// prompt reads fault injection commands until the input ends.
func (d *demo) prompt(ctx context.Context, in io.Reader, l *lab.Lab) {
	fmt.Fprintln(d.out, "all nodes run, for your programs too. Type: "+demoCommands)
	lines := make(chan string)
	go func() { // ends with the input, or with the process
		defer close(lines)
		s := bufio.NewScanner(in)
		for s.Scan() {
			select {
			case lines <- s.Text():
			case <-ctx.Done():
				return
			}
		}
	}()
	for {
		fmt.Fprint(d.out, "demo> ")
		select {
		case <-ctx.Done():
			fmt.Fprintln(d.out)
			return
		case line, ok := <-lines:
			if !ok || !d.do(ctx, l, strings.Fields(line)) {
				fmt.Fprintln(d.out)
				return
			}
		}
	}
}

// do executes one line; false means quit.
func (d *demo) do(ctx context.Context, l *lab.Lab, words []string) bool {
	if len(words) == 0 {
		return true
	}
	switch words[0] {
	case "quit", "exit":
		return false
	case "status":
		cmd := d.command(ctx, "cluster", "info")
		cmd.Stdout, cmd.Stderr = d.out, d.out
		_ = harness.Run(cmd) // it prints its own errors
		return true
	}
	is, ok := lab.Acts[words[0]]
	corrupts := words[0] == "corrupt"
	known := ok || corrupts
	if !known || len(words) != 2 {
		fmt.Fprintln(d.out, demoCommands)
		return true
	}
	id, err := strconv.Atoi(words[1])
	if err != nil {
		fmt.Fprintf(d.out, "there is no node %s; nodes are 1 to %d\n", words[1], len(d.cluster.Nodes))
		return true
	}
	if corrupts {
		if err := l.Corrupt(ctx, id); err != nil {
			fmt.Fprintln(d.out, err)
		} else {
			fmt.Fprintf(d.out, "flipped a bit on the disk of node %d; a scrub found it, and the node repaired the record\n", id)
		}
		return true
	}
	if err := l.Make(id, is); err != nil {
		fmt.Fprintln(d.out, err)
	}
	return true
}
