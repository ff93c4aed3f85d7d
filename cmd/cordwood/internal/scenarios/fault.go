package scenarios

import (
	"context"
	"fmt"
	"slices"
	"time"

	"cordwood/integration/harness"
	"cordwood/logstore/vfs"
)

// inject starts the scenario's fault.
func (c *cluster) inject(ctx context.Context, s *Scenario, e *evidence) error {
	if err := c.delay(ctx, s.slow, replicationDelay); err != nil {
		return err
	}
	stall := vfs.Rule{Op: vfs.OpChange, Delay: vfs.Duration(stallLength), Every: vfs.Duration(stallPeriod)}
	if err := c.each(s.stall, func(n *harness.Node) error { return n.SetRules(stall) }); err != nil {
		return err
	}
	if err := e.verifyStall(ctx, s); err != nil {
		return err
	}
	if err := c.each(slices.Concat(s.pause, s.behind), (*harness.Node).Pause); err != nil {
		return err
	}
	if len(s.behind) > 0 {
		frozenAt := time.Now()
		if err := harness.Sleep(ctx, hiccup); err != nil {
			return err
		}
		if err := e.verifyBehind(ctx, s, frozenAt); err != nil {
			return err
		}
	}
	if len(s.kill) > 0 { // Kill without nodes kills all
		if err := c.Kill(c.nodes(s.kill)...); err != nil {
			return err
		}
	}
	if err := c.each(s.behind, (*harness.Node).Resume); err != nil {
		return err
	}
	if s.wipe {
		return c.each(s.kill, (*harness.Node).Wipe)
	}
	return nil
}

func (c *cluster) each(roles []role, do func(*harness.Node) error) error {
	for _, n := range c.nodes(roles) {
		if err := do(n); err != nil {
			return err
		}
	}
	return nil
}

// repair ends the scenario's fault. It does not wait for the recovery.
func (c *cluster) repair(ctx context.Context, s *Scenario) error {
	if err := c.each(s.stopped(), c.Heal); err != nil {
		return err
	}
	if err := c.each(s.stall, func(n *harness.Node) error { return n.SetRules() }); err != nil {
		return err
	}
	return c.delay(ctx, s.slow, 0)
}

// delay sets the replication delay of nodes.
func (c *cluster) delay(ctx context.Context, roles []role, by time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	for _, n := range c.nodes(roles) {
		if err := c.admin.DelayNode(ctx, int32(n.ID), by); err != nil {
			return fmt.Errorf("set the replication delay of node %d: %w", n.ID, err)
		}
	}
	return nil
}
