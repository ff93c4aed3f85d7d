package api

import (
	"context"
	"net"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/access"
	"cordwood/fsm/metadata"
	"cordwood/transport"
	"cordwood/transport/dialect"
)

// Endpoint types of DescribeCluster.
const (
	endpointBrokers     int8 = 1
	endpointControllers int8 = 2
)

// handleDescribeCluster lists the nodes that clients of this listener can reach (KIP-700). A private field describes each.
//
// v1 adds the kind of endpoint (KIP-919); controllers have none of their own.
// v2 can include fenced nodes (KIP-1073).
//
// It needs no ACL, but node details beyond Kafka's require Describe on the cluster.
func handleDescribeCluster(h *Handlers, _ context.Context, r *transport.Request) transport.Response {
	req := r.Body.(*kmsg.DescribeClusterRequest)
	resp := req.ResponseKind().(*kmsg.DescribeClusterResponse)
	img := h.Metadata.Image()
	resp.ClusterID, resp.ControllerID, resp.EndpointType = img.ClusterID(), metadata.NoNode, endpointBrokers
	resp.ClusterAuthorizedOperations = operationsOmitted
	if req.Version >= 1 && req.EndpointType != endpointBrokers {
		err := apiErrorf(kerr.UnsupportedEndpointType, "endpoint type %d is unknown", req.EndpointType)
		if req.EndpointType == endpointControllers {
			err = apiErrorf(kerr.MismatchedEndpointType, "this listener describes brokers; use DescribeQuorum for controllers")
		}
		resp.ErrorCode, resp.ErrorMessage = code(err), message(err)
		return body(resp)
	}
	if have, wanted := dialect.Field(&req.UnknownTags, dialect.TagSamples); wanted && r.Conn.Internal && h.Node.Samples != nil {
		return body(h.samples(have, resp))
	}
	resp.ControllerID = h.controllerFor(img, r.Conn.Listener)
	if real := h.Metadata.ControllerID(); real != resp.ControllerID {
		dialect.SetController(resp, real)
	}
	if req.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = h.authorizedClusterOperations(r)
	}
	infos := h.nodeInfos(r, img)
	redact := !h.authorizeNoAudit(r, toDescribe, onCluster, access.ClusterName)
	_, wantsAllNodes := dialect.Field(&req.UnknownTags, dialect.TagAllNodes)
	for b := range img.Brokers() {
		at, listed := b.Listeners[r.Conn.Listener]
		if !b.HostsReplicas() {
			listed = wantsAllNodes
		}
		if !listed || b.Fenced && !req.IncludeFencedBrokers {
			continue
		}
		x := kmsg.NewDescribeClusterResponseBroker()
		x.NodeID, x.Host, x.Port, x.IsFenced = b.ID, at.Host, at.Port, b.Fenced
		if b.Rack != "" {
			x.Rack = &b.Rack
		}
		info := infos[b.ID]
		if redact {
			info = info.Public()
		}
		x.UnknownTags.Set(dialect.TagNodeInfo, info.Encode())
		resp.Brokers = append(resp.Brokers, x)
	}
	return body(resp)
}

// samples returns only this node's metric samples, for a peer.
func (h *Handlers) samples(have []byte, resp *kmsg.DescribeClusterResponse) *kmsg.DescribeClusterResponse {
	wanted, err := dialect.DecodeSamplesWanted(have)
	if err != nil {
		resp.ErrorCode = kerr.InvalidRequest.Code
		return resp
	}
	resp.UnknownTags.Set(dialect.TagSamples, h.Node.Samples(wanted).Encode())
	return resp
}

// rateOrNil returns a rate, nil if it is no limit.
func rateOrNil(rate int64) *int64 {
	if rate == metadata.NoRate {
		return nil
	}
	return &rate
}

// appearsDead reports whether a node is displayed as dead. Without a controller no node is fenced, so gossip alone decides.
func (h *Handlers) appearsDead(b *metadata.Broker, noController bool) bool {
	return (b.Fenced || noController && b.ID != h.Node.ID) && h.Node.Dead != nil && h.Node.Dead(b.ID)
}

// nodeInfos returns what Kafka's response has no field for, for every registered node.
func (h *Handlers) nodeInfos(r *transport.Request, img *metadata.Image) map[int32]*dialect.NodeInfo {
	infos := map[int32]*dialect.NodeInfo{}
	noController := h.Metadata.ControllerID() == metadata.NoNode
	for b := range img.Brokers() {
		n := &dialect.NodeInfo{
			State: dialect.NodeAlive, Rack: b.Rack, Version: b.Version, MinLevel: b.MinLevel, MaxLevel: b.MaxLevel, Level: img.Level(),
			LeaderRate: rateOrNil(img.Rate(b.ID, metadata.SettingLeaderRate)), FollowerRate: rateOrNil(img.Rate(b.ID, metadata.SettingFollowerRate)),
			Incarnation: b.Incarnation, Listeners: make(map[string]string, len(b.Listeners)), Raft: b.RaftAddress, HiddenReplicas: new(int32),
			Decommissioning: img.Decommissioning(b.ID), Roles: b.Roles,
		}
		for name, at := range b.Listeners {
			n.Listeners[name] = net.JoinHostPort(at.Host, strconv.Itoa(int(at.Port)))
		}
		switch {
		case h.appearsDead(b, noController):
			n.State = dialect.NodeDead
		case b.Fenced:
			n.State = dialect.NodeFenced
		case b.Draining:
			n.State = dialect.NodeDraining
		}
		infos[b.ID] = n
	}
	for _, v := range h.Controller.Quorum().Voters {
		if n := infos[v.ID]; n != nil {
			n.Voter = true
		}
	}
	for t := range img.Topics() {
		hidden := !h.authorizeNoAudit(r, toDescribe, onTopic, t.Name)
		for _, p := range t.Partitions {
			for _, m := range p.Members {
				if n := infos[m.ID]; n != nil {
					n.Replicas++
					if hidden {
						*n.HiddenReplicas++
					}
				}
			}
			if n := infos[p.Leader]; n != nil {
				n.Leaders++
			}
		}
	}
	return infos
}
