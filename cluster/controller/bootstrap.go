package controller

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"cordwood/cluster/loop"
	"cordwood/configs/logmsg"
	"cordwood/transport/certs"
)

const (
	firstBootstrapRetry = 25 * time.Millisecond  // nodes that start together find each other soon; doubles up to bootstrapRetry
	bootstrapRetry      = 200 * time.Millisecond // between rounds of probes
	probeTimeout        = 2 * time.Second
)

// bootstrapOrJoin bootstraps the cluster or waits for a leader to add this node. It runs while the raft store is empty.
func (c *Controller) bootstrapOrJoin() {
	logged := ""
	for wait := firstBootstrapRetry; ; wait = min(2*wait, bootstrapRetry) {
		if c.node.raft.LastIndex() > 0 {
			c.hasState.Store(true)
			return
		}
		responses, seen := c.probePeers(c.ctx)
		step, why := decideBootstrap(bootstrapState{Self: c.self(), Responses: responses, Seen: seen})
		if step == bootstrapCreate {
			level := commonLevel(c.self(), responses)
			c.log.Info(logmsg.CreatingCluster, "reason", why, "metadataLevel", level)
			c.bootstrapLevel.Store(level)
			if err := c.node.bootstrap(c.opt.RaftAdvertise, c.opt.DirectoryID); err != nil {
				c.die(err)
			}
			c.hasState.Store(true)
			c.electFounder()
			return
		}
		if why != logged {
			logged = why
			if step == bootstrapConflict {
				c.log.Error("cannot form a cluster: operator action needed", "reason", why)
			} else {
				c.log.Info(logmsg.WaitingForCluster, "reason", why)
			}
		}
		if !loop.Sleep(c.ctx, wait) {
			return
		}
	}
}

// electFounder starts the first election of a new cluster at once. Its only voter has no leader to wait for.
func (c *Controller) electFounder() {
	if c.node.raft.State() != raft.Follower {
		return
	}
	if err := c.node.elect(raft.Server{ID: c.node.id, Address: raftAddress(c.opt.RaftAdvertise, c.opt.DirectoryID)}); err != nil {
		c.log.Debug("failed to begin the first election: raft will after its timeout", "err", err)
	}
}

// initialLevel returns the metadata level of a new cluster. If an earlier process bootstrapped raft and exited before the first
// command, the peers are probed again.
func (c *Controller) initialLevel() int32 {
	if level := c.bootstrapLevel.Load(); level != 0 {
		return level
	}
	responses, _ := c.probePeers(c.ctx)
	return commonLevel(c.self(), responses)
}

// probePeers probes all peers that gossip considers alive. It also returns the cluster id that each peer, alive or not, has gossiped.
func (c *Controller) probePeers(ctx context.Context) (responses []probeResponse, seen []string) {
	peers := c.opt.Peers()
	var addresses []string
	for _, p := range peers {
		seen = append(seen, p.ClusterID)
		if p.Alive && p.RaftAddress != "" {
			addresses = append(addresses, p.RaftAddress)
		}
	}
	return c.probeAll(ctx, addresses, probeRequest{}), seen
}

// logAuthFailure logs an authentication failure, at most once a minute per peer.
func (c *Controller) logAuthFailure(address string, err error) {
	level := slog.LevelWarn
	var message string
	var network net.Error
	switch {
	case certs.Refused(err):
		message = "another node and this one do not accept each other's certificates: check cluster.tls on both"
	case !errors.Is(err, errHandshake):
		return
	case closedByPeer(err):
		// Not a warning: a peer that is stopping looks the same as one without a secret.
		level, message = slog.LevelInfo, "another node aborted the cluster secret handshake: if this persists, check its cluster.secret_file"
	case errors.As(err, &network):
		return
	default:
		message = "another node has a different cluster secret: check cluster.secret_file on both"
	}
	if _, ok := c.logLimit.Pass(address+message, time.Now()); ok {
		c.log.Log(c.ctx, level, message, "address", address, "err", err)
	}
}

// probeAll probes the addresses in parallel and returns the responses that arrive in time.
func (c *Controller) probeAll(ctx context.Context, addresses []string, q probeRequest) []probeResponse {
	q = c.newProbe(q)
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	all := make([]*probeResponse, len(addresses))
	var wait sync.WaitGroup
	for i, address := range addresses {
		wait.Add(1)
		go func() {
			defer wait.Done()
			a, err := c.probe(ctx, address, q)
			if err != nil {
				c.log.Debug("probe failed", "err", err)
				c.logAuthFailure(address, err)
				return
			}
			all[i] = &a
		}()
	}
	wait.Wait()
	var responses []probeResponse
	for _, a := range all {
		if a != nil {
			responses = append(responses, *a)
		}
	}
	return responses
}
