package membership

import (
	"strconv"

	"github.com/hashicorp/memberlist"

	"cordwood/configs/logmsg"
)

// delegate receives memberlist's callbacks. They run under memberlist's locks and must neither block nor call back.
type delegate struct{ m *Membership }

// NodeMeta returns this node's gossip metadata.
func (d *delegate) NodeMeta(limit int) []byte {
	b, err := d.m.table.own().encode()
	if err != nil || len(b) > limit {
		d.m.log.Error("cannot describe this node in gossip: shorten raft.advertise and gossip.advertise", "err", err)
		return nil
	}
	return b
}

// This package sends no messages of its own, so NotifyMsg, GetBroadcasts, LocalState and MergeRemoteState do nothing.
func (d *delegate) NotifyMsg([]byte)                  {}
func (d *delegate) GetBroadcasts(int, int) [][]byte   { return nil }
func (d *delegate) LocalState(bool) []byte            { return nil }
func (d *delegate) MergeRemoteState(_ []byte, _ bool) {}
func (d *delegate) NotifyJoin(n *memberlist.Node)     { d.changed(n, Alive) }
func (d *delegate) NotifyUpdate(n *memberlist.Node)   { d.changed(n, Alive) }
func (d *delegate) NotifyLeave(n *memberlist.Node)    { d.changed(n, Dead) }

// stateMessages are the log messages for a peer's state changes.
var stateMessages = map[State]string{
	Alive: "peer is reachable", Dead: logmsg.NodeGone, Left: "another node has left",
}

// changed stores the new state of a member and sends it as an event. When the channel is full it drops the oldest event.
func (d *delegate) changed(n *memberlist.Node, s State) {
	described, err := decodeMeta(n.Meta)
	if err != nil {
		d.m.log.Info("ignoring a node without a valid description in gossip", "name", n.Name, "address", n.Address(), "err", err)
		return
	}
	if described.Leaving && s == Dead {
		s = Left
	}
	member := described.member(s)
	was, changed := d.m.table.set(member)
	if !changed {
		return
	}
	if text := stateMessages[s]; s != was && member.NodeID != d.m.opt.NodeID {
		d.m.log.Info(text, "broker", member.NodeID, "address", member.GossipAddress)
	}
	if was == Alive && s == Dead {
		d.m.metrics.flaps.WithLabelValues(strconv.Itoa(int(member.NodeID))).Inc()
	}
	for {
		select {
		case d.m.events <- Event{member}:
			return
		default:
		}
		select {
		case <-d.m.events:
		default:
		}
	}
}
