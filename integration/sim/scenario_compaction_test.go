package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/logstore/vfs"
)

// The scenarios of compaction, S56 to S63. After every step each replica is compared with what was committed, and at the end all have
// the newest value of each key.

// compacted runs a scenario under both rules with three replicas of a compacted topic, led by A. Its last record may be removed too.
func compacted(t *testing.T, scenario func(t *testing.T, w *World)) {
	byRule(t, Setup{Compact: true, KeepLeaders: true, maxLag: true}, scenario)
}

const keyA, keyB = 0, 1

// nameFor returns a new name of a record with a key; a tombstone or a value.
func (w *World) nameFor(key int, tombstone bool) int {
	for w.clients.names++; keyOf(w.clients.names) != key || isTombstone(w.clients.names) != tombstone; {
		w.clients.names++
	}
	return w.clients.names
}

// set writes a new value of a key to a node, and deletes writes a tombstone.
func (w *World) set(id int32, key int) int     { return w.keyed(id, w.nameFor(key, false)) }
func (w *World) deletes(id int32, key int) int { return w.keyed(id, w.nameFor(key, true)) }

func (w *World) keyed(id int32, name int) int {
	n := w.node(id)
	w.offer(n, &sent{to: n, be: n.be, acks: all, names: []int{name}}, w.newBatch(name))
	if w.check(); w.shadow.written[epochOffset{n.leader().Epoch(), w.end(id) - 1}] != name {
		w.fail("node %d does not take record %d", id, name)
	}
	return name
}

// roll seals the segments of all running nodes, as segment.ms does.
func (w *World) roll() {
	w.now = w.now.Add(segmentAge + time.Second)
	for _, n := range w.nodes {
		if n.up() {
			n.dir.Tick(w.now)
		}
	}
	w.runQuietly() // replicas that did not fetch for so long are in sync again
}

// cleans lets nodes compact their logs until nothing is left to do.
func (w *World) cleans(ids ...int32) {
	for range 3 {
		for _, id := range ids {
			w.clean(w.node(id))
			w.check()
		}
	}
}

// forgets compacts all logs until tombstones and markers are gone.
func (w *World) forgets() {
	for range 4 {
		w.cleans(w.running()...)
		w.pass(deleteRetention)
		w.runQuietly()
	}
}

// value returns the name of a key's value at a node; 0 without one.
func (w *World) value(id int32, key int) int {
	var v view
	l := w.log(id)
	if err := w.scan(l, l.EndOffset(), v.take); err != nil {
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
	n.disk, n.older = vfs.NewMem(w.clock), true
	w.out(id)
	w.boot(id)
}

// TestS56_EpochOfRemovedRecordsStaysKnown: all records of an epoch are cleaned away while an empty replica copies the log, and the leader
// dies at any step of that.
func TestS56_EpochOfRemovedRecordsStaysKnown(t *testing.T) {
	for steps := range 6 {
		compacted(t, func(t *testing.T, w *World) {
			w.set(A, keyA)
			w.sync(B, C)
			moveTo(t, w, B, B, C)
			for range 3 {
				w.set(B, keyA) // all that epoch 1 has
			}
			w.sync(A, C)
			moveTo(t, w, A, A, B)
			last := w.set(A, keyA)
			w.sync(B, C)
			w.roll()
			w.cleans(A, B)
			w.set(A, keyB)
			w.sync(B)
			w.wipe(C)
			for range steps {
				w.fetchOneBatch(C)
			}
			w.kill(A)
			w.out(A)
			w.runController()
			require.NotEqual(t, C, w.head().Leader, "the copy is not complete")
			w.boot(A)
			w.runQuietly()
			require.Equal(t, last, w.value(C, keyA))
			noLoss(t, w)
		})
	}
}

// TestS57_CopyOfACleanedLogServesOthers: B copied what A had cleaned, and never cleaned itself. C is empty, or ends inside an empty batch.
func TestS57_CopyOfACleanedLogServesOthers(t *testing.T) {
	for name, before := range map[string]int{"empty": 0, "inside an empty batch": 2} {
		t.Run(name, func(t *testing.T) {
			compacted(t, func(t *testing.T, w *World) {
				for range before {
					w.set(A, keyA)
				}
				w.sync(B, C)
				w.kill(C)
				w.out(C)
				w.runController()
				for range 4 {
					w.set(A, keyA)
				}
				last := w.set(A, keyB)
				w.sync(B)
				w.roll()
				w.cleans(A)
				w.wipe(B)
				w.runQuietly()
				moveTo(t, w, B, A, B)
				w.boot(C)
				w.runQuietly()
				require.Equal(t, last, w.value(C, keyB))
				require.Equal(t, w.value(A, keyA), w.value(C, keyA))
				noLoss(t, w)
			})
		})
	}
}

// TestS57_FollowerLearnsOfAPassDuringItsFetch: what it gets lacks a value by then, so it must know up to where its copy has to reach.
func TestS57_FollowerLearnsOfAPassDuringItsFetch(t *testing.T) {
	compacted(t, func(t *testing.T, w *World) {
		w.set(A, keyA)
		w.set(A, keyB)
		w.set(A, keyA)
		w.sync(B, C)
		w.roll()
		w.wipe(C)
		w.node(A).onRead = func() { w.cleans(A) }
		w.fetchOneBatch(C)
		require.Nil(t, w.node(A).onRead)
		require.Less(t, w.end(C), w.end(A))
		require.Equal(t, w.log(A).Compacted().Whole, w.log(C).Compacted().Whole)
		w.checkValues(w.node(C))
	})
}

// TestS57_CopyDuringAPassKnowsHowFarItHasToReach: C copies the first segment when its old value is gone, and the pass is not over.
func TestS57_CopyDuringAPassKnowsHowFarItHasToReach(t *testing.T) {
	compacted(t, func(t *testing.T, w *World) {
		w.set(A, keyA)
		for range 5 { // so that this segment is not merged with the next one
			w.set(A, keyB)
		}
		w.sync(B, C)
		w.roll()
		w.set(A, keyA)
		w.sync(B, C)
		w.roll()
		w.wipe(C)
		size, copied := w.log(A).Size(), false
		w.node(A).m.CleanStep(func(int) error {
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
	compacted(t, func(t *testing.T, w *World) {
		w.set(A, keyA)
		for range 5 { // so that this segment is not merged with the next one
			w.set(A, keyB)
		}
		w.sync(B, C)
		w.roll()
		for _, n := range w.nodes {
			n.replica().Flush()
		}
		w.set(A, keyA)
		w.sync(B, C)
		w.roll()
		require.Less(t, w.log(A).FlushedOffset(), w.end(A))
		w.cleans(A, B, C)
		w.power(A, B, C)
		w.boot(A, B, C)
		w.runQuietly()
		require.NotZero(t, w.value(w.head().Leader, keyA))
	})
}

// TestS59_UnsafeElectionBringsBackWhatWasSuperseded: the newer value is lost with the election, so the older one must be there.
func TestS59_UnsafeElectionBringsBackWhatWasSuperseded(t *testing.T) {
	for name, half := range map[string]bool{"": false, "a copy half way": true} {
		t.Run(name, func(t *testing.T) {
			compacted(t, func(t *testing.T, w *World) {
				old := w.set(A, keyA)
				w.set(A, keyB)
				w.sync(B, C)
				w.kill(C)
				w.out(C)
				w.runController()
				w.set(A, keyB)
				w.set(A, keyA)
				w.sync(B)
				w.roll()
				w.cleans(A, B)
				if half {
					w.wipe(B)
					w.fetchOneBatch(B)
				}
				w.kill(A, B)
				w.out(A, B)
				w.boot(C)
				w.forces(C)
				w.runController()
				require.Equal(t, C, w.head().Leader)
				require.Equal(t, old, w.value(C, keyA))
				w.boot(A, B)
				w.runQuietly()
				for _, id := range []int32{A, B} {
					require.Equal(t, old, w.value(id, keyA), "node %d", id)
				}
			})
		})
	}
}

// TestS59_PowerLossBehindAnUnsafeElection: B has applied the election. Its log reached its whole, but most of it was in memory only.
func TestS59_PowerLossBehindAnUnsafeElection(t *testing.T) {
	compacted(t, func(t *testing.T, w *World) {
		old := w.set(A, keyA)
		w.set(A, keyB)
		w.sync(B, C)
		w.kill(C)
		w.out(C)
		w.runController()
		w.set(A, keyB)
		w.set(A, keyA)
		w.sync(B)
		w.roll()
		w.cleans(A)
		w.wipe(B)
		w.fetchOneBatch(B)
		w.node(B).replica().Flush()
		require.LessOrEqual(t, w.end(B), int64(2), "C ends there")
		w.runQuietly()
		w.kill(A, B)
		w.out(A, B)
		w.boot(C)
		w.forces(C)
		w.runController()
		w.boot(B)
		require.Equal(t, w.head().LossEpoch, w.log(B).AppliedLoss())
		w.power(B)
		w.boot(B)
		w.runQuietly()
		require.Equal(t, old, w.value(B, keyA))
	})
}

// TestS59_PartialLogIsNotChosenWhileThereIsAWholeOne: an unsafe election of the most complete log takes one that lacks no values.
func TestS59_PartialLogIsNotChosenWhileThereIsAWholeOne(t *testing.T) {
	compacted(t, func(t *testing.T, w *World) {
		w.set(A, keyA)
		w.set(A, keyB)
		w.sync(B, C)
		w.kill(C)
		w.out(C)
		w.runController()
		for range 3 {
			w.set(A, keyB)
		}
		w.set(A, keyA)
		w.sync(B)
		w.roll()
		w.cleans(A, B)
		w.wipe(B)
		w.fetchOneBatch(B) // longer than C's log, and without a value of keyA
		require.Greater(t, w.end(B), int64(2))
		require.Zero(t, w.value(B, keyA))
		w.kill(A)
		w.out(A)
		w.boot(C)
		w.forces(metadata.NoNode)
		w.runController()
		require.Equal(t, C, w.head().Leader)
		require.NotZero(t, w.value(C, keyA))
	})
}

// TestS60_ConsumerMeetsTheTombstoneAfterAChangeOfLeaders: A's first pass was long ago, B's is new.
func TestS60_ConsumerMeetsTheTombstoneAfterAChangeOfLeaders(t *testing.T) {
	compacted(t, func(t *testing.T, w *World) {
		w.set(A, keyA)
		w.deletes(A, keyA)
		w.set(A, keyB)
		w.sync(B, C)
		w.roll()
		w.cleans(A)
		w.set(A, keyB)
		w.sync(B, C)
		moveTo(t, w, B, B, C)
		w.pass(2 * deleteRetention)
		w.readSome(w.node(B), 1)
		require.NotZero(t, w.reader.seen.values[keyA], "it has seen the value")
		w.cleans(B, C)
		w.sync(A, C)
		w.cleans(A)
		moveTo(t, w, A, A, C)
		for w.reader.on {
			w.readSome(w.node(A), 1)
			w.sync(B, C)
		}
		require.Positive(t, w.Counts["read to the end"])
	})
}

// TestS60_TombstoneOutlivesAReplicaThatFallsBack: its time has passed, but C, which has an old disk, shows the value to consumers again. A
// knows how far C has come since. B was cut off, and must not rely on what A told it before C led.
func TestS60_TombstoneOutlivesAReplicaThatFallsBack(t *testing.T) {
	for name, node := range map[string]int32{"A knows": A, "B has not asked the new leader yet": B} {
		t.Run(name, func(t *testing.T) {
			compacted(t, func(t *testing.T, w *World) {
				w.set(A, keyA)
				w.deletes(A, keyA)
				w.set(A, keyB)
				w.sync(B, C)
				for _, n := range w.nodes {
					n.replica().Flush()
				}
				w.node(C).copyDisk()
				w.kill(C)
				w.boot(C)
				w.runQuietly()
				w.roll()
				w.cleans(A, B, C)
				w.sync(B, C)
				w.cleans(node) // sets the time
				w.pass(2 * deleteRetention)
				if node == B {
					w.cut(A, B)
				}
				w.node(C).restoreDisk()
				w.out(C)
				w.boot(C)
				w.runQuietly()
				moveTo(t, w, C, A, C)
				w.readSome(w.node(C), 1)
				require.NotZero(t, w.reader.seen.values[keyA], "it has seen the value")
				if node == A {
					w.set(C, keyB)
					w.sync(A, B)
					w.roll()
				}
				w.cleans(node)
				w.join(B)
				w.set(C, keyB)
				w.runQuietly()
				w.reader.began = w.now // what it still has to see does not depend on the time that the test lets pass
				moveTo(t, w, node, node, C)
				for w.reader.on {
					w.readSome(w.node(node), 1)
					w.sync(w.running()...)
				}
				require.Positive(t, w.Counts["read to the end"])
			})
		})
	}
}

// TestS61_OldDiskDoesNotBringADeletedKeyBack: C has the value and an open transaction, the others have dropped tombstone and marker.
func TestS61_OldDiskDoesNotBringADeletedKeyBack(t *testing.T) {
	compacted(t, func(t *testing.T, w *World) {
		w.set(A, keyA)
		x := w.txns.begin(firstPID, false)
		w.extend(w.node(A), x, w.nameFor(keyB, false))
		w.sync(B, C)
		for _, n := range w.nodes {
			n.replica().Flush()
		}
		w.node(C).copyDisk()
		w.kill(C)
		w.boot(C)
		w.finish(w.node(A), x)
		w.deletes(A, keyA)
		w.sync(B, C)
		w.roll()
		w.forgets()
		tombstones, markers := w.node(A).left(w.end(A))
		require.Zero(t, tombstones+markers, "they are gone")
		w.node(C).restoreDisk()
		w.boot(C)
		w.runQuietly()
		require.Zero(t, w.value(C, keyA))
		require.Equal(t, w.end(C), w.log(C).LastStableOffset())
		moveTo(t, w, C, A, C)
		require.Zero(t, w.value(C, keyA))
	})
}

// TestS61_CopyWithoutTombstonesSendsAnOldDiskAway: C has copied from a log without the tombstone, and now leads a node that has the value.
func TestS61_CopyWithoutTombstonesSendsAnOldDiskAway(t *testing.T) {
	compacted(t, func(t *testing.T, w *World) {
		w.set(A, keyA)
		w.sync(B, C)
		for _, n := range w.nodes {
			n.replica().Flush()
		}
		w.node(B).copyDisk()
		w.kill(B)
		w.boot(B)
		w.deletes(A, keyA)
		w.set(A, keyB)
		w.sync(B, C)
		w.roll()
		w.forgets()
		w.wipe(C)
		w.runQuietly()
		moveTo(t, w, C, A, C)
		w.node(B).restoreDisk()
		w.out(B)
		w.boot(B)
		w.runQuietly()
		require.Zero(t, w.value(B, keyA))
	})
}

// TestS61_CopyGoesOnBehindRemovedTombstones: the first piece of a copy ends where tombstones are missing, and that is no reason to start
// over.
func TestS61_CopyGoesOnBehindRemovedTombstones(t *testing.T) {
	compacted(t, func(t *testing.T, w *World) {
		for key := range keyCount {
			w.set(A, key)
		}
		w.deletes(A, keyA)
		w.sync(B, C)
		w.roll()
		w.forgets()
		w.wipe(C)
		for range 8 {
			w.fetchOneBatch(C)
		}
		require.Equal(t, w.end(A), w.end(C))
	})
}

// TestS62_ProducerCommitsAfterItsAbortedTransactionWasRemoved: one fetch covers the place of both.
func TestS62_ProducerCommitsAfterItsAbortedTransactionWasRemoved(t *testing.T) {
	compacted(t, func(t *testing.T, w *World) {
		first := w.txns.begin(firstPID, false)
		w.extend(w.node(A), first, w.nameFor(keyA, false))
		w.finish(w.node(A), first)
		w.set(A, keyB)
		w.sync(B, C)
		w.roll()
		w.forgets()
		_, markers := w.node(A).left(w.end(A))
		require.Zero(t, markers)
		second := w.txns.begin(firstPID, true)
		second.seq = 1
		x := w.extend(w.node(A), second, w.nameFor(keyA, false))
		w.finish(w.node(A), second)
		w.sync(B, C)
		require.True(t, x.acked(), "%v", x.result.Err)
		w.readSome(w.node(A), 1<<20)
		w.readSome(w.node(A), 1<<20)
		require.Positive(t, w.Counts["read to the end"])
	})
}

// TestS63_ConsumerReachesTheEndBehindRemovedRecords: some programs, such as Kafka Connect, read until they are at the end offset.
func TestS63_ConsumerReachesTheEndBehindRemovedRecords(t *testing.T) {
	compacted(t, func(t *testing.T, w *World) {
		w.set(A, keyA)
		w.deletes(A, keyA)
		w.sync(B, C)
		w.roll()
		w.forgets()
		tombstones, _ := w.node(A).left(w.end(A))
		require.Zero(t, tombstones)
		w.readSome(w.node(A), 1<<20)
		require.Positive(t, w.Counts["read to the end"])
	})
}

// TestS63_LastRecordStaysOnEveryReplica: also on one that copies the compacted log, and although aborted records follow it.
func TestS63_LastRecordStaysOnEveryReplica(t *testing.T) {
	byRule(t, Setup{Compact: true, KeepLeaders: true}, func(t *testing.T, w *World) {
		requireLeft := func(want [2]int) {
			t.Helper()
			w.sync(B, C)
			w.roll()
			w.forgets()
			for _, id := range []int32{A, B, C} {
				tombstones, markers := w.node(id).left(w.end(id))
				require.Equal(t, want, [2]int{tombstones, markers}, "tombstones and markers of node %d", id)
			}
		}
		w.set(A, keyA)
		deletion := w.txns.begin(firstPID, true)
		w.extend(w.node(A), deletion, w.nameFor(keyA, true))
		w.finish(w.node(A), deletion)
		requireLeft([2]int{1, 1})
		require.Zero(t, w.log(A).Compacted().Gone)

		aborted := w.txns.begin(firstPID+1, false)
		w.extend(w.node(A), aborted, w.nameFor(keyB, false))
		w.finish(w.node(A), aborted)
		requireLeft([2]int{1, 1})

		w.wipe(B)
		w.runQuietly()
		requireLeft([2]int{1, 1})

		w.set(A, keyB)
		requireLeft([2]int{0, 0})
	})
}

// TestS57_RetryIsFoundInACopyOfACleanedLog: the producer's last batch has been superseded, but its sequence must stay known.
func TestS57_RetryIsFoundInACopyOfACleanedLog(t *testing.T) {
	compacted(t, func(t *testing.T, w *World) {
		x := w.putAgain(A)
		for key := range keyCount {
			w.set(A, key)
		}
		w.sync(B, C)
		require.True(t, x.acked())
		w.roll()
		w.cleans(A, C)
		w.wipe(B)
		w.runQuietly()
		moveTo(t, w, B, A, B)
		w.clients.idem.names, w.clients.idem.seq = x.names, 0 // the answer got lost
		again := w.putAgain(B)
		w.sync(A, C)
		require.True(t, again.acked())
		require.Equal(t, x.result.BaseOffset, again.result.BaseOffset)
	})
}

// TestS60_TombstoneWaitsForAReplicaThatHasOnlyCopied: B was away when the others compacted. It has copied the rest, but shows the value to
// consumers until it has compacted its own log.
func TestS60_TombstoneWaitsForAReplicaThatHasOnlyCopied(t *testing.T) {
	compacted(t, func(t *testing.T, w *World) {
		w.set(A, keyA)
		w.sync(B, C)
		w.kill(B)
		w.out(B)
		w.runController()
		w.deletes(A, keyA)
		w.set(A, keyB)
		w.sync(C)
		w.roll()
		w.cleans(A, C)
		w.boot(B)
		w.runQuietly()
		for range 4 {
			w.cleans(A, C)
			w.sync(B, C)
			w.pass(deleteRetention)
			w.runQuietly()
		}
		tombstones, _ := w.node(A).left(w.end(A))
		require.Equal(t, 1, tombstones)
		w.roll() // B's newest segment, too
		w.forgets()
		tombstones, _ = w.node(A).left(w.end(A))
		require.Zero(t, tombstones)
	})
}

// TestS60_TombstonesGoOnceAReplicaThatIsAwayIsReplaced, without another record.
func TestS60_TombstonesGoOnceAReplicaThatIsAwayIsReplaced(t *testing.T) {
	compacted(t, func(t *testing.T, w *World) {
		w.set(A, keyA)
		w.deletes(A, keyA)
		w.set(A, keyB)
		w.sync(B, C)
		require.NoError(t, w.alter(metadata.TopicConfigChange{MinISR: 1, Forced: true}))
		w.runQuietly()
		w.kill(B, C)
		w.out(B, C)
		w.runController()
		w.roll()
		w.forgets()
		tombstones, _ := w.node(A).left(w.end(A))
		require.Equal(t, 1, tombstones, "C may have the value")
		r := w.reassignment(metadata.AnyPartitionEpoch, A)
		r.Items[0].Forced = true
		require.NoError(t, w.commit(r))
		w.runQuietly()
		w.forgets()
		tombstones, _ = w.node(A).left(w.end(A))
		require.Zero(t, tombstones)
	})
}
