package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/cluster/replica"
	"cordwood/fsm/metadata"
)

// streamTo makes followers of A distant, and returns when each has a stream with nothing in flight.
func streamTo(t *testing.T, w *World, ids ...int32) {
	t.Helper()
	produceCommitted(t, w, 1)
	for _, id := range ids {
		require.Greater(t, w.node(id).replicas.SetRoundTrip(A, 4*time.Millisecond), 8)
	}
	produceCommitted(t, w, 1)
}

// servedFetch returns a follower's next fetch, whose response is on its way.
func servedFetch(t *testing.T, w *World, id int32) *fetch {
	t.Helper()
	f := w.nextFetch(id)
	require.True(t, w.serveFetch(f))
	return f
}

// produceStreamed writes batches to A, and returns them with one response for each on its way to a follower.
func produceStreamed(t *testing.T, w *World, id int32, batches int) (written []*produceCall, responses []*fetch) {
	t.Helper()
	for range batches {
		written = append(written, w.produceOne(A, acksAll))
		f := servedFetch(t, w, id)
		require.NotEmpty(t, f.resp.Topics[0].Partitions[0].RecordBatches, "the leader does not wait for a new position")
		responses = append(responses, f)
	}
	return written, responses
}

// deliverToFullDisk delivers a response that the follower cannot append, and lets its backoff pass.
func deliverToFullDisk(t *testing.T, w *World, f *fetch) {
	t.Helper()
	before := w.logEnd(f.from.id)
	f.from.disk.SetCapacity(1)
	w.deliverResponse(f)
	require.Equal(t, before, w.logEnd(f.from.id))
	f.from.disk.SetCapacity(0)
	w.advanceTime(2 * time.Second)
	f.from.dir.Tick(w.now)
}

func TestS170_RecordsInFlightDoNotCommit(t *testing.T) {
	forEachDurability(t, Setup{Replicas: 2, KeepLeaders: true}, func(t *testing.T, w *World) {
		streamTo(t, w, B)
		written, responses := produceStreamed(t, w, B, 3)
		w.flushNodes(A)
		var later []*fetch
		for i, f := range responses {
			require.False(t, written[i].acked())
			w.deliverResponse(f)
			w.node(B).replica().Flush()
			later = append(later, servedFetch(t, w, B))
			require.True(t, written[i].acked(), "one round trip after it was sent")
			require.Equal(t, w.logEnd(B), w.highWatermark(A))
		}
		for _, f := range later {
			w.deliverResponse(f)
		}
	})
}

func TestS171_ReportOvertakenByDeleteRecordsResetsNothing(t *testing.T) {
	runScenario(t, Setup{Rule: metadata.RuleQuorum, KeepLeaders: true}, func(t *testing.T, w *World) {
		streamTo(t, w, C)
		_, responses := produceStreamed(t, w, C, 3)
		w.replicateTo(B)
		w.deliverResponse(responses[0])
		report := w.nextFetch(C)
		w.deliverResponse(responses[1])
		start := w.logEnd(C)
		require.NoError(t, w.node(A).replica().RaiseStart(start))
		require.True(t, w.serveFetch(report))
		w.deliverResponse(responses[2])
		w.deliverResponse(report)
		require.Equal(t, w.logEnd(A), w.logEnd(C))
		require.Equal(t, start, w.log(C).StartOffset())
	})
}

func TestS172_FailedAppendStartsANewStream(t *testing.T) {
	runScenario(t, Setup{Replicas: 2, KeepLeaders: true}, func(t *testing.T, w *World) {
		streamTo(t, w, B)
		written, responses := produceStreamed(t, w, B, 1)
		deliverToFullDisk(t, w, responses[0])
		w.replicateTo(B)
		require.True(t, written[0].acked())
	})
}

// TestS173_NewStreamDoesNotWaitForOlderRequests: the rest of the old stream is dropped, and the new one begins in the response to a
// request that is older than its position.
func TestS173_NewStreamDoesNotWaitForOlderRequests(t *testing.T) {
	runScenario(t, Setup{Replicas: 2, KeepLeaders: true}, func(t *testing.T, w *World) {
		streamTo(t, w, B)
		_, responses := produceStreamed(t, w, B, 2)
		older := w.nextFetch(B)
		w.receiveFetch(older, allBatches)
		deliverToFullDisk(t, w, responses[0])
		end := w.logEnd(B)
		restart := w.nextFetch(B)
		w.receiveFetch(restart, allBatches)
		w.deliverResponse(responses[1])
		require.Equal(t, end, w.logEnd(B))
		require.True(t, w.serveFetch(older))
		w.deliverResponse(older)
		require.True(t, w.serveFetch(restart))
		require.Empty(t, restart.resp.Topics)
		require.Equal(t, w.logEnd(A), w.logEnd(B))
	})
}

// TestS174_EntryAfterAGapIsDroppedWhole: no connection reorders responses, but the follower does not rely on that.
func TestS174_EntryAfterAGapIsDroppedWhole(t *testing.T) {
	runScenario(t, Setup{Rule: metadata.RuleQuorum, KeepLeaders: true}, func(t *testing.T, w *World) {
		streamTo(t, w, C)
		end := w.logEnd(C)
		_, responses := produceStreamed(t, w, C, 2)
		require.NoError(t, w.node(C).replicas.Take(responses[1].step, responses[1].resp))
		require.Equal(t, end, w.logEnd(C))
		w.replicateTo(C)
		require.Equal(t, w.logEnd(A), w.logEnd(C))
	})
}

// TestS175_StreamToAnOldDiskStartsOver: a follower with an old disk must not bring a deleted key back, even if its first accepted position
// starts a stream.
func TestS175_StreamToAnOldDiskStartsOver(t *testing.T) {
	runCompacted(t, func(t *testing.T, w *World) {
		w.produceValue(A, keyA)
		w.replicateTo(B, C)
		w.node(C).replica().Flush()
		w.node(C).copyDisk()
		w.kill(C)
		w.startNodes(C)
		w.produceTombstone(A, keyA)
		w.replicateTo(B, C)
		w.roll()
		w.compactAwayTombstones()
		w.node(C).restoreDisk()
		w.startNodes(C)
		opening := servedFetch(t, w, C)
		opening.resp.Topics[0].Partitions[0].ErrorCode = -1
		w.deliverResponse(opening)
		require.Greater(t, w.node(C).replicas.SetRoundTrip(A, 4*time.Millisecond), 8)
		w.advanceTime(time.Second)
		w.replicateTo(C)
		require.Equal(t, w.logEnd(A), w.logEnd(C))
		require.Zero(t, w.value(C, keyA))
	})
}

// steadyLoad writes to A every 100 ms. B is next to it, and C is 200 ms away in each direction.
type steadyLoad struct {
	requests, responses []*fetch // of C, in flight
}

// run continues for a time, or until done returns true, and reports which.
func (s *steadyLoad) run(t *testing.T, w *World, limit time.Duration, done func() bool) bool {
	t.Helper()
	const step, delay = 100 * time.Millisecond, 2
	w.fetchOnce(C) // opens its session
	defer w.closeConnection(w.node(C), w.node(C).brokerEpoch, replica.StepConnection{Leader: A})
	w.node(C).replicas.SetRoundTrip(A, 2*delay*step)
	for range limit / step {
		w.advanceTime(step)
		w.produceOne(A, acksAll)
		w.fetchOnce(B)
		w.fetchOnce(B)
		if len(s.responses) == delay {
			w.deliverResponse(s.responses[0])
			s.responses = s.responses[1:]
		}
		if len(s.requests) == delay {
			require.True(t, w.serveFetch(s.requests[0]))
			s.requests, s.responses = s.requests[1:], append(s.responses, s.requests[0])
		}
		s.requests = append(s.requests, w.nextFetch(C))
		w.deliverAll()
		w.applyMetadata()
		if done() {
			return true
		}
	}
	return false
}

func TestS176_DistantFollowerStaysInSyncUnderSteadyLoad(t *testing.T) {
	forEachRule(t, Setup{KeepLeaders: true}, func(t *testing.T, w *World) {
		produceCommitted(t, w, 1)
		left := new(steadyLoad).run(t, w, 25*time.Second, func() bool { return len(w.partitionState().ISR) < 3 })
		require.False(t, left)
	})
}

// restartBehind restarts C outside the ISR.
func restartBehind(t *testing.T, w *World) {
	t.Helper()
	produceCommitted(t, w, 1)
	w.kill(C)
	w.fenceNodes(C)
	w.applyMetadata()
	w.produceOne(A, acksAll)
	w.replicateTo(B)
	w.startNodes(C)
	w.applyMetadata()
	require.NotContains(t, w.partitionState().ISR, C)
}

func TestS177_DistantFollowerJoinsUnderSteadyLoad(t *testing.T) {
	forEachRule(t, Setup{KeepLeaders: true}, func(t *testing.T, w *World) {
		restartBehind(t, w)
		paused := false
		joined := new(steadyLoad).run(t, w, 5*time.Second, func() bool {
			paused = paused || w.highWatermark(A) < w.logEnd(A)
			return slices.Contains(w.partitionState().ISR, C)
		})
		require.True(t, joined)
		require.Equal(t, w.partitionState().Rule == metadata.RuleISR, paused, "only the isr rule waits for it")
		require.True(t, w.trusted(C))
	})
}

func TestS178_CommitsResumeIfAnAwaitedFollowerFails(t *testing.T) {
	runScenario(t, Setup{KeepLeaders: true}, func(t *testing.T, w *World) {
		restartBehind(t, w)
		require.True(t, new(steadyLoad).run(t, w, 5*time.Second, func() bool { return w.highWatermark(A) < w.logEnd(A) }))
		w.kill(C)
		w.advanceTime(time.Second)
		require.Less(t, w.highWatermark(A), w.logEnd(A))
		w.advanceTime(1100 * time.Millisecond)
		require.Equal(t, w.logEnd(A), w.highWatermark(A))
	})
}
