package api

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
	"cordwood/transport"
)

// redirectAllPeriod is how long an isolated leader hides from every client. It covers the Metadata requests that follow the first
// rejections, which some clients send over another connection.
//
// Afterwards it names itself to a connection that has not used it yet. It cannot tell a network partition from the loss of the other
// hosts, and in that case a new consumer can get the committed records only here.
const redirectAllPeriod = partition.RedirectPeriod

// isolatedFor is Deps.IsolatedFor, which may be nil.
func (h *Handlers) isolatedFor(id record.PartitionID) (time.Duration, bool) {
	if h.IsolatedFor == nil {
		return 0, false
	}
	return h.IsolatedFor(id)
}

// noteLeaderUse records that a connection has sent a request that an isolated leader rejects.
func noteLeaderUse(r *transport.Request) {
	switch kmsg.Key(r.Key) {
	case kmsg.Produce, kmsg.Fetch, kmsg.ShareFetch, kmsg.FindCoordinator:
		connStateOf(r.Conn).usedLeader = true
	default:
	}
}

// redirect returns a Metadata response that does not name this node where it is an isolated leader. If it then leads nothing in the
// response, it also ends the connection: the Java client and librdkafka keep asking the broker to which they are connected.
func (h *Handlers) redirect(resp *kmsg.MetadataResponse, software string, usedLeader bool) transport.Response {
	hidden, leads := false, false
	for i := range resp.Topics {
		t := &resp.Topics[i]
		for k := range t.Partitions {
			p := &t.Partitions[k]
			if p.Leader != h.Node.ID {
				continue
			}
			lasts, isolated := h.isolatedFor(record.PartitionID{Topic: t.TopicID, Partition: p.Partition})
			if isolated && (usedLeader || lasts < redirectAllPeriod) {
				p.Leader, p.ErrorCode, hidden = metadata.NoNode, kerr.LeaderNotAvailable.Code, true
			} else {
				leads = true
			}
		}
	}
	switch {
	case !hidden || leads:
		return body(resp)
	case isFranzGo(software):
		// franz-go asks the brokers in turn, but waits 5 s after a response without a leader. After a reset it asks the next one at once.
		return transport.Response{Close: true, Reset: true, Reason: "isolated"}
	case software == "apache-kafka-java" && len(resp.Brokers) > 1:
		// The Java consumer reconnects to the last known leader, and would ask it again if it were listed.
		resp.Brokers = slices.DeleteFunc(resp.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == h.Node.ID })
		if resp.ControllerID == h.Node.ID {
			resp.ControllerID = resp.Brokers[0].NodeID // any node takes admin requests
		}
	}
	return transport.Response{Body: resp, Last: true, Reason: "isolated"}
}
