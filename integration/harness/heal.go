package harness

import "errors"

// Heal removes a node's network and disk faults, and starts or resumes it. It does not wait until the node is ready.
func (c *Cluster) Heal(n *Node) error {
	if c.Edges != nil {
		if err := c.ForEachLink(n.ID, c.Edges.Mend); err != nil {
			return err
		}
	}
	if c.Dev {
		if err := n.SetRules(); err != nil {
			return err
		}
	}
	if !n.Running() {
		return n.Start()
	}
	if !n.Answers() {
		return n.Resume()
	}
	return nil
}

// ForEachLink calls f for both directions between a node and each other one. With Edges.Cut it isolates the node.
func (c *Cluster) ForEachLink(id int, f func(from, to int) error) error {
	for _, other := range c.Nodes {
		if other.ID != id {
			if err := errors.Join(f(id, other.ID), f(other.ID, id)); err != nil {
				return err
			}
		}
	}
	return nil
}
