package broker

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/transport/api"
	"cordwood/transport/rpc"
)

// Purposes of connections between nodes. Each has a connection of its own, so a heartbeat never waits behind a forwarded
// request.
const (
	purposeSession = "session"
	purposeAlter   = "alter"
	purposeForward = "forward"
	purposeQuery   = "ask"
	purposeLag     = "lag"
	purposeLease   = "lease"
	purposeAudit   = "audit"
	purposeMeter   = "meter"
	purposeUsage   = "usage"
	purposeRepair  = "repair"
	purposeYield   = "yield"
)

// Versions of the requests that only nodes send: the newest that the codec knows.
const (
	registrationVersion   = 4
	heartbeatVersion      = 1
	alterPartitionVersion = 3
	allocateVersion       = 0
	envelopeVersion       = 0

	describeLogDirsVersion = 4 // the first with free space
)

// upstream sends requests to the active controller, which it looks up each time. It calls the local controller directly and a remote
// one through the inter-broker listener. Safe for concurrent use.
type upstream struct {
	node         int32
	controller   api.Controller
	metadata     interface{ ControllerID() int32 }
	pool         *rpc.Pool
	forwardSlots *forwardSlots

	lastHeartbeat atomic.Int64 // duration of the last heartbeat to which another node responded
}

// controllerID returns the controller's node id, or metadata.ErrNoController if none is known.
func (u *upstream) controllerID() (int32, error) {
	id := u.metadata.ControllerID()
	if id == metadata.NoNode {
		return id, metadata.ErrNoController
	}
	return id, nil
}

// send sends one request to another node. An error that wraps rpc.ErrNotSent, such as a failed dial, means that the node did
// not receive it.
func (u *upstream) send(ctx context.Context, node int32, purpose string, req kmsg.Request) (kmsg.Response, error) {
	conn, err := u.pool.Get(ctx, node, purpose)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", rpc.ErrNotSent, err)
	}
	return conn.Do(ctx, req)
}

// register registers this process with the controller.
func (u *upstream) register(ctx context.Context, req *kmsg.BrokerRegistrationRequest) (*kmsg.BrokerRegistrationResponse, error) {
	req.SetVersion(registrationVersion)
	id, err := u.controllerID()
	if err != nil {
		return nil, err
	}
	if id == u.node {
		return u.controller.BrokerRegistration(ctx, req), nil
	}
	return typed[*kmsg.BrokerRegistrationResponse](u.send(ctx, id, purposeSession, req))
}

// heartbeat sends one heartbeat and also returns the controller's id. The connection stays open between heartbeats; when it closes,
// the controller checks whether this process is alive.
func (u *upstream) heartbeat(ctx context.Context, req *kmsg.BrokerHeartbeatRequest) (*kmsg.BrokerHeartbeatResponse, int32, error) {
	req.SetVersion(heartbeatVersion)
	id, err := u.controllerID()
	if err != nil {
		return nil, id, err
	}
	if id == u.node {
		ctx, cancel := context.WithTimeout(ctx, minHeartbeatTimeout)
		defer cancel()
		return u.controller.BrokerHeartbeat(ctx, req, nil), id, nil
	}
	resp, err := u.remoteHeartbeat(ctx, id, req)
	return resp, id, err
}

// remoteHeartbeat leaves the dial to the pool's own timeouts: its handshakes take several round trips, and a heartbeat that times out
// closes the connection, so that the next one would begin with them again.
func (u *upstream) remoteHeartbeat(ctx context.Context, id int32, req *kmsg.BrokerHeartbeatRequest) (*kmsg.BrokerHeartbeatResponse, error) {
	ctx, stop := u.whileController(ctx, id)
	defer stop()
	began := time.Now()
	conn, err := u.pool.Get(ctx, id, purposeSession)
	if err != nil {
		return nil, err
	}
	connected := time.Now()
	ctx, cancel := context.WithTimeout(ctx, heartbeatTimeout(max(connected.Sub(began), time.Duration(u.lastHeartbeat.Load()))))
	defer cancel()
	resp, err := typed[*kmsg.BrokerHeartbeatResponse](conn.Do(ctx, req))
	if err == nil {
		u.lastHeartbeat.Store(int64(time.Since(connected)))
	}
	return resp, err
}

// AlterPartition implements replica.Controller.
func (u *upstream) AlterPartition(ctx context.Context, req *kmsg.AlterPartitionRequest) (*kmsg.AlterPartitionResponse, error) {
	req.SetVersion(alterPartitionVersion)
	id, err := u.controllerID()
	if err != nil {
		return nil, err
	}
	if id == u.node {
		return u.controller.AlterPartition(ctx, req), nil
	}
	return typed[*kmsg.AlterPartitionResponse](u.send(ctx, id, purposeAlter, req))
}

// allocate requests a block of producer ids.
func (u *upstream) allocate(ctx context.Context, req *kmsg.AllocateProducerIDsRequest) (*kmsg.AllocateProducerIDsResponse, error) {
	req.SetVersion(allocateVersion)
	id, err := u.controllerID()
	if err != nil {
		return nil, err
	}
	if id == u.node {
		return u.controller.AllocateProducerIDs(ctx, req), nil
	}
	return typed[*kmsg.AllocateProducerIDsResponse](u.send(ctx, id, purposeForward, req))
}

// typed converts a response to the type that the request must have.
func typed[T kmsg.Response](resp kmsg.Response, err error) (T, error) {
	var none T
	if err != nil {
		return none, err
	}
	t, ok := resp.(T)
	if !ok {
		return none, fmt.Errorf("response for API key %d is a %T", none.Key(), resp)
	}
	return t, nil
}

// unknownOutcome reports whether a failed request may still have been applied, which is the case unless it was never sent.
func unknownOutcome(err error) bool {
	return err != nil && !errors.Is(err, rpc.ErrNotSent) && !errors.Is(err, rpc.ErrPause) && !errors.Is(err, metadata.ErrNoController)
}

// peers implements api.Peers.
type peers struct{ *upstream }

// Ask implements api.Peers.
func (p peers) Ask(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	return p.send(ctx, node, purposeQuery, req)
}
