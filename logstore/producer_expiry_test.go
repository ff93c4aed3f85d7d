package logstore

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/record"
	"cordwood/logstore/vfs"
)

// TestProducer_ExpiresByArrivalOfItsLastBatch: backfills and mirrors carry old timestamps. Their retries must still be found.
func TestProducer_ExpiresByArrivalOfItsLastBatch(t *testing.T) {
	d := newTestDir(t)
	cfg := testConfig()
	cfg.RetentionMS = -1
	l := d.create(0, cfg)
	retry := func(when string, duplicate bool) {
		t.Helper()
		b, h := batchOf(1, 10, d.now.Add(-7*24*time.Hour).UnixMilli())
		h.ProducerID, h.ProducerEpoch, h.BaseSequence = 7, 0, 0
		b = record.AppendBatch(nil, h, b[record.HeaderSize:])
		h, err := record.ParseHeader(b)
		if err != nil {
			t.Fatal(err)
		}
		info, err := l.Append(b, &h, 0, false)
		if err != nil || info.Duplicate != duplicate {
			t.Fatalf("%s: %+v, %v; want duplicate %v", when, info, err, duplicate)
		}
	}
	pass := func(by time.Duration) {
		d.now = d.now.Add(by)
		d.Tick(d.now)
	}
	pass(time.Hour) // a log that had no producer for long is swept right after its first one
	retry("first", false)
	pass(0)
	retry("after a sweep", true)
	pass(23 * time.Hour)
	retry("after 23 hours", true)
	if err := d.CloseClean(context.Background()); err != nil {
		t.Fatal(err)
	}
	l = d.reopen(vfs.CrashKeep, 1, Clean, cfg)[0]
	pass(30 * time.Minute)
	retry("after a clean restart", true)
	pass(31 * time.Minute)
	retry("after more than a day, restart or not", false)

	l = d.reopen(vfs.CrashKeep, 1, ProcessCrash, cfg)[0] // the snapshot is older than the batch
	pass(23*time.Hour + 30*time.Minute)
	retry("after a crash", true)
	pass(time.Hour)
	retry("a day after a crash", false)
}

// TestProducer_ExpiresAfterClockWasSetBack: else a producer would be remembered until then.
func TestProducer_ExpiresAfterClockWasSetBack(t *testing.T) {
	s := &producers{}
	h := record.Header{ProducerID: 7, Count: 1}
	s.apply(&h, nil, 1_000_000)
	if s.expire(1000, 10); len(s.byID) != 1 {
		t.Fatal("expired at once")
	}
	if s.expire(1011, 10); len(s.byID) != 0 {
		t.Fatal("lives until the clock's mistake is reached")
	}
}

func newProducerNode(t *testing.T) *meteredNode {
	cfg := DefaultLogConfig()
	cfg.SegmentBytes, cfg.RetentionMS = 64<<10, -1
	return newMeteredNode(t, cfg)
}

// pass commits the log, and lets time go by.
func (n *meteredNode) pass(d time.Duration) {
	n.settle()
	n.d.now = n.d.now.Add(d)
	n.d.Tick(n.d.now)
	n.settle()
}

// copyFrom fetches up to an offset as a follower does, and returns the most producers that it has held between two responses.
func (n *meteredNode) copyFrom(leader *meteredNode, end int64) (most int) {
	for n.EndOffset() < end {
		_, err := n.AppendReplica(readAll(n.t, leader.Log, n.EndOffset(), min(n.EndOffset()+100, end), 1<<20), leader.LastEpoch())
		require.NoError(n.t, err)
		n.SetHighWatermark(n.EndOffset())
		n.ExpireProducersBelow(leader.ProducersExpiredBelow())
		most = max(most, len(n.producers.byID))
	}
	return most
}

func (n *meteredNode) producerIDs() (ids []int64) {
	for _, p := range n.Producers() {
		ids = append(ids, p.ProducerID)
	}
	return ids
}

func (n *meteredNode) snapshotBytes() (bytes int) {
	offsets, err := n.snapshots()
	require.NoError(n.t, err)
	for _, offset := range offsets {
		bytes += len(content(n.t, n.d.mem, segmentPath(n.path, offset, snapshotSuffix)))
	}
	return bytes
}

func TestNewReplicaKeepsOnlyTheProducersThatItsLeaderKeeps(t *testing.T) {
	for _, class := range []RestartClass{Clean, ProcessCrash, LossyPower} {
		leader := newProducerNode(t)
		for id := range int64(10_000) {
			require.NoError(t, appendIdempotent(leader.Log, id, 0))
			if id%2000 == 1999 {
				leader.pass(25 * time.Hour)
			}
		}
		require.NoError(t, appendIdempotent(leader.Log, 10_000, 0))
		leader.settle()
		leader.restart(class)
		leader.pass(time.Hour)
		require.Equal(t, []int64{10_000}, leader.producerIDs(), class)

		replica := newProducerNode(t)
		require.Equal(t, 1, replica.copyFrom(leader, leader.EndOffset()), class)
		require.Equal(t, leader.producerIDs(), replica.producerIDs())
		require.Less(t, replica.snapshotBytes(), int(replica.Size()/10))
		require.Equal(t, leader.ProducersExpiredBelow(), replica.ProducersExpiredBelow(), "for the day on which it leads")
		requireProducerStates(t, replica.d, 1)
	}
}

func TestReplicaKeepsEveryProducerThatMayStillMatter(t *testing.T) {
	const open, lateMarker, expired, pipelined = 1, 2, 3, 4
	for _, restarts := range []bool{false, true} {
		leader := newProducerNode(t)
		for _, id := range []int64{open, lateMarker} {
			b, h := producerBatch(id, 0, true)
			_, err := leader.Append(b, &h, 0, false)
			require.NoError(t, err)
		}
		require.NoError(t, appendIdempotent(leader.Log, expired, 0))
		leader.pass(23 * time.Hour)
		marker := record.NewEndMarker(record.EndMarker{ProducerID: lateMarker, Commit: true})
		h, err := record.ParseHeader(marker)
		require.NoError(t, err)
		_, err = leader.Append(marker, &h, 0, false)
		require.NoError(t, err)
		require.NoError(t, appendIdempotent(leader.Log, pipelined, 0))
		earlierBatchEnd := leader.EndOffset()
		for sequence := range int32(batchesKept) {
			require.NoError(t, appendIdempotent(leader.Log, pipelined, 1+sequence))
		}

		replica := newProducerNode(t)
		replica.copyFrom(leader, earlierBatchEnd)
		if restarts { // a snapshot does not say where a marker is
			replica.restart(Clean)
			replica.producers = *mustLoadSnapshot(t, replica.Log)
		}
		leader.pass(2 * time.Hour)
		replica.ExpireProducersBelow(leader.ProducersExpiredBelow())
		require.Equal(t, []int64{open, lateMarker, pipelined}, replica.producerIDs())
	}
}

func mustLoadSnapshot(t *testing.T, l *Log) *producers {
	s, at, err := l.newestSnapshot(0, l.EndOffset())
	require.NoError(t, err)
	require.Equal(t, l.EndOffset(), at)
	return s
}

func TestDamagedProducerStateNamesAndAdoptsNoExpiry(t *testing.T) {
	leader, replica := newProducerNode(t), newProducerNode(t)
	require.NoError(t, appendIdempotent(leader.Log, 1, 0))
	replica.copyFrom(leader, leader.EndOffset())
	leader.pass(25 * time.Hour)
	replica.markStale(0)
	replica.ExpireProducersBelow(leader.ProducersExpiredBelow())
	require.Equal(t, []int64{1}, replica.producerIDs())
	require.Positive(t, leader.ProducersExpiredBelow())
	leader.markStale(0)
	require.Zero(t, leader.ProducersExpiredBelow())
}

// Other batches take the offsets, and they are not old. Every disk call is a crash point.
func TestExpiryOfProducersNeverCoversOffsetsThatTheLogHasLost(t *testing.T) {
	for name, lose := range map[string]func(n *meteredNode){
		"truncation": func(n *meteredNode) { require.NoError(t, n.Truncate(4)) },
		"reset":      func(n *meteredNode) { require.NoError(t, n.Reset(4, 0)) },
		"lost tail": func(n *meteredNode) {
			require.NoError(t, truncateFile(n.d.mem, segmentPath(n.path, 0, logSuffix), n.view.Load().recent[4].pos))
			n.restart(LossyMedia)
		},
	} {
		n := newProducerNode(t)
		for id := range int64(10) {
			require.NoError(t, appendIdempotent(n.Log, id, 0))
		}
		n.pass(25 * time.Hour)
		require.EqualValues(t, 10, n.state.Load().expiredProducersEnd)
		checkCrash := func() {
			crashed := &meteredNode{t: t, d: &testDir{t: t, now: n.d.now}, cfg: n.cfg}
			crashed.startOn(n.d.mem.Crash(vfs.CrashLose, 0), LossyMedia)
			require.LessOrEqual(t, crashed.ProducersExpiredBelow(), crashed.EndOffset(), name)
		}
		n.disk.FS = crashPointFS{n.d.mem, checkCrash}
		lose(n)
		for id := range int64(10) {
			require.NoError(t, appendIdempotent(n.Log, 100+id, 0))
		}
		n.settle()
		n.restart(ProcessCrash)
		n.pass(time.Hour)
		require.LessOrEqual(t, n.ProducersExpiredBelow(), int64(4), name)
		require.Len(t, n.producerIDs(), 10, name)
	}
}

// Snapshots, resume points and batches still have the expired producers. If those returned, they would count as a leak again.
func TestExpiredProducersDoNotReturnWithARebuiltState(t *testing.T) {
	const leaked, neighbour = 3000, 1_000_000
	for name, rebuild := range map[string]func(n *meteredNode){
		"clean restart": func(n *meteredNode) { n.restart(Clean) },
		"crash":         func(n *meteredNode) { n.restart(ProcessCrash) },
		"power loss":    func(n *meteredNode) { n.restart(LossyPower) },
		"truncation":    func(n *meteredNode) { require.NoError(n.t, n.Truncate(n.EndOffset()-1)) },
		"repair": func(n *meteredNode) {
			n.markStale(0)
			rebuilt, err := n.RebuildState()
			require.NoError(n.t, err)
			require.True(n.t, rebuilt)
		},
	} {
		// With many later batches, the newest snapshot lies above all batches of the expired producers.
		for _, laterBatches := range []int32{2, 3000} {
			t.Run(fmt.Sprint(name, "/", laterBatches), func(t *testing.T) {
				n := newProducerNode(t)
				for id := range int64(leaked) {
					require.NoError(t, appendIdempotent(n.Log, id, 0))
				}
				n.pass(23 * time.Hour)
				for sequence := range laterBatches {
					require.NoError(t, appendIdempotent(n.Log, neighbour, sequence))
				}
				n.pass(2 * time.Hour)
				requireProducerStates(t, n.d, 1)

				rebuild(n)
				requireProducerStates(t, n.d, 1)
				require.Equal(t, []int64{neighbour}, n.producerIDs())
			})
		}
	}
}

// A producer may have been retrying for as long as the node was down, so a start forgets only those that had expired before.
func TestStartExpiresNoFurtherProducer(t *testing.T) {
	for _, class := range []RestartClass{Clean, ProcessCrash, LossyPower} {
		n := newProducerNode(t)
		require.NoError(t, appendIdempotent(n.Log, 1, 0))
		n.pass(23 * time.Hour)
		require.NoError(t, appendIdempotent(n.Log, 2, 0))
		n.pass(2 * time.Hour)
		n.d.now = n.d.now.Add(48 * time.Hour)
		n.restart(class)
		require.Equal(t, []int64{2}, n.producerIDs(), class)
	}
}

// Such a log writes no snapshot when it closes, so it starts from the one that has the producers of its deleted batches.
func TestExpiredProducersDoNotReturnToAnEmptiedLog(t *testing.T) {
	for _, class := range []RestartClass{Clean, ProcessCrash, LossyPower} {
		n := newProducerNode(t)
		for id := range int64(10) {
			require.NoError(t, appendIdempotent(n.Log, id, 0))
		}
		n.settle()
		require.NoError(t, n.RaiseStart(n.EndOffset()))
		requireProducerStates(t, n.d, 10)
		n.pass(25 * time.Hour)
		n.restart(class)
		requireProducerStates(t, n.d, 0)
	}
}

func TestSequencesOfDeletedBatchesAreCountedAndExpire(t *testing.T) {
	for name, startWithSequences := range map[string]func(n *meteredNode){
		"full truncation": func(n *meteredNode) { require.NoError(n.t, n.Truncate(n.StartOffset())) },
		"new replica": func(n *meteredNode) {
			sequences := n.DeletedSequences(10)
			require.NoError(n.t, n.Reset(10, 0))
			n.pass(0) // finds no producer, and so schedules no sweep
			require.NoError(n.t, n.InheritSequences(sequences))
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newProducerNode(t)
			for id := range int64(11) {
				require.NoError(t, appendIdempotent(n.Log, id, 0))
			}
			n.settle()
			require.NoError(t, n.RaiseStart(10))
			startWithSequences(n)
			requireProducerStates(t, n.d, 10)
			n.pass(25 * time.Hour)
			requireProducerStates(t, n.d, 0)
		})
	}
}
