package broker

import (
	"context"
	"time"

	"cordwood/cluster/loop"
	"cordwood/fsm/metadata"
)

const (
	// minHeartbeatTimeout is far below the session timeout, so that a stuck connection is replaced before the session expires.
	minHeartbeatTimeout = time.Second
	maxHeartbeatTimeout = 3 * time.Second
	// heartbeatRoundTrips is what a heartbeat may take: its own round trip, raft's leader check, and a commit.
	heartbeatRoundTrips = 3
)

// heartbeatTimeout returns the timeout of a heartbeat, given how long the previous heartbeat or the dial took. Either is at least one
// round trip.
func heartbeatTimeout(lastExchange time.Duration) time.Duration {
	return min(max(heartbeatRoundTrips*lastExchange, minHeartbeatTimeout), maxHeartbeatTimeout)
}

// whileController returns a context that ends once a node other than id is known to be the controller. So a hung or partitioned
// controller does not delay the first heartbeat to its successor, however long the timeouts are.
func (u *upstream) whileController(ctx context.Context, id int32) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		for loop.Sleep(ctx, controllerPollInterval) {
			if current := u.metadata.ControllerID(); current != id && current != metadata.NoNode {
				return
			}
		}
	}()
	return ctx, cancel
}
