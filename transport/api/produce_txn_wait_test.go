package api_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/fsm/txn"
	"cordwood/logstore/record"
	"cordwood/transport"
	"cordwood/transport/api"
	"cordwood/transport/api/apitest"
)

const (
	longestMarkerWait = 3 * time.Second
	stalled           = time.Hour // markers for a partition that is offline
)

// endingTransaction is a coordinator that rejects every new transaction until the previous one's markers are written.
type endingTransaction struct {
	api.Transactions
	writtenAt time.Time
	hung      atomic.Bool
}

func (c *endingTransaction) Do(ctx context.Context, _ int32, req kmsg.Request) kmsg.Response {
	if c.hung.Load() {
		<-ctx.Done()
		return txn.ErrorResponse(req, kerr.CoordinatorNotAvailable)
	}
	if time.Now().Before(c.writtenAt) {
		return txn.ErrorResponse(req, kerr.ConcurrentTransactions)
	}
	return txn.ErrorResponse(req, &kerr.Error{}) // code 0 for each partition
}

// logsWithoutTransactions has no open transaction, so that every batch needs the coordinator.
type logsWithoutTransactions struct{ api.TxnLogs }

func (logsWithoutTransactions) GuardTxn(record.PartitionID, int64, int16, int32) (partition.TxnGuard, error) {
	return partition.TxnGuard{}, nil
}

// nextTransaction is a producer that begins a transaction while its previous one ends.
type nextTransaction struct {
	t           *testing.T
	cluster     *apitest.Cluster
	coordinator *endingTransaction
	conn        *transport.ConnInfo
	version     int16
	epoch       int16
	timeout     time.Duration
	valueBytes  int
	otherBytes  int // that the frame has besides the request's fields
}

// withNextTransaction runs a test in a synctest bubble, on a node that lets one MiB of Produce requests wait.
func withNextTransaction(t *testing.T, markersTake time.Duration, test func(t *testing.T, p nextTransaction)) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.UnixMilli(1700000000000))) // the timestamp of a batch
		w := apitest.New(t, 1)
		apitest.NewLogs(t, w)
		w.Handlers = api.New(w.Handlers.Deps, api.Options{WaitingBytes: 2 << 20})
		_, err := w.Propose(t.Context(), &metadata.CreateTopics{Topics: []metadata.NewTopic{
			{ID: record.NewTopicID(), Name: "t", Rule: metadata.RuleISR, Assignment: [][]int32{{1}}},
		}})
		require.NoError(t, err)
		withTxnCoordinator(t, w)
		coordinator := &endingTransaction{writtenAt: time.Now().Add(markersTake)}
		w.Handlers.Transactions = coordinator
		w.Handlers.TxnLogs = logsWithoutTransactions{}
		test(t, nextTransaction{t: t, cluster: w, coordinator: coordinator, conn: connectionOf("kgo"), version: 12, timeout: 30 * time.Second})
	})
}

// produced is the outcome of a Produce request.
type produced struct {
	took time.Duration
	err  error
}

func (p nextTransaction) send(sequence int32) produced {
	plain := batch(strings.Repeat("v", p.valueBytes))
	h, err := record.ParseHeader(plain)
	require.NoError(p.t, err)
	h.Attributes |= record.AttrTransactional
	h.ProducerID, h.ProducerEpoch, h.BaseSequence = 1, p.epoch, sequence
	req := produceOf(-1, "t", map[int32][]byte{0: record.AppendBatch(nil, h, plain[record.HeaderSize:])})
	req.Version, req.TransactionID, req.TimeoutMillis = p.version, new("transfer"), int32(p.timeout.Milliseconds())

	began := time.Now()
	resp := p.cluster.Handlers.Handle(p.t.Context(), &transport.Request{
		Key: req.Key(), Version: req.Version, Body: req, Conn: p.conn, Frame: req.AppendTo(make([]byte, p.otherBytes)),
	})
	if resp.Wait != nil {
		resp = resp.Wait(p.t.Context())
	}
	return produced{time.Since(began), kerr.ErrorForCode(resp.Body.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)}
}

func TestProduceWaitsForThePreviousTransaction(t *testing.T) {
	for _, markersTake := range []time.Duration{0, 700 * time.Millisecond, 2900 * time.Millisecond} {
		withNextTransaction(t, markersTake, func(t *testing.T, p nextTransaction) {
			require.Equal(t, produced{took: markersTake}, p.send(0))
		})
	}
}

func TestAStalledTransactionDelaysOneRequestOfAConnection(t *testing.T) {
	withNextTransaction(t, stalled, func(t *testing.T, p nextTransaction) {
		require.Equal(t, produced{longestMarkerWait, kerr.ConcurrentTransactions}, p.send(0))
		require.Equal(t, produced{0, kerr.ConcurrentTransactions}, p.send(1), "a pipelined request")
		require.Equal(t, produced{0, kerr.ConcurrentTransactions}, p.send(0), "the retry")

		time.Sleep(stalled)
		require.Equal(t, produced{}, p.send(0))
		p.coordinator.writtenAt = time.Now().Add(time.Second)
		p.epoch++
		require.Equal(t, produced{took: time.Second}, p.send(0), "the next transaction waits again")
	})
}

func TestTheWaitForATransactionLeavesHalfOfTheTimeout(t *testing.T) {
	withNextTransaction(t, stalled, func(t *testing.T, p nextTransaction) {
		p.timeout = 900 * time.Millisecond
		require.Equal(t, produced{450 * time.Millisecond, kerr.ConcurrentTransactions}, p.send(0))
	})
}

// Before version 12, a batch that meets an ending transaction belongs to that one, and must not get into the next.
func TestVerificationDoesNotWaitForATransaction(t *testing.T) {
	withNextTransaction(t, time.Second, func(t *testing.T, p nextTransaction) {
		p.version = 11
		require.Equal(t, produced{0, kerr.NotEnoughReplicas}, p.send(0))
	})
}

func TestRequestsThatWaitForTransactionsHoldLimitedMemory(t *testing.T) {
	withNextTransaction(t, stalled, func(t *testing.T, p nextTransaction) {
		p.valueBytes = 600 << 10
		other := p
		other.conn = connectionOf("other")
		first := make(chan produced)
		go func() { first <- p.send(0) }()
		synctest.Wait()
		require.Equal(t, produced{0, kerr.ConcurrentTransactions}, other.send(0))
		require.Equal(t, produced{longestMarkerWait, kerr.ConcurrentTransactions}, <-first)
		require.Equal(t, produced{longestMarkerWait, kerr.ConcurrentTransactions}, other.send(0), "the memory is free again")

		wide := p
		wide.conn, wide.valueBytes, wide.otherBytes = connectionOf("wide"), 1, 100<<10
		require.Equal(t, produced{0, kerr.ConcurrentTransactions}, wide.send(0), "its decoded form counts too")
	})
}

func TestTheWaitForATransactionEndsIfItsCoordinatorHangs(t *testing.T) {
	withNextTransaction(t, stalled, func(t *testing.T, p nextTransaction) {
		time.AfterFunc(250*time.Millisecond, func() { p.coordinator.hung.Store(true) })
		const nextAttempt, callTimeout = 300 * time.Millisecond, 5 * time.Second
		require.Equal(t, produced{nextAttempt + callTimeout, kerr.NotEnoughReplicas}, p.send(0))
	})
}

func TestTheWaitForATransactionDoesNotDelayAShutdown(t *testing.T) {
	withNextTransaction(t, stalled, func(t *testing.T, p nextTransaction) {
		time.AfterFunc(250*time.Millisecond, p.cluster.Handlers.Close)
		require.Equal(t, produced{250 * time.Millisecond, kerr.ConcurrentTransactions}, p.send(0))
	})
}
