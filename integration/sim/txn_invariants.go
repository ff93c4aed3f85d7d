package sim

import (
	"errors"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/partition"
	"cordwood/fsm/txn"
	"cordwood/logstore/record"
)

// The invariants of transactions, judged by what clients see:
//
//   - T1, one outcome: if any record of a transaction was read, all are readable in the end.
//   - T2, no aborted read: a read_committed consumer gets only records of transactions that may commit, each once.
//   - T3, no lost commit: all records of an acknowledged commit are readable in the end.
//   - T4, nothing hangs: once faults have healed, nothing stays open beyond its timeout plus one failover.
//
// T1 and T3 excuse a record that retention deleted or that predates an unsafe election of its partition. If such a record is still in the
// log, a data-loss event must cover it. T2 and T4 have no exceptions.

// transaction is a transaction as its producer sees it.
type transaction struct {
	number   int
	id       string
	identity txn.Producer
	version  int
	records  []*txnRecord

	ending    bool // EndTxn was sent
	mayCommit bool // its commit was requested, before the coordinator knew of a loss in its partitions, and was not refused
	committed bool // and acknowledged
	read      bool
}

func (t *transaction) String() string {
	return sprintf("transaction %d (v%d %v)", t.number, t.version, t.identity)
}

// txnRecord is a batch of one record.
type txnRecord struct {
	txn       *transaction
	partition *txnPartition
	recordID  int
	sequence  int32
	acks      int16

	acked       bool // the following are as of the first acknowledgement
	offset      int64
	leaderEpoch int32
	knownLoss   int32 // the partition's loss epoch in the coordinator's metadata
}

func (r *txnRecord) String() string {
	return sprintf("%s record %d of %v", r.partition.topic, r.recordID, r.txn)
}

func (r *txnRecord) exposedToLoss() bool {
	return r.acked && r.leaderEpoch < r.partition.partitionState().LossEpoch
}

// checkEnd checks the final response to EndTxn.
func (c *txnCluster) checkEnd(t *transaction, commit bool, err error) {
	switch {
	case err == nil && commit:
		if !t.mayCommit {
			c.state.fail("T3: the commit of %v is acknowledged although one of its partitions had lost data", t)
		}
		t.committed = true
		c.state.count(sprintf("commit v%d", t.version))
	case err == nil:
		c.state.count(sprintf("abort v%d", t.version))
	case t.version == 2 && errors.Is(err, kerr.TransactionAbortable): // under version 1 it may refer to a delayed AddPartitionsToTxn
		if t.mayCommit = false; t.read {
			c.state.fail("T1: the commit of %v is refused after its records were read", t)
		}
	}
}

func (c *txnCluster) checkRead(r *txnRecord) {
	if r.txn.read = true; !r.txn.mayCommit {
		c.state.fail("T2: a read_committed consumer gets %v, which must not commit", r)
	}
	c.state.count("transactional record read")
}

// txnRead is the result of reading a whole partition.
type txnRead struct {
	records  []*txnRecord
	start    int64
	complete bool // it met no error and no open transaction
}

// readCommitted reads a partition at any leader. For offsets the result is filled in once the group coordinator responds.
func (c *txnCluster) readCommitted(d *txnPartition) *txnRead {
	out := &txnRead{}
	switch n := d.anyLeader(); {
	case n == nil:
	case d.Profile.Groups:
		c.fetchStableOffsets(d, n, out)
	default:
		out.start = n.replica().Log().StartOffset()
		for at, previous := out.start, int64(-1); at > previous; {
			previous, at = at, c.fetchCommitted(d, n, at, out)
			out.complete = at == n.logEnd()
		}
	}
	return out
}

// fetchCommitted fetches once, filters as clients do, and returns the next offset.
func (c *txnCluster) fetchCommitted(d *txnPartition, n *node, at int64, out *txnRead) int64 {
	res := d.fetchCommitted(n, at, pick[int32](c.rng, 300, 1<<20))
	defer res.Release()
	a := &res.Answers[0]
	if a.Err != nil {
		return at
	}
	aborted := slices.Clone(a.Aborted)
	end, err := walkBatches(a.Spans, at, func(h *record.Header, rr *record.RecordReader) {
		covers := func(t partition.AbortedTransaction) bool {
			return t.ProducerID == h.ProducerID && t.FirstOffset <= h.BaseOffset
		}
		switch {
		case !h.IsTransactional() || !rr.Next():
		case h.IsControl():
			if kind, _ := record.ParseControlKey(rr.Record.Key); kind != record.ControlCommit {
				aborted = slices.DeleteFunc(aborted, covers)
			}
		case !slices.ContainsFunc(aborted, covers):
			r := d.records[recordIDOf(rr.Record.Value)]
			if slices.Contains(out.records, r) {
				d.fail("T2: a consumer gets %v twice", r)
			}
			c.checkRead(r)
			out.records = append(out.records, r)
		}
	})
	if err != nil && !d.Profile.damagesDisks() {
		d.fail("a consumer cannot read %s at %d: %v", d.topic, at, err)
	}
	return end
}

func (c *txnCluster) fetchStableOffsets(d *txnPartition, n *node, out *txnRead) {
	if n.groups.shard == nil {
		return
	}
	missing := len(d.records)
	out.complete = missing == 0
	for _, recordID := range slices.Sorted(maps.Keys(d.records)) {
		req := offsetFetch(strconv.Itoa(recordID))
		req.RequireStable = true
		r := d.records[recordID]
		committed := r.txn.committed
		d.sendToCoordinator(n, new(*groupRequest), req, strconv.Itoa(recordID), func(_ *groupRequest, resp kmsg.Response) {
			g := resp.(*kmsg.OffsetFetchResponse).Groups[0]
			switch {
			case g.ErrorCode != 0 || g.Topics[0].Partitions[0].ErrorCode != 0:
				return
			case g.Topics[0].Partitions[0].Offset != record.NoOffset:
				c.checkRead(r)
				d.count("transactional offset read")
				out.records = append(out.records, r)
			case committed && !r.exposedToLoss():
				d.fail("T3: a stable OffsetFetch misses %v after its commit was acknowledged", r)
			}
			missing--
			out.complete = missing == 0
		})
	}
}

// failoverRounds is how much longer than its timeout a transaction may stay open for one failover (T4). Timeouts must not rely on the
// resolver, whose limit is usually far longer.
const failoverRounds = 60

// heal ends all faults. The producers disappear and leave their transactions open.
func (c *txnCluster) heal() {
	c.drop = ""
	for _, p := range c.producers {
		p.pending = nil
	}
	dead := map[*World][]int32{}
	for _, w := range c.worlds {
		dead[w] = w.endFaults()
	}
	until := func(rounds int, fault string, done func() bool) {
		for c.runHealthy(dead); !done(); c.runHealthy(dead) {
			if rounds--; rounds == 0 {
				c.state.fail("%s; open: %v\n%v", fault, c.open(), c.worlds)
			}
		}
	}
	healed := func() bool {
		for _, w := range c.worlds {
			w.restoreLastCopies()
		}
		return !slices.ContainsFunc(c.worlds, func(w *World) bool { return !w.healed() || !w.scrubbed() })
	}
	until(healRounds, "no progress", healed)
	for range 6 { // in steps that keep sessions and ISRs intact
		c.advanceClock(txnTimeout / 6)
		c.runHealthy(dead)
	}
	idle := false
	until(failoverRounds, "T4: a transaction is open beyond its timeout", func() bool {
		req := kmsg.NewPtrListTransactionsRequest()
		req.StateFilters = []string{"Ongoing", "PrepareCommit", "PrepareAbort"}
		for _, s := range c.servingShards() {
			s.Post(req, func() bool { return false }, func(resp kmsg.Response) {
				r := resp.(*kmsg.ListTransactionsResponse)
				idle = r.ErrorCode == 0 && len(r.TransactionStates) == 0
			})
		}
		return idle && len(c.open()) == 0 && healed()
	})
	reads := map[*txnPartition]*txnRead{}
	for _, d := range c.data {
		until(failoverRounds, "T4: a consumer does not reach the end of "+d.topic, func() bool {
			reads[d] = c.readCommitted(d)
			d.runCallbacks()
			return reads[d].complete
		})
	}
	for _, t := range c.transactions {
		for _, r := range t.records {
			r.checkOutcome(reads[r.partition])
		}
	}
	c.state.count("transactions healed")
}

// open lists the transactions that are open at the leaders.
func (c *txnCluster) open() (open []partition.OpenTxn) {
	for _, d := range c.data {
		if n := d.anyLeader(); n != nil {
			open = append(open, n.replicas.OpenTxns()...)
		}
	}
	return open
}

// checkOutcome checks that the record is readable in the end if its transaction was read (T1) or its commit acknowledged (T3).
func (r *txnRecord) checkOutcome(final *txnRead) {
	d, t := r.partition, r.txn
	if !t.committed && !t.read || slices.Contains(final.records, r) {
		return
	}
	offset := int64(slices.IndexFunc(d.shadow.committed, func(e entry) bool { return e.recordID == r.recordID }))
	reported := slices.ContainsFunc(d.losses, func(o partition.OpenTxn) bool {
		return txn.ProducerOf(o) == t.identity && o.FirstOffset <= offset
	})
	switch {
	case offset >= 0 && offset < final.start:
	case offset < 0 && r.exposedToLoss(), reported && d.shadow.committed[offset].epoch < d.partitionState().LossEpoch:
		d.count("committed record lost in an unsafe election")
	case t.committed:
		d.fail("T3: %v is not readable although its commit was acknowledged", r)
	default:
		d.fail("T1: %v is not readable although records of that transaction were read", r)
	}
}
