package controller

import (
	"context"
	"errors"
	"syscall"
	"time"

	"cordwood/cluster/loop"
)

// refusesTwice reports whether a host refused two dials with a pause between them. Then the process behind this port has exited.
// timeout applies to each dial, since a refusal takes a round trip.
func (c *Controller) refusesTwice(ctx context.Context, hostPort string, timeout, pause time.Duration) bool {
	refused := func() bool {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return c.refuses(ctx, hostPort)
	}
	return refused() && loop.Sleep(ctx, pause) && refused()
}

// refuses reports whether a host refused a dial: the host is up, and no process listens there.
func (c *Controller) refuses(ctx context.Context, hostPort string) bool {
	conn, err := c.opt.Dial(ctx, "tcp", hostPort)
	if err == nil {
		_ = conn.Close()
		return false
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}
