package nemesis

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"cordwood/integration/harness"
	"cordwood/integration/internal/fakes3"
	"cordwood/logstore/vfs"
)

// stopTimeout bounds a clean stop.
const stopTimeout = 30 * time.Second

// Processes implements Cluster for the child processes of a harness.Cluster.
type Processes struct {
	c         *harness.Cluster
	recovery  Whole
	endpoints map[int]*fakes3.Endpoint // of the object store, by node; nil without one
}

var (
	_ Cluster      = (*Processes)(nil)
	_ Edges        = (*harness.Edges)(nil)
	_ Disks        = disks{}
	_ Clocks       = clockSetter{}
	_ clocked      = (*Processes)(nil)
	_ firewalled   = (*Processes)(nil)
	_ exitReporter = (*Processes)(nil)
	_ rebooter     = (*Processes)(nil)
)

// NewProcesses returns the Cluster for nodes of the harness.
func NewProcesses(c *harness.Cluster) *Processes { return &Processes{c: c} }

// Nodes implements Cluster.
func (p *Processes) Nodes() (ids []int) {
	for _, n := range p.c.Nodes {
		ids = append(ids, n.ID)
	}
	return ids
}

func (p *Processes) node(id int) (*harness.Node, error) {
	if n := p.c.Node(id); n != nil {
		return n, nil
	}
	return nil, fmt.Errorf("there is no node %d", id)
}

// Running implements Cluster.
func (p *Processes) Running(id int) bool {
	n := p.c.Node(id)
	return n != nil && n.Running()
}

// Kill implements Cluster.
func (p *Processes) Kill(_ context.Context, id int) error {
	n, err := p.node(id)
	if err != nil {
		return err
	}
	return n.Kill()
}

// Start implements Cluster.
func (p *Processes) Start(_ context.Context, id int) error {
	n, err := p.node(id)
	if err != nil {
		return err
	}
	return n.Start()
}

// Stop implements Cluster.
func (p *Processes) Stop(ctx context.Context, id int) error {
	n, err := p.node(id)
	if err != nil {
		return err
	}
	limit := stopTimeout
	if d, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(d))
	}
	return n.Stop(limit)
}

// reboot implements rebooter.
func (p *Processes) reboot(ctx context.Context, id int) error {
	if err := p.Stop(ctx, id); err != nil {
		return err
	}
	n := p.c.Node(id)
	code, err := n.Wait(ctx)
	if err != nil {
		return err
	}
	if code != 0 {
		return fmt.Errorf("node %d stopped with exit code %d", id, code)
	}
	return n.Reboot()
}

// failStart implements rebooter.
func (p *Processes) failStart(ctx context.Context, id int) error {
	n, err := p.node(id)
	if err != nil {
		return err
	}
	taken, err := net.Listen("tcp", n.HTTP)
	if err != nil {
		return err
	}
	if err = n.Start(); err == nil {
		_, err = n.Wait(ctx)
	}
	if err != nil {
		err = errors.Join(err, n.Kill()) // healing must not take this process for one that will serve
	}
	return errors.Join(err, taken.Close())
}

// Pause implements Cluster.
func (p *Processes) Pause(_ context.Context, id int) error {
	n, err := p.node(id)
	if err != nil {
		return err
	}
	return n.Pause()
}

// Resume implements Cluster.
func (p *Processes) Resume(_ context.Context, id int) error {
	n, err := p.node(id)
	if err != nil {
		return err
	}
	return n.Resume()
}

// WaitReady implements Cluster.
func (p *Processes) WaitReady(ctx context.Context, id int) error {
	n, err := p.node(id)
	if err != nil {
		return err
	}
	return n.WaitReady(ctx)
}

// View implements Cluster.
func (p *Processes) View(ctx context.Context) (View, error) {
	return ViewOf(ctx, addresses(p.c.Answering()))
}

// Settled implements Cluster.
func (p *Processes) Settled(ctx context.Context) error {
	return p.recovery.Settled(ctx, addresses(p.c.Nodes))
}

func addresses(nodes []*harness.Node) (out []Address) {
	for _, n := range nodes {
		out = append(out, Address{n.ID, n.External})
	}
	return out
}

// Edges implements Cluster.
func (p *Processes) Edges() Edges {
	if p.c.Edges == nil {
		return nil
	}
	return p.c.Edges
}

// Firewall returns what blocks the ports between the nodes, or nil without proxies.
func (p *Processes) Firewall() Firewall {
	if p.c.Edges == nil {
		return nil
	}
	return p.c.Edges
}

// Disks implements Cluster.
func (p *Processes) Disks() Disks {
	if !p.c.Dev {
		return nil
	}
	return disks{p}
}

// Refusal returns the last lines of a node's log, and whether they show a crash.
func (p *Processes) Refusal(id int) (logTail string, crashed bool) {
	n := p.c.Node(id)
	if n == nil {
		return "", false
	}
	logTail = n.LogTail(60)
	return logTail, Crashed(logTail)
}

// Crashed reports whether the last lines of a node's log show a crash.
func Crashed(logTail string) bool {
	// Go's runtime begins a line with "fatal error". A node that stops in order, as after an earlier disk fault, has it inside a log message.
	for _, mark := range []string{"panic: ", "\nfatal error: ", "unexpected fault address", "SIGBUS", "SIGSEGV"} {
		if strings.Contains("\n"+logTail, mark) {
			return true
		}
	}
	return false
}

// Clocks returns what sets the nodes' clocks, or nil without dev_mode.
func (p *Processes) Clocks() Clocks {
	if !p.c.Dev {
		return nil
	}
	return clockSetter{p}
}

// Changes implements Cluster.
func (p *Processes) Changes() Changes {
	return Ask{Seeds: func() (seeds []string) {
		for _, n := range p.c.Answering() {
			seeds = append(seeds, n.External)
		}
		if len(seeds) == 0 {
			return p.c.Bootstrap()
		}
		return seeds
	}}
}

type disks struct{ p *Processes }

// LosePower implements Disks.
func (d disks) LosePower(_ context.Context, id int, mode vfs.CrashMode, seed uint64) (string, error) {
	n, err := d.p.node(id)
	if err != nil {
		return "", err
	}
	lost, err := n.LosePower(mode, seed)
	if err != nil {
		return "", err
	}
	return Lost(id, lost), nil
}

// Lost describes what a node lost in a power cut.
func Lost(id int, d vfs.Dropped) string {
	bytes, sectors := int64(0), 0
	for _, c := range d.Cut {
		bytes, sectors = bytes+c.From-c.To, sectors+c.Holes
	}
	return fmt.Sprintf("node %d lost %d bytes at the ends of %d files, %d sectors within them and %d changes of directories",
		id, bytes, len(d.Cut), sectors, len(d.Undone))
}

// SetRules implements Disks.
func (d disks) SetRules(_ context.Context, id int, rules ...vfs.Rule) error {
	n, err := d.p.node(id)
	if err != nil {
		return err
	}
	return n.SetRules(rules...)
}

// DataDir implements Disks.
func (d disks) DataDir(id int) string {
	if n := d.p.c.Node(id); n != nil {
		return n.DataDir()
	}
	return ""
}

// Wipe implements Disks.
func (d disks) Wipe(_ context.Context, id int) error {
	n, err := d.p.node(id)
	if err != nil {
		return err
	}
	return n.Wipe()
}

type clockSetter struct{ p *Processes }

// SetOffset implements Clocks.
func (c clockSetter) SetOffset(_ context.Context, id int, d time.Duration) error {
	n, err := c.p.node(id)
	if err != nil {
		return err
	}
	return n.SetClock(d)
}
