package sim

import (
	"slices"

	"cordwood/fsm/metadata"
)

// The steps of scripts that move, hold and block messages.

// disconnect blocks all messages between two nodes, or a node and the controller, until reconnect.
func (w *World) disconnect(a, b int32) {
	w.note("cut %d and %d", a, b)
	if w.blocked == nil {
		w.blocked = map[[2]int32]bool{}
	}
	w.blocked[[2]int32{a, b}], w.blocked[[2]int32{b, a}] = true, true
}

// isolate cuts a node from all nodes and the controller.
func (w *World) isolate(a int32) {
	w.disconnect(a, controller)
	for _, b := range w.ids() {
		if a != b {
			w.disconnect(a, b)
		}
	}
}

// reconnect ends cuts of a node: those to the named ends, or all.
func (w *World) reconnect(a int32, to ...int32) {
	if len(to) == 0 {
		to = append(w.ids(), controller)
	}
	w.note("join %d to %v", a, to)
	for _, b := range to {
		delete(w.blocked, [2]int32{a, b})
		delete(w.blocked, [2]int32{b, a})
	}
}

func (w *World) reaches(from, to int32) bool { return !w.blocked[[2]int32{from, to}] }

// nextFetch returns a node's next fetch to its leader without sending it, nil if the node follows nobody.
func (w *World) nextFetch(id int32) *fetch {
	n := w.node(id)
	if !n.up() {
		return nil
	}
	for _, leader := range n.replicas.Leaders() {
		if x := n.replicas.Ask(leader); x != nil {
			return &fetch{from: n, to: w.node(leader), brokerEpoch: n.brokerEpoch, step: x}
		}
	}
	return nil
}

// serveFetch lets the leader serve a fetch. It returns false if the leader is down or rejects the session.
func (w *World) serveFetch(f *fetch) bool {
	ok := f.to.up() && w.respond(f, allBatches)
	if !ok {
		w.breakConnection(f)
	}
	w.check()
	return ok
}

// deliverResponse delivers the response.
func (w *World) deliverResponse(f *fetch) {
	if f.from.up() && f.from.brokerEpoch == f.brokerEpoch && f.resp != nil {
		w.applyResponse(f)
	}
	w.check()
}

// fetchLosingResponse sends a fetch whose response gets lost with its connection.
func (w *World) fetchLosingResponse(id int32) {
	f := w.nextFetch(id)
	if f == nil || !w.serveFetch(f) {
		w.fail("node %d cannot reach its leader", id)
	}
	w.breakConnection(f)
}

// fetchOnce is one complete fetch of a node. It returns false if that did not get through.
func (w *World) fetchOnce(id int32) bool { return w.fetchRoundTrip(id, allBatches) }

// fetchOneBatch is a fetchOnce that returns at most one batch.
func (w *World) fetchOneBatch(id int32) bool { return w.fetchRoundTrip(id, oneBatch) }

func (w *World) fetchRoundTrip(id int32, size fetchSize) bool {
	f := w.nextFetch(id)
	if f == nil {
		return false
	}
	if !w.reaches(id, f.to.id) || !w.reaches(f.to.id, id) || !f.to.accepts() || !w.respond(f, size) {
		w.breakConnection(f)
		w.check()
		return false
	}
	w.check()
	w.deliverResponse(f)
	w.sendAcks(w.node(id))
	return true
}

// flushNodes writes what waits for the disks of nodes, and reports that to their leaders.
func (w *World) flushNodes(ids ...int32) {
	for _, id := range ids {
		w.node(id).flush()
		w.check()
	}
	w.deliverAcks()
}

// deliverAcks delivers all acknowledgements that are in flight.
func (w *World) deliverAcks() {
	for _, m := range w.takeMessages("ack") {
		if w.reaches(m.from, m.ack.to.id) {
			w.arrive(m)
		}
		w.check()
	}
}

// replicateTo lets nodes fetch, flush and acknowledge until nothing is left.
func (w *World) replicateTo(ids ...int32) {
	for range 16 {
		for _, id := range ids {
			w.fetchOnce(id)
		}
		if w.partitionState().Durability != metadata.DurabilityMemory {
			w.flushNodes(w.running()...)
		}
	}
	w.deliverAcks()
}

// takeMessages removes messages of a kind from the network and returns them: the caller delivers or drops them.
func (w *World) takeMessages(what string) (out []*message) {
	w.net = slices.DeleteFunc(w.net, func(m *message) bool {
		if m.kind == what {
			out = append(out, m)
		}
		return m.kind == what
	})
	return out
}

// deliverAll delivers all messages. Those that are blocked get lost.
func (w *World) deliverAll() {
	for k := 0; len(w.net) > 0; k++ {
		if k > 500 {
			w.fail("messages cause endless messages: %q", w.net[0].kind)
		}
		m := w.net[0]
		w.net = w.net[1:]
		to := controller
		if m.ack != nil {
			to = m.ack.to.id
		} else if m.reportRequest != nil {
			to = m.reportRequest.to.id
		}
		if w.reaches(m.from, to) {
			w.arrive(m)
			w.check()
		}
	}
}
