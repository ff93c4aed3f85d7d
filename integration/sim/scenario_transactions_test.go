package sim

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
)

// txnScript is a scripted txnCluster with two partitions in memory and one initialized producer.
type txnScript struct {
	*txnCluster
	*require.Assertions
	p       *txnProducer
	x, y    *txnPartition
	version int
}

// runTransactional runs a scenario under both rules and both transaction versions. Then the cluster heals, and the invariants of
// txn_invariants.go must hold.
func runTransactional(t *testing.T, scenario func(s txnScript)) {
	runTransactionalUnder(t, metadata.RuleISR, scenario)
	runTransactionalUnder(t, metadata.RuleQuorum, scenario)
}

func runTransactionalUnder(t *testing.T, rule metadata.CommitRule, scenario func(s txnScript)) {
	for version := 1; version <= 2; version++ {
		t.Run(sprintf("%s/v%d", rule, version), func(t *testing.T) {
			p := Profile{Scripted: true, KeepLeaders: true, Nodes: 3, Replicas: 3, MinISR: 2, Rule: rule, Durability: metadata.DurabilityMemory}
			c := newTxnCluster(1, p, p, p)
			defer reportFault(t, &c.state)
			for _, w := range c.worlds {
				w.endFaults()
			}
			s := txnScript{c, require.New(t), c.newProducer("a", version), c.data[0], c.data[1], version}
			s.p.init()
			s.run()
			scenario(s)
			c.heal()
		})
	}
}

// run lets the cluster work for three seconds, while the producer retries.
func (s txnScript) run() {
	for range 10 {
		s.runHealthy(nil)
		if r := s.p.pending; r != nil && r.rejected {
			r.send()
		}
	}
}

func (s txnScript) write(d *txnPartition) *txnRecord {
	r := s.p.write(d)
	s.run()
	return r
}

func (s txnScript) end(commit bool) {
	s.p.end(commit)
	s.run()
}

func (s txnScript) requireReadCommitted(d *txnPartition, want ...*txnRecord) {
	s.Equal(sprintf("%v", want), sprintf("%v", s.readCommitted(d).records))
}

// redeliver delivers the first message with a prefix again.
func (s txnScript) redeliver(prefix string) {
	s.deliver(s.history[slices.IndexFunc(s.history, func(m *rpc) bool { return strings.HasPrefix(m.what, prefix) })])
	s.run()
}

// loseWritesOf makes x lose exactly what is written during f, by a power loss on all of its nodes.
func (s txnScript) loseWritesOf(f func()) {
	for _, n := range s.x.nodes {
		n.replica().Flush()
	}
	f()
	s.x.cutPower(A, B, C)
	s.run()
	s.Equal(1, s.x.Counts["records given up"])
}

// restartLeader kills a partition's leader.
func (s txnScript) restartLeader(w *World) {
	leader := w.partitionState().Leader
	w.kill(leader)
	w.fenceNodes(leader)
	s.run()
}

func TestS30_UncommittedMarkerIsWrittenAgainAfterAFailover(t *testing.T) {
	runTransactional(t, func(s txnScript) {
		x, y := s.write(s.x), s.write(s.y)
		s.drop = "marker t0"
		s.end(true)
		s.drop = ""
		for range 2 { // the duplicate must wait for the commit too
			s.sendMarkers()
			s.deliver(s.takeMessage(0))
			s.x.runCallbacks()
			s.Empty(s.net, "the marker is on the leader alone")
		}
		s.requireReadCommitted(s.x)
		s.restartLeader(s.x.World)
		s.requireReadCommitted(s.x, x)
		s.requireReadCommitted(s.y, y)
	})
}

func TestS31_DelayedRequestsDoNotAffectTheNextTransaction(t *testing.T) {
	runTransactional(t, func(s txnScript) {
		first := s.write(s.x)
		s.end(true)
		s.write(s.x)
		for _, prefix := range []string{"EndTxn", "marker", "Produce", "verify"} { // EndTxn arrives under version 2 only
			s.redeliver(prefix)
			s.Len(s.open(), 1, prefix)
		}
		s.end(false)
		s.requireReadCommitted(s.x, first)
	})
}

// TestS73_AbortMarkerLostCommit: the next COMMIT must not commit the aborted records, however long the coordinator is unreachable.
func TestS73_AbortMarkerLostCommit(t *testing.T) {
	runTransactional(t, func(s txnScript) {
		s.write(s.x)
		s.drop = "lookup"
		s.loseWritesOf(func() { s.end(false) })
		s.restartLeader(s.x.World) // the next leader must recognize the orphan too
		next := s.write(s.x)
		s.False(next.acked)
		s.Len(s.open(), 1, "an unreachable coordinator causes no abort")
		s.drop = ""
		s.run()
		s.run()
		s.Equal(s.version == 1, len(s.x.losses) > 0, "only version 2 proves the abort")
		s.Equal(s.version == 2, s.p.ready, "without proof the producer is fenced")
		if s.version == 1 {
			s.p.identity = noIdentity
			s.p.init()
			s.run()
			next = s.write(s.x)
		}
		s.end(true)
		s.requireReadCommitted(s.x, next)
	})
}

// TestS74_AbortMarkerLostAfterTheNextCommit: the coordinator's latest outcome is a commit, but not that of the orphan.
func TestS74_AbortMarkerLostAfterTheNextCommit(t *testing.T) {
	for _, drop := range []string{"", "marker"} { // CompleteCommit, and PrepareCommit with a marker still to come
		runTransactional(t, func(s txnScript) {
			s.write(s.x)
			s.loseWritesOf(func() {
				s.end(false)
				s.write(s.x)
				s.drop = drop
				s.end(true)
				s.drop = ""
			})
			s.run()
			s.Empty(s.open())
			s.requireReadCommitted(s.x)
		})
	}
}

func TestS75_LostCommitMarkerIsRestoredOnlyWithProof(t *testing.T) {
	runTransactional(t, func(s txnScript) {
		r := s.write(s.x)
		s.loseWritesOf(func() { s.end(true) })
		s.run()
		if s.version == 2 {
			s.requireReadCommitted(s.x, r)
			s.Empty(s.x.losses)
			return
		}
		s.requireReadCommitted(s.x)
		s.NotEmpty(s.x.losses)
		s.Equal(r.offset, s.x.losses[0].FirstOffset)
	})
}

func TestS76_CommitFailsAfterALoss(t *testing.T) {
	runTransactional(t, func(s txnScript) {
		r := s.write(s.y)
		s.loseWritesOf(func() { s.write(s.x) })
		s.restartLeader(s.state)
		s.drop = "response to EndTxn"
		s.end(true)
		if s.drop = ""; s.version == 1 {
			s.redeliver("AddPartitionsToTxn") // must not begin a transaction that the retry then commits
		}
		s.redeliver("EndTxn")
		s.Nil(s.p.pending)
		s.False(r.txn.committed)
		s.requireReadCommitted(s.y)
	})
}

func TestS77_FailoversDoNotExtendATransactionTimeout(t *testing.T) {
	runTransactional(t, func(s txnScript) {
		deadline := s.state.now.Add(txnTimeout)
		s.write(s.x)
		for s.state.now.Before(deadline) {
			s.Len(s.open(), 1)
			s.restartLeader(s.state)
		}
		s.run()
		s.Empty(s.open())
	})
}

// TestS78_BatchDoesNotFollowItsOwnMarker: the transaction is aborted between the verification and the append (KIP-890).
func TestS78_BatchDoesNotFollowItsOwnMarker(t *testing.T) {
	runTransactional(t, func(s txnScript) {
		s.drop = "response to verify"
		s.write(s.x)
		s.drop = ""
		s.end(false)
		s.redeliver("response to verify")
		s.redeliver("Produce")
		s.Empty(s.open())
	})
}

// TestS79_SharedEpochProvesNothing: a version 1 transaction is aborted, and the next one commits in the same epoch under either version.
func TestS79_SharedEpochProvesNothing(t *testing.T) {
	runTransactional(t, func(s txnScript) {
		s.p.versions = []int{1}
		s.write(s.x)
		s.loseWritesOf(func() {
			s.end(false)
			s.p.versions = []int{s.version}
			s.write(s.y)
			s.end(true)
		})
		s.run()
		s.requireReadCommitted(s.x)
	})
}

func TestS80_MarkersWaitForTheDecisionToCommit(t *testing.T) {
	runTransactional(t, func(s txnScript) {
		s.write(s.x)
		s.p.end(true)
		s.deliver(s.takeMessage(0))
		for range 3 {
			s.stepShards()
			s.sendMarkers()
		}
		for len(s.net) > 0 {
			s.deliver(s.takeMessage(0))
		}
		s.state.cutPower(A, B, C) // PrepareCommit is lost, so the transaction times out
		s.run()
		s.requireReadCommitted(s.x)
	})
}

func TestS81_DelayedResolutionDoesNotEndTheNextTransaction(t *testing.T) {
	runTransactional(t, func(s txnScript) {
		s.write(s.x)
		s.loseWritesOf(func() { s.end(false) })
		s.p.identity = noIdentity
		s.p.init()
		s.run()
		next := s.write(s.x)
		s.redeliver("response to lookup")
		s.end(true)
		s.requireReadCommitted(s.x, next)
	})
}

// TestS82_LeaderAndCoordinatorAgreeOnTheLossEpoch: after an unclean election of B, A still commits alone.
func TestS82_LeaderAndCoordinatorAgreeOnTheLossEpoch(t *testing.T) {
	splitBrain := func(s txnScript) {
		w := s.x
		s.NoError(w.alterTopic(metadata.TopicConfigChange{MinISR: 1}))
		w.fenceNodes(B, C)
		w.applyMetadata()
		s.refreshImage()
		w.healing, w.node(A).lag = false, oldMetadata
		w.fenceNodes(A)
		w.unfenceNodes(B, C)
		w.requestUncleanElection(B)
		w.runController()
		s.Equal(B, w.partitionState().Leader)
	}
	t.Run("coordinator lags", func(t *testing.T) {
		runTransactionalUnder(t, metadata.RuleISR, func(s txnScript) {
			splitBrain(s)
			s.staleImage, s.x.produceTo = true, s.x.node(B)
			s.write(s.x)
			s.end(false) // its marker goes to A
			s.staleImage = false
			s.Empty(s.x.node(B).replicas.OpenTxns(), "the next COMMIT would include it")
		})
	})
	t.Run("leader lags", func(t *testing.T) {
		runTransactionalUnder(t, metadata.RuleISR, func(s txnScript) {
			splitBrain(s)
			s.x.produceTo = s.x.node(A)
			r := s.write(s.x)
			s.x.produceTo, s.x.healing = nil, true
			s.run()
			s.end(true)
			s.requireReadCommitted(s.x, r)
		})
	})
}

// TestS83_ProducerCannotContinueAfterATimeout: its next record would begin a new transaction, which would commit without the first one.
func TestS83_ProducerCannotContinueAfterATimeout(t *testing.T) {
	runTransactional(t, func(s txnScript) {
		deadline := s.state.now.Add(txnTimeout)
		s.write(s.x)
		for s.state.now.Before(deadline) {
			s.run()
		}
		s.run()
		s.Empty(s.open())
		s.False(s.write(s.y).acked)
	})
}

func TestS84_TransactionalBatchWithAcksOneWaitsForTheCommit(t *testing.T) {
	runTransactional(t, func(s txnScript) {
		s.write(s.x) // so that the next batch needs no verification
		r := s.p.write(s.x)
		r.acks = 1
		s.deliver(s.takeMessage(0))
		s.x.runCallbacks()
		s.Empty(s.net, "the batch is on the leader alone")
		s.run()
		s.True(r.acked)
	})
}
