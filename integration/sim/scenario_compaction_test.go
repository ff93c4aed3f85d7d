package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/logstore/vfs"
)

// The scenarios of compaction. After every step each replica is compared with what was committed, and at the end all have
// the newest value of each key.

// runCompacted runs a scenario under both rules with three replicas of a compacted topic, led by A. Its last record may be removed too.
func runCompacted(t *testing.T, scenario func(t *testing.T, w *World)) {
	forEachRule(t, Setup{Compact: true, KeepLeaders: true, maxLag: true}, scenario)
}

const keyA, keyB = 0, 1

// recordIDForKey returns a new record id that maps to a key, as a tombstone or a value.
func (w *World) recordIDForKey(key int, tombstone bool) int {
	for w.clients.lastRecordID++; keyOf(w.clients.lastRecordID) != key || isTombstone(w.clients.lastRecordID) != tombstone; {
		w.clients.lastRecordID++
	}
	return w.clients.lastRecordID
}

// produceValue writes a new value of a key to a node, and produceTombstone writes a tombstone.
func (w *World) produceValue(id int32, key int) int {
	return w.produceKeyed(id, w.recordIDForKey(key, false))
}
func (w *World) produceTombstone(id int32, key int) int {
	return w.produceKeyed(id, w.recordIDForKey(key, true))
}

func (w *World) produceKeyed(id int32, recordID int) int {
	n := w.node(id)
	w.sendProduce(n, &produceCall{to: n, brokerEpoch: n.brokerEpoch, acks: acksAll, recordIDs: []int{recordID}}, w.newBatch(recordID))
	if w.check(); w.shadow.written[epochOffset{n.leader().Epoch(), w.logEnd(id) - 1}] != recordID {
		w.fail("node %d does not take record %d", id, recordID)
	}
	return recordID
}

// roll seals the segments of all running nodes, as segment.ms does.
func (w *World) roll() {
	w.now = w.now.Add(segmentAge + time.Second)
	for _, n := range w.nodes {
		if n.up() {
			n.dir.Tick(w.now)
		}
	}
	w.runWithoutFaults() // replicas that did not fetch for so long are in sync again
}

// compactNodes lets nodes compact their logs until nothing is left to do.
func (w *World) compactNodes(ids ...int32) {
	for range 3 {
		for _, id := range ids {
			w.compact(w.node(id))
			w.check()
		}
	}
}

// compactAwayTombstones compacts all logs until tombstones and markers are gone.
func (w *World) compactAwayTombstones() {
	for range 4 {
		w.compactNodes(w.running()...)
		w.advanceTime(deleteRetention)
		w.runWithoutFaults()
	}
}

// value returns the record id of a key's value at a node; 0 without one.
func (w *World) value(id int32, key int) int {
	var v consumerView
	l := w.log(id)
	if err := w.scan(l, l.EndOffset(), v.consume); err != nil {
		w.fail("node %d cannot read its log: %v", id, err)
	}
	return v.values[key]
}

// wipe gives a node an empty disk.
func (w *World) wipe(id int32) {
	n := w.node(id)
	if n.up() {
		n.crash(vfs.CrashKeep)
	}
	n.disk, n.hasOlderDisk = vfs.NewMem(w.clock), true
	w.fenceNodes(id)
	w.startNodes(id)
}

// TestS56_EpochOfRemovedRecordsStaysKnown: all records of an epoch are cleaned away while an empty replica copies the log, and the leader
// dies at any step of that.
func TestS56_EpochOfRemovedRecordsStaysKnown(t *testing.T) {
	for steps := range 6 {
		runCompacted(t, func(t *testing.T, w *World) {
			w.produceValue(A, keyA)
			w.replicateTo(B, C)
			moveLeaderTo(t, w, B, B, C)
			for range 3 {
				w.produceValue(B, keyA) // all that epoch 1 has
			}
			w.replicateTo(A, C)
			moveLeaderTo(t, w, A, A, B)
			last := w.produceValue(A, keyA)
			w.replicateTo(B, C)
			w.roll()
			w.compactNodes(A, B)
			w.produceValue(A, keyB)
			w.replicateTo(B)
			w.wipe(C)
			for range steps {
				w.fetchOneBatch(C)
			}
			w.kill(A)
			w.fenceNodes(A)
			w.runController()
			require.NotEqual(t, C, w.partitionState().Leader, "the copy is not complete")
			w.startNodes(A)
			w.runWithoutFaults()
			require.Equal(t, last, w.value(C, keyA))
			requireNoUnsafeElection(t, w)
		})
	}
}

// TestS57_CopyOfACleanedLogServesOthers: B copied what A had cleaned, and never cleaned itself. C is empty, or ends inside an empty batch.
func TestS57_CopyOfACleanedLogServesOthers(t *testing.T) {
	for name, before := range map[string]int{"empty": 0, "inside an empty batch": 2} {
		t.Run(name, func(t *testing.T) {
			runCompacted(t, func(t *testing.T, w *World) {
				for range before {
					w.produceValue(A, keyA)
				}
				w.replicateTo(B, C)
				w.kill(C)
				w.fenceNodes(C)
				w.runController()
				for range 4 {
					w.produceValue(A, keyA)
				}
				last := w.produceValue(A, keyB)
				w.replicateTo(B)
				w.roll()
				w.compactNodes(A)
				w.wipe(B)
				w.runWithoutFaults()
				moveLeaderTo(t, w, B, A, B)
				w.startNodes(C)
				w.runWithoutFaults()
				require.Equal(t, last, w.value(C, keyB))
				require.Equal(t, w.value(A, keyA), w.value(C, keyA))
				requireNoUnsafeElection(t, w)
			})
		})
	}
}

// TestS57_FollowerLearnsOfAPassDuringItsFetch: what it gets lacks a value by then, so it must know up to where its copy has to reach.
func TestS57_FollowerLearnsOfAPassDuringItsFetch(t *testing.T) {
	runCompacted(t, func(t *testing.T, w *World) {
		w.produceValue(A, keyA)
		w.produceValue(A, keyB)
		w.produceValue(A, keyA)
		w.replicateTo(B, C)
		w.roll()
		w.wipe(C)
		w.node(A).onRead = func() { w.compactNodes(A) }
		w.fetchOneBatch(C)
		require.Nil(t, w.node(A).onRead)
		require.Less(t, w.logEnd(C), w.logEnd(A))
		require.Equal(t, w.log(A).Compacted().Whole, w.log(C).Compacted().Whole)
		w.checkValues(w.node(C))
	})
}

// TestS57_CopyDuringAPassKnowsHowFarItHasToReach: C copies the first segment when its old value is gone, and the pass is not over.
func TestS57_CopyDuringAPassKnowsHowFarItHasToReach(t *testing.T) {
	runCompacted(t, func(t *testing.T, w *World) {
		w.produceValue(A, keyA)
		for range 5 { // so that this segment is not merged with the next one
			w.produceValue(A, keyB)
		}
		w.replicateTo(B, C)
		w.roll()
		w.produceValue(A, keyA)
		w.replicateTo(B, C)
		w.roll()
		w.wipe(C)
		size, copied := w.log(A).Size(), false
		w.node(A).replicas.CleanStep(func(int) error {
			if !copied && w.log(A).Size() < size {
				copied = true
				w.fetchOneBatch(C)
			}
			return nil
		})
		require.True(t, copied)
		require.Equal(t, w.log(A).Compacted().Whole, w.log(C).Compacted().Whole)
		w.checkValues(w.node(C))
	})
}

// TestS58_PowerLossAfterAPassKeepsAValue: the newer value must be on disk before the older one goes.
func TestS58_PowerLossAfterAPassKeepsAValue(t *testing.T) {
	runCompacted(t, func(t *testing.T, w *World) {
		w.produceValue(A, keyA)
		for range 5 { // so that this segment is not merged with the next one
			w.produceValue(A, keyB)
		}
		w.replicateTo(B, C)
		w.roll()
		for _, n := range w.nodes {
			n.replica().Flush()
		}
		w.produceValue(A, keyA)
		w.replicateTo(B, C)
		w.roll()
		require.Less(t, w.log(A).FlushedOffset(), w.logEnd(A))
		w.compactNodes(A, B, C)
		w.cutPower(A, B, C)
		w.startNodes(A, B, C)
		w.runWithoutFaults()
		require.NotZero(t, w.value(w.partitionState().Leader, keyA))
	})
}

// TestS59_UnsafeElectionBringsBackWhatWasSuperseded: the newer value is lost with the election, so the older one must be there.
func TestS59_UnsafeElectionBringsBackWhatWasSuperseded(t *testing.T) {
	for name, half := range map[string]bool{"": false, "a copy half way": true} {
		t.Run(name, func(t *testing.T) {
			runCompacted(t, func(t *testing.T, w *World) {
				old := w.produceValue(A, keyA)
				w.produceValue(A, keyB)
				w.replicateTo(B, C)
				w.kill(C)
				w.fenceNodes(C)
				w.runController()
				w.produceValue(A, keyB)
				w.produceValue(A, keyA)
				w.replicateTo(B)
				w.roll()
				w.compactNodes(A, B)
				if half {
					w.wipe(B)
					w.fetchOneBatch(B)
				}
				w.kill(A, B)
				w.fenceNodes(A, B)
				w.startNodes(C)
				w.requestUncleanElection(C)
				w.runController()
				require.Equal(t, C, w.partitionState().Leader)
				require.Equal(t, old, w.value(C, keyA))
				w.startNodes(A, B)
				w.runWithoutFaults()
				for _, id := range []int32{A, B} {
					require.Equal(t, old, w.value(id, keyA), "node %d", id)
				}
			})
		})
	}
}

// TestS59_PowerLossBehindAnUnsafeElection: B has applied the election. It had copied the compacted log completely, but most of it was in
// memory only.
func TestS59_PowerLossBehindAnUnsafeElection(t *testing.T) {
	runCompacted(t, func(t *testing.T, w *World) {
		old := w.produceValue(A, keyA)
		w.produceValue(A, keyB)
		w.replicateTo(B, C)
		w.kill(C)
		w.fenceNodes(C)
		w.runController()
		w.produceValue(A, keyB)
		w.produceValue(A, keyA)
		w.replicateTo(B)
		w.roll()
		w.compactNodes(A)
		w.wipe(B)
		w.fetchOneBatch(B)
		w.node(B).replica().Flush()
		require.LessOrEqual(t, w.logEnd(B), int64(2), "C ends there")
		w.runWithoutFaults()
		w.kill(A, B)
		w.fenceNodes(A, B)
		w.startNodes(C)
		w.requestUncleanElection(C)
		w.runController()
		w.startNodes(B)
		require.Equal(t, w.partitionState().LossEpoch, w.log(B).AppliedLoss())
		w.cutPower(B)
		w.startNodes(B)
		w.runWithoutFaults()
		require.Equal(t, old, w.value(B, keyA))
	})
}

// TestS59_PartialLogIsNotChosenWhileThereIsAWholeOne: an unsafe election of the most complete log takes one that lacks no values.
func TestS59_PartialLogIsNotChosenWhileThereIsAWholeOne(t *testing.T) {
	runCompacted(t, func(t *testing.T, w *World) {
		w.produceValue(A, keyA)
		w.produceValue(A, keyB)
		w.replicateTo(B, C)
		w.kill(C)
		w.fenceNodes(C)
		w.runController()
		for range 3 {
			w.produceValue(A, keyB)
		}
		w.produceValue(A, keyA)
		w.replicateTo(B)
		w.roll()
		w.compactNodes(A, B)
		w.wipe(B)
		w.fetchOneBatch(B) // longer than C's log, and without a value of keyA
		require.Greater(t, w.logEnd(B), int64(2))
		require.Zero(t, w.value(B, keyA))
		w.kill(A)
		w.fenceNodes(A)
		w.startNodes(C)
		w.requestUncleanElection(metadata.NoNode)
		w.runController()
		require.Equal(t, C, w.partitionState().Leader)
		require.NotZero(t, w.value(C, keyA))
	})
}

// TestS60_ConsumerMeetsTheTombstoneAfterAChangeOfLeaders: A's first pass was long ago, B's is new.
func TestS60_ConsumerMeetsTheTombstoneAfterAChangeOfLeaders(t *testing.T) {
	runCompacted(t, func(t *testing.T, w *World) {
		w.produceValue(A, keyA)
		w.produceTombstone(A, keyA)
		w.produceValue(A, keyB)
		w.replicateTo(B, C)
		w.roll()
		w.compactNodes(A)
		w.produceValue(A, keyB)
		w.replicateTo(B, C)
		moveLeaderTo(t, w, B, B, C)
		w.advanceTime(2 * deleteRetention)
		w.consumeUpTo(w.node(B), 1)
		require.NotZero(t, w.reader.view.values[keyA], "it has seen the value")
		w.compactNodes(B, C)
		w.replicateTo(A, C)
		w.compactNodes(A)
		moveLeaderTo(t, w, A, A, C)
		for w.reader.active {
			w.consumeUpTo(w.node(A), 1)
			w.replicateTo(B, C)
		}
		require.Positive(t, w.Counts["read to the end"])
	})
}

// TestS60_TombstoneOutlivesAReplicaThatFallsBack: its time has passed, but C, which has an old disk, shows the value to consumers again. A
// knows how far C has come since. B was cut off, and must not rely on what A told it before C led.
func TestS60_TombstoneOutlivesAReplicaThatFallsBack(t *testing.T) {
	for name, node := range map[string]int32{"A knows": A, "B has not asked the new leader yet": B} {
		t.Run(name, func(t *testing.T) {
			runCompacted(t, func(t *testing.T, w *World) {
				w.produceValue(A, keyA)
				w.produceTombstone(A, keyA)
				w.produceValue(A, keyB)
				w.replicateTo(B, C)
				for _, n := range w.nodes {
					n.replica().Flush()
				}
				w.node(C).copyDisk()
				w.kill(C)
				w.startNodes(C)
				w.runWithoutFaults()
				w.roll()
				w.compactNodes(A, B, C)
				w.replicateTo(B, C)
				w.compactNodes(node) // sets the time
				w.advanceTime(2 * deleteRetention)
				if node == B {
					w.disconnect(A, B)
				}
				w.node(C).restoreDisk()
				w.fenceNodes(C)
				w.startNodes(C)
				w.runWithoutFaults()
				moveLeaderTo(t, w, C, A, C)
				w.consumeUpTo(w.node(C), 1)
				require.NotZero(t, w.reader.view.values[keyA], "it has seen the value")
				if node == A {
					w.produceValue(C, keyB)
					w.replicateTo(A, B)
					w.roll()
				}
				w.compactNodes(node)
				w.reconnect(B)
				w.produceValue(C, keyB)
				w.runWithoutFaults()
				w.reader.began = w.now // what it still has to see does not depend on the time that the test lets pass
				moveLeaderTo(t, w, node, node, C)
				for w.reader.active {
					w.consumeUpTo(w.node(node), 1)
					w.replicateTo(w.running()...)
				}
				require.Positive(t, w.Counts["read to the end"])
			})
		})
	}
}

// TestS61_OldDiskDoesNotBringADeletedKeyBack: C has the value and an open transaction, the others have dropped tombstone and marker.
func TestS61_OldDiskDoesNotBringADeletedKeyBack(t *testing.T) {
	runCompacted(t, func(t *testing.T, w *World) {
		w.produceValue(A, keyA)
		x := w.txns.begin(firstPID, false)
		w.produceInTxn(w.node(A), x, w.recordIDForKey(keyB, false))
		w.replicateTo(B, C)
		for _, n := range w.nodes {
			n.replica().Flush()
		}
		w.node(C).copyDisk()
		w.kill(C)
		w.startNodes(C)
		w.writeTxnMarker(w.node(A), x)
		w.produceTombstone(A, keyA)
		w.replicateTo(B, C)
		w.roll()
		w.compactAwayTombstones()
		tombstones, markers := w.node(A).countTombstonesAndMarkers(w.logEnd(A))
		require.Zero(t, tombstones+markers, "they are gone")
		w.node(C).restoreDisk()
		w.startNodes(C)
		w.runWithoutFaults()
		require.Zero(t, w.value(C, keyA))
		require.Equal(t, w.logEnd(C), w.log(C).LastStableOffset())
		moveLeaderTo(t, w, C, A, C)
		require.Zero(t, w.value(C, keyA))
	})
}

// TestS61_CopyWithoutTombstonesSendsAnOldDiskAway: C has copied from a log without the tombstone, and now leads a node that has the value.
func TestS61_CopyWithoutTombstonesSendsAnOldDiskAway(t *testing.T) {
	runCompacted(t, func(t *testing.T, w *World) {
		w.produceValue(A, keyA)
		w.replicateTo(B, C)
		for _, n := range w.nodes {
			n.replica().Flush()
		}
		w.node(B).copyDisk()
		w.kill(B)
		w.startNodes(B)
		w.produceTombstone(A, keyA)
		w.produceValue(A, keyB)
		w.replicateTo(B, C)
		w.roll()
		w.compactAwayTombstones()
		w.wipe(C)
		w.runWithoutFaults()
		moveLeaderTo(t, w, C, A, C)
		w.node(B).restoreDisk()
		w.fenceNodes(B)
		w.startNodes(B)
		w.runWithoutFaults()
		require.Zero(t, w.value(B, keyA))
	})
}

// TestS61_CopyGoesOnBehindRemovedTombstones: the first fetch of a copy ends where tombstones are missing, and that is no reason to start
// over.
func TestS61_CopyGoesOnBehindRemovedTombstones(t *testing.T) {
	runCompacted(t, func(t *testing.T, w *World) {
		for key := range keyCount {
			w.produceValue(A, key)
		}
		w.produceTombstone(A, keyA)
		w.replicateTo(B, C)
		w.roll()
		w.compactAwayTombstones()
		w.wipe(C)
		for range 8 {
			w.fetchOneBatch(C)
		}
		require.Equal(t, w.logEnd(A), w.logEnd(C))
	})
}

// TestS62_ProducerCommitsAfterItsAbortedTransactionWasRemoved: one fetch covers the offsets of both.
func TestS62_ProducerCommitsAfterItsAbortedTransactionWasRemoved(t *testing.T) {
	runCompacted(t, func(t *testing.T, w *World) {
		first := w.txns.begin(firstPID, false)
		w.produceInTxn(w.node(A), first, w.recordIDForKey(keyA, false))
		w.writeTxnMarker(w.node(A), first)
		w.produceValue(A, keyB)
		w.replicateTo(B, C)
		w.roll()
		w.compactAwayTombstones()
		_, markers := w.node(A).countTombstonesAndMarkers(w.logEnd(A))
		require.Zero(t, markers)
		second := w.txns.begin(firstPID, true)
		second.seq = 1
		x := w.produceInTxn(w.node(A), second, w.recordIDForKey(keyA, false))
		w.writeTxnMarker(w.node(A), second)
		w.replicateTo(B, C)
		require.True(t, x.acked(), "%v", x.result.Err)
		w.consumeUpTo(w.node(A), 1<<20)
		w.consumeUpTo(w.node(A), 1<<20)
		require.Positive(t, w.Counts["read to the end"])
	})
}

// TestS63_ConsumerReachesTheEndBehindRemovedRecords: some programs, such as Kafka Connect, read until they are at the end offset.
func TestS63_ConsumerReachesTheEndBehindRemovedRecords(t *testing.T) {
	runCompacted(t, func(t *testing.T, w *World) {
		w.produceValue(A, keyA)
		w.produceTombstone(A, keyA)
		w.replicateTo(B, C)
		w.roll()
		w.compactAwayTombstones()
		tombstones, _ := w.node(A).countTombstonesAndMarkers(w.logEnd(A))
		require.Zero(t, tombstones)
		w.consumeUpTo(w.node(A), 1<<20)
		require.Positive(t, w.Counts["read to the end"])
	})
}

// TestS63_LastRecordStaysOnEveryReplica: also on one that copies the compacted log, and although aborted records follow it.
func TestS63_LastRecordStaysOnEveryReplica(t *testing.T) {
	forEachRule(t, Setup{Compact: true, KeepLeaders: true}, func(t *testing.T, w *World) {
		requireLeft := func(want [2]int) {
			t.Helper()
			w.replicateTo(B, C)
			w.roll()
			w.compactAwayTombstones()
			for _, id := range []int32{A, B, C} {
				tombstones, markers := w.node(id).countTombstonesAndMarkers(w.logEnd(id))
				require.Equal(t, want, [2]int{tombstones, markers}, "tombstones and markers of node %d", id)
			}
		}
		w.produceValue(A, keyA)
		deletion := w.txns.begin(firstPID, true)
		w.produceInTxn(w.node(A), deletion, w.recordIDForKey(keyA, true))
		w.writeTxnMarker(w.node(A), deletion)
		requireLeft([2]int{1, 1})
		require.Zero(t, w.log(A).Compacted().Gone)

		aborted := w.txns.begin(firstPID+1, false)
		w.produceInTxn(w.node(A), aborted, w.recordIDForKey(keyB, false))
		w.writeTxnMarker(w.node(A), aborted)
		requireLeft([2]int{1, 1})

		w.wipe(B)
		w.runWithoutFaults()
		requireLeft([2]int{1, 1})

		w.produceValue(A, keyB)
		requireLeft([2]int{0, 0})
	})
}

// TestS57_RetryIsFoundInACopyOfACleanedLog: the producer's last batch has been superseded, but its sequence must stay known.
func TestS57_RetryIsFoundInACopyOfACleanedLog(t *testing.T) {
	runCompacted(t, func(t *testing.T, w *World) {
		x := w.produceIdempotent(A)
		for key := range keyCount {
			w.produceValue(A, key)
		}
		w.replicateTo(B, C)
		require.True(t, x.acked())
		w.roll()
		w.compactNodes(A, C)
		w.wipe(B)
		w.runWithoutFaults()
		moveLeaderTo(t, w, B, A, B)
		w.clients.idempotent.recordIDs, w.clients.idempotent.seq = x.recordIDs, 0 // the response was lost
		again := w.produceIdempotent(B)
		w.replicateTo(A, C)
		require.True(t, again.acked())
		require.Equal(t, x.result.BaseOffset, again.result.BaseOffset)
	})
}

// TestS60_TombstoneWaitsForAReplicaThatHasOnlyCopied: B was away when the others compacted. It has copied the rest, but shows the value to
// consumers until it has compacted its own log.
func TestS60_TombstoneWaitsForAReplicaThatHasOnlyCopied(t *testing.T) {
	runCompacted(t, func(t *testing.T, w *World) {
		w.produceValue(A, keyA)
		w.replicateTo(B, C)
		w.kill(B)
		w.fenceNodes(B)
		w.runController()
		w.produceTombstone(A, keyA)
		w.produceValue(A, keyB)
		w.replicateTo(C)
		w.roll()
		w.compactNodes(A, C)
		w.startNodes(B)
		w.runWithoutFaults()
		for range 4 {
			w.compactNodes(A, C)
			w.replicateTo(B, C)
			w.advanceTime(deleteRetention)
			w.runWithoutFaults()
		}
		tombstones, _ := w.node(A).countTombstonesAndMarkers(w.logEnd(A))
		require.Equal(t, 1, tombstones)
		w.roll() // B's newest segment, too
		w.compactAwayTombstones()
		tombstones, _ = w.node(A).countTombstonesAndMarkers(w.logEnd(A))
		require.Zero(t, tombstones)
	})
}

// TestS60_TombstonesGoOnceAReplicaThatIsAwayIsReplaced, without another record.
func TestS60_TombstonesGoOnceAReplicaThatIsAwayIsReplaced(t *testing.T) {
	runCompacted(t, func(t *testing.T, w *World) {
		w.produceValue(A, keyA)
		w.produceTombstone(A, keyA)
		w.produceValue(A, keyB)
		w.replicateTo(B, C)
		require.NoError(t, w.alterTopic(metadata.TopicConfigChange{MinISR: 1, Forced: true}))
		w.runWithoutFaults()
		w.kill(B, C)
		w.fenceNodes(B, C)
		w.runController()
		w.roll()
		w.compactAwayTombstones()
		tombstones, _ := w.node(A).countTombstonesAndMarkers(w.logEnd(A))
		require.Equal(t, 1, tombstones, "C may have the value")
		r := w.reassignment(metadata.AnyPartitionEpoch, A)
		r.Items[0].Forced = true
		require.NoError(t, w.commitMetadata(r))
		w.runWithoutFaults()
		w.compactAwayTombstones()
		tombstones, _ = w.node(A).countTombstonesAndMarkers(w.logEnd(A))
		require.Zero(t, tombstones)
	})
}
