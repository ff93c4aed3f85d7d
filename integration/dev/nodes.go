package dev

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"cordwood/integration/harness"
	"cordwood/integration/torture/nemesis"
	"cordwood/transport/client"
)

var errAllDown = errors.New("every node is down")

// outage is a fault that keeps a node killed, paused or isolated.
type outage struct {
	fault  *fault
	verb   string
	healed chan struct{} // closed when it has ended
}

// healthyAddresses returns the nodes' own listeners, except those of nodes that are down or isolated.
func (c *Cluster) healthyAddresses() (addresses []string) {
	answering := c.nodes.Answering()
	c.outageMu.Lock()
	defer c.outageMu.Unlock()
	for _, n := range answering {
		if c.outages[n.ID] == nil {
			addresses = append(addresses, n.External)
		}
	}
	return addresses
}

// findNode returns the node that has the role that a fault names.
func (c *Cluster) findNode(ctx context.Context, admin *client.Client, f *fault) (id int, role string, err error) {
	switch {
	case f.target == onCoordinator && f.Group != "":
		id, err = findCoordinator(ctx, admin, groupKey, f.Group)
		return id, fmt.Sprintf("coordinator of group %q", f.Group), err
	case f.target == onCoordinator:
		id, err = findCoordinator(ctx, admin, transactionKey, f.TransactionalID)
		return id, fmt.Sprintf("coordinator of transactional id %q", f.TransactionalID), err
	}
	view, err := nemesis.NewProcesses(c.nodes).View(ctx)
	if err != nil {
		return 0, "", err
	}
	partition := *cmp.Or(f.Partition, new(int32))
	i := slices.IndexFunc(view.Partitions, func(p nemesis.Partition) bool { return p.Topic == f.Topic && p.ID == partition })
	if i < 0 {
		return 0, "", fmt.Errorf("partition %d of topic %q does not exist", partition, f.Topic)
	}
	return view.Partitions[i].Leader, fmt.Sprintf("leader of %s/%d", f.Topic, partition), nil
}

// breakNode kills, pauses or isolates a node until the fault's downtime is over or the fault is cleared.
func (c *Cluster) breakNode(ctx context.Context, admin *client.Client, f *fault) error {
	id, role, err := c.findNode(ctx, admin, f)
	if err != nil {
		return err
	}
	n := c.nodes.Node(id)
	if n == nil {
		return fmt.Errorf("there is no %s at the moment", role)
	}
	o := &outage{fault: f, healed: make(chan struct{})}
	o.verb, _, _ = strings.Cut(f.Action, "-")
	if err := c.beginOutage(n, o); err != nil {
		return fmt.Errorf("node %d, the %s: %w", id, role, err)
	}
	c.event("%s node %d, the %s, for %v", o.verb, id, role, f.downtime)
	c.spawn(func() {
		defer close(o.healed)
		select {
		case <-time.After(f.downtime):
		case <-f.cleared:
		case <-c.ctx.Done():
			return
		}
		if err := c.endOutage(n, o); err != nil {
			c.fail(fmt.Errorf("heal node %d: %w", id, err))
			return
		}
		c.event("healed node %d", id)
	})
	return nil
}

func (c *Cluster) beginOutage(n *harness.Node, o *outage) (err error) {
	c.outageMu.Lock()
	defer c.outageMu.Unlock()
	if other := c.outages[n.ID]; other != nil {
		return fmt.Errorf("fault %d keeps it down already", other.fault.id)
	}
	switch o.verb {
	case verbKill:
		err = n.Kill()
	case verbPause:
		err = n.Pause()
	case verbIsolate:
		err = c.nodes.ForEachLink(n.ID, c.nodes.Edges.Cut)
	}
	if err != nil {
		return errors.Join(err, c.nodes.Heal(n))
	}
	c.outages[n.ID] = o
	c.faults.update(func() { o.fault.node, o.fault.nodesDown = n.ID, o.fault.nodesDown+1 })
	return nil
}

func (c *Cluster) endOutage(n *harness.Node, o *outage) error {
	c.outageMu.Lock()
	defer c.outageMu.Unlock()
	delete(c.outages, n.ID)
	c.faults.update(func() { o.fault.nodesDown-- })
	err := c.nodes.Heal(n)
	for id, other := range c.outages {
		if other.verb == verbIsolate { // Heal has mended its links to n
			err = errors.Join(err, c.nodes.ForEachLink(id, c.nodes.Edges.Cut))
		}
	}
	return err
}

// clear removes faults and heals their nodes. If no other fault keeps a node down, it waits until all replicas are in sync again, so
// that the next test starts with an intact cluster.
func (c *Cluster) clear(ctx context.Context, faults []*fault) error {
	ctx, cancel := context.WithTimeout(ctx, actionTimeout)
	defer cancel()
	c.faults.remove(faults...)
	var ending []*outage
	c.outageMu.Lock()
	for _, o := range c.outages {
		if slices.Contains(faults, o.fault) {
			ending = append(ending, o)
		}
	}
	othersDown := len(ending) < len(c.outages) || c.chaotic.Load()
	c.outageMu.Unlock()
	for _, o := range ending {
		select {
		case <-o.healed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if othersDown || !slices.ContainsFunc(c.faults.describe(faults...), func(f Fault) bool { return f.Node != 0 }) {
		return nil
	}
	if err := c.openWhenReady(ctx); err != nil {
		return err
	}
	return nemesis.NewProcesses(c.nodes).Settled(ctx)
}
