package sim

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cluster/replica"
	"cordwood/fsm/control"
	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
	"cordwood/transport/dialect"
)

// message is on its way to a node or the controller. One of its pointers is set.
type message struct {
	prepared bool // a proposal that replaces a leader which has reported that it is ready

	kind            string
	from            int32 // controller or a node
	cmd             metadata.Command
	heartbeatReport *heartbeatReport
	reportRequest   *reportRequest
	fetch           *fetch
	ack             *ackFrame

	proposal *control.Proposal // of which cmd is the command; nil: nobody waits for the outcome
	proposer *control.Reconciler
}

// heartbeatReport is what a heartbeat brings to the controller.
type heartbeatReport struct {
	from    metadata.BrokerEpoch
	reports []metadata.ReplicaReportItem
	ready   []metadata.LeaderTransfer
}

// reportRequest is the controller's request to a process, carried by a heartbeat response.
type reportRequest struct {
	to          *node
	brokerEpoch int64
	reports     []record.PartitionID
	transfers   []metadata.LeaderTransfer
}

// fetch is a follower's request and, later, its response.
type fetch struct {
	from, to    *node
	brokerEpoch int64 // of the follower's process
	step        *replica.StepFetch
	pending     partition.PendingFetch // once it has arrived
	server      *replica.Steps         // the process at which it has arrived
	resp        *kmsg.FetchResponse
	broken      bool // its connection ended: it may still be served, but the response reaches nobody

	gotPlaceholder bool // see maybeSendPlaceholder
}

// ackFrame carries a follower's positions between two fetches.
type ackFrame struct {
	from, to    *node
	brokerEpoch int64 // of the follower's process
	connection  replica.StepConnection
	ack         *partition.Ack
}

// netLimit is how many messages can be in flight; further ones are lost.
const netLimit = 24

func (w *World) send(m *message) {
	w.net = append(w.net, m)
	if len(w.net) > netLimit {
		w.dropMessage(w.rng.IntN(len(w.net)))
	}
}

// dropMessage drops a message.
func (w *World) dropMessage(i int) {
	m := w.net[i]
	w.net = slices.Delete(w.net, i, i+1)
	if m.fetch != nil {
		w.breakConnection(m.fetch)
	}
	w.reportOutcome(m, metadata.Result{}, metadata.ErrOutcomeUnknown)
	if m.ack != nil {
		m.ack.lose()
	}
}

// lose ends the connection of an acknowledgement, which can only get lost with it.
func (a *ackFrame) lose() { a.from.w.closeConnection(a.from, a.brokerEpoch, a.connection) }

// breakConnection ends the connection that a fetch uses.
func (w *World) breakConnection(f *fetch) {
	if !f.broken {
		w.closeConnection(f.from, f.brokerEpoch, f.connection())
	}
	f.broken = true
}

// deliver moves one message on. It may also get lost, or arrive and stay to arrive again.
func (w *World) deliver(i int) {
	m := w.net[i]
	if m.ack != nil && w.ackWaitsForFetch(i) || w.waitsForAck(i) {
		return // a connection keeps the order
	}
	switch {
	case !w.healing && w.rng.IntN(w.oneLostIn(m)) == 0:
		w.count("lost message")
		w.dropMessage(i)
		return
	case m.fetch != nil:
		w.moveFetch(w.firstInStage(i))
		return
	case !w.healing && w.rng.IntN(10) == 0 && m.ack == nil: // a follower never repeats an acknowledgement
		w.count("doubled message") // it stays on its way
	default:
		w.net = slices.Delete(w.net, i, i+1)
	}
	w.arrive(m)
}

// arrive delivers a message that is not a fetch.
func (w *World) arrive(m *message) {
	switch {
	case m.cmd != nil:
		if u, ok := m.cmd.(*metadata.UnsafeElect); ok && !w.isCurrent(u.Elections[0].Leader) {
			w.reportOutcome(m, metadata.Result{}, metadata.ErrOutcomeUnknown) // the shadow must read the chosen log
			return
		}
		old := w.partitionState()
		r := w.apply(m.cmd)
		w.notePlanned(m, old)
		w.reportOutcome(m, r, nil)
		w.count("command " + m.kind)
	case m.heartbeatReport != nil:
		w.brokerHeartbeat(m.heartbeatReport.from)
		if len(m.heartbeatReport.ready) > 0 {
			w.count("successor ready")
		}
		w.term.reconciler.Report(m.heartbeatReport.from, m.heartbeatReport.reports)
		w.term.reconciler.Ready(m.heartbeatReport.from, m.heartbeatReport.ready)
	case m.reportRequest != nil:
		q := m.reportRequest
		if q.to.up() && q.to.brokerEpoch == q.brokerEpoch {
			q.to.replicas.HandOver(q.transfers)
			if len(q.transfers) > 0 {
				w.count("handover")
			}
			if r := q.to.replicas.Reports(q.reports); len(r) > 0 {
				w.send(&message{from: q.to.id, kind: "report", heartbeatReport: &heartbeatReport{from: q.to.epoch(), reports: r}})
			}
			q.to.sendSessionUpdates()
		}
	case m.ack != nil && m.ack.to.up() && !m.ack.to.accepts():
		m.ack.lose()
	case m.ack != nil:
		if m.ack.to.up() {
			m.ack.to.replicas.Ack(m.ack.ack)
			w.count("ack frame")
			m.ack.to.sendSessionUpdates()
		}
	}
}

// sendAcks sends a node's positions to its leaders between two fetches.
func (w *World) sendAcks(n *node) {
	if !n.up() {
		return
	}
	for _, c := range n.replicas.Connections() {
		if a := n.replicas.NextAckOn(c); a != nil {
			frame := &ackFrame{from: n, to: w.node(c.Leader), brokerEpoch: n.brokerEpoch, connection: c, ack: a}
			w.send(&message{from: n.id, kind: "ack", ack: frame})
		}
	}
}

// ackWaitsForFetch reports whether a fetch of the same connection is ahead of an acknowledgement.
func (w *World) ackWaitsForFetch(i int) bool {
	a := w.net[i].ack
	return slices.ContainsFunc(w.net[:i], func(m *message) bool {
		return m.fetch.uses(a.from, a.brokerEpoch, a.connection) && m.fetch.stage() == requestInFlight
	})
}

// waitsForAck reports whether an acknowledgement of the same connection is ahead of a follower's fetch or acknowledgement. A leader
// relies on that order: an acknowledgement that arrived after a newer position would lower the match offset permanently.
func (w *World) waitsForAck(i int) bool {
	later := w.net[i]
	return slices.ContainsFunc(w.net[:i], func(m *message) bool { return m.ack != nil && m.ack.sharesConnectionWith(later) })
}

// sharesConnectionWith reports whether a message is on its way to the leader over the connection of an acknowledgement.
func (a *ackFrame) sharesConnectionWith(m *message) bool {
	if m.ack != nil {
		return m.ack.from == a.from && m.ack.brokerEpoch == a.brokerEpoch && m.ack.connection == a.connection
	}
	return m.fetch.uses(a.from, a.brokerEpoch, a.connection) && m.fetch.stage() == requestInFlight
}

// sendFetches sends a node's next fetch on each of its connections, unless enough are on their way.
func (w *World) sendFetches(n *node) {
	if !n.up() {
		return
	}
	for _, c := range n.replicas.Connections() {
		inFlight := 0
		for _, m := range w.net {
			if m.fetch.uses(n, n.brokerEpoch, c) {
				inFlight++
			}
		}
		if inFlight >= w.maxFetchesInFlight(n, c) {
			continue
		}
		if f := w.nextFetchOn(n, c); f != nil {
			w.send(&message{from: n.id, kind: "fetch", fetch: f})
		}
	}
}

func (w *World) moveFetch(i int) {
	f := w.net[i].fetch
	gone := func() { w.net = slices.Delete(w.net, i, i+1) }
	switch {
	case f.from.brokerEpoch != f.brokerEpoch || !f.from.up():
		f.broken = true
		if f.resp != nil || w.rng.IntN(2) == 0 {
			gone()
			return
		}
		w.serve(f) // late: the process that sent it is gone
		gone()
	case f.broken:
		if f.resp == nil {
			w.serve(f) // late; the response may come later still
			if f.resp == nil || w.rng.IntN(2) == 0 {
				gone()
			}
			return
		}
		gone()
		w.count("late answer")
		if err := f.from.replicas.TakeLate(f.step, f.resp); err != nil {
			w.note("node %d: late answer: %v", f.from.id, err)
		}
		f.from.sendSessionUpdates()
	case w.streams && f.stage() == requestInFlight && f.to.accepts() && (w.behindDelayedFetch(i) || w.chance(30)):
		w.receiveFetch(f, w.randomFetchSize())
		f.to.sendSessionUpdates()
	case f.resp == nil:
		if !w.serve(f) {
			w.breakConnection(f)
			gone()
		}
	default:
		gone()
		w.applyResponse(f)
	}
}

// fetchSize is how much a fetch response may hold.
type fetchSize int

const (
	allBatches fetchSize = iota // as many as the request allows
	oneBatch
)

// randomFetchSize limits every fourth response to one batch, so that followers also stop between the batches of a burst.
func (w *World) randomFetchSize() fetchSize {
	if w.rng.IntN(4) == 0 {
		return oneBatch
	}
	return allBatches
}

// serve lets the leader respond. It returns false if the leader is down or rejects the session.
func (w *World) serve(f *fetch) bool {
	return f.to.accepts() && w.respond(f, w.randomFetchSize())
}

// receiveFetch lets a fetch arrive at a running node, which records its positions.
func (w *World) receiveFetch(f *fetch, size fetchSize) {
	req := dialect.ReadFetch(f.step.Request)
	req.MaxWait = 0
	if size == oneBatch {
		req.MaxBytes = 1
	}
	f.server = f.to.replicas
	f.pending = f.server.Fetch(context.Background(), &req)
}

// respond builds a running leader's response to a fetch. The size applies only if the leader has not received the fetch yet.
func (w *World) respond(f *fetch, size fetchSize) bool {
	if f.pending == nil {
		w.receiveFetch(f, size)
	}
	if f.server != f.to.replicas {
		return false // the process has ended since
	}
	res := f.pending.Wait(context.Background())
	if res.Err != nil {
		return false
	}
	w.maybeSendPlaceholder(f, &res)
	var err error
	f.resp, err = dialect.DeliverFetch(f.step.Request, &res)
	if err != nil {
		w.note("an answer's records cannot be read: %v", err)
		return false
	}
	f.to.sendSessionUpdates()
	return true
}

// applyResponse lets the follower act on the response, and sends what follows from that.
func (w *World) applyResponse(f *fetch) {
	n := f.from
	p := n.replica()
	had := p != nil && p.Log().EndOffset() > p.Log().StartOffset()
	if err := n.replicas.Take(f.step, f.resp); err != nil || f.gotPlaceholder {
		w.breakConnection(f)
	}
	w.count("answer")
	w.countFetcher(f)
	if continuesStream(f) {
		w.count("streamed ahead")
	}
	if p != nil {
		if had && p.Log().EndOffset() == p.Log().StartOffset() {
			w.count("started over")
		}
		if _, failed := p.Stuck(); failed != nil {
			n.ioError("fetch", failed)
		}
	}
	if n.up() {
		n.sendSessionUpdates()
	}
}

type noController struct{}

func (noController) AlterPartition(context.Context, *kmsg.AlterPartitionRequest) (*kmsg.AlterPartitionResponse, error) {
	return nil, errByHand
}

var errByHand = errors.New("steps are driven by hand")

func noDial(context.Context, int32) (replica.Conn, error) { return nil, errByHand }
